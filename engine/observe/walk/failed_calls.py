"""Ties a service's error to the dependency whose fresh connection has failed too. No I/O."""

from collections.abc import Sequence

from engine.observe.telemetry.error_codes import CodeKind, has_code
from engine.observe.walk.errors import LoggedError, errors_in
from engine.observe.walk.model import FailedCall, Step, StepResult, System, WalkedService


def met_call(service: WalkedService, error: LoggedError, system: System) -> FailedCall | None:
    """Return the failed dependency or resolver that an error of ``service`` is about."""
    if not service.failed_calls:
        return None
    errors: Sequence[LoggedError] = [error]
    if not error.addresses:
        if not (error.is_network or has_code(error.line, CodeKind.TLS)):
            return None  # Its host may be that of a client, or of another port.
        # The socket's own exception names no server. The library that wraps it does.
        recent = errors_in([it.text for it in system.recent_lines(service.name)])
        errors = [error, *(it for it in recent if error.line.rpartition("] ")[2] in it.line)]
    hosts = {host for it in errors for host in it.hosts}
    for call in service.failed_calls:
        if call.is_resolver:
            if error.is_unresolved:
                return call._replace(stores=call.stores & hosts)
        elif any(it.port == call.address.port for it in error.addresses) or not error.addresses:
            host = call.address.host
            if host in hosts or hosts.intersection(system.resolve(service.name, host) or ()):
                return call
    return None


def failed_step(caller: str, call: FailedCall) -> Step:
    """Return the test of a fresh connection as a step."""
    return Step(f"{caller} → {call.address}", StepResult.FAILED, call.detail)
