"""Requests a page from an application's own port, and follows its failure or its delay. No I/O."""

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.browsing import EMPTY_PAGE
from engine.observe.checks.sites.history import ProbeResult
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.topology.health import Availability
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import WEB_PORTS, is_local, shown
from engine.observe.walk.container_causes import LinkCauses
from engine.observe.walk.errors import errors_in
from engine.observe.walk.inquiry import MAX_ADDRESSES, Inquiry, Symptom
from engine.observe.walk.model import (
    Cause,
    Response,
    Step,
    StepResult,
    System,
    Walk,
    WalkedService,
)
from engine.observe.walk.suspects import empty_response, failing_if_logged, suspected

SLOW_MS = 3_000
"""A page that takes this long twice in a row is reported."""
_THIS_MACHINE = WalkedService(name="this machine")


def walk_listener(
    page: PageTarget, name: str, services: Mapping[str, WalkedService], system: System
) -> Walk:
    """Request ``page`` from the service ``name``, and explain a failure or a delay."""
    page, response = _request(page, system)
    empty = None
    if response.result.detail == EMPTY_PAGE:
        empty = empty_response(name, services, services[name].served_routes.get("", ()))
    response = failing_if_logged(response, [name]) if empty else response
    result, address = response.result, page.site.address or Address()
    is_slow = not (result.is_failure or result.is_unusable) and result.latency_ms >= SLOW_MS
    what = f"{result.detail} after {result.latency_ms / 1_000:.1f} s" if is_slow else result.detail
    symptom = Symptom(
        result.is_failure or is_slow,
        result.is_timeout or is_slow,
        response.lines,
        response.processes,
        contacted=response.contacted,
    )
    inquiry = Inquiry(services, system, symptom)
    request = f"GET {page.path} at {address}"
    inquiry.steps.append(Step(request, _outcome(result, is_slow=is_slow), what))

    def ended(state: Availability, summary: str, cause: Cause | None) -> Walk:
        summary, steps = f"{name} {summary} ({request}: {what})", tuple(inquiry.steps)
        return Walk(name, state, summary, steps, cause, False, result.is_timeout)

    if result.is_failure:
        cause = None if result.status else _closed_port(page, inquiry, system)
        is_dropped = result.is_connected and not (result.status or result.is_timeout)
        if is_dropped and not (cause or errors_in(response.lines.get(name, ()))):
            return ended(Availability.UNKNOWN, "may not speak HTTP", None)
        cause = cause or _with_calls(inquiry.ask(name), services[name], services, inquiry)
        return ended(Availability.DOWN, "is down", cause)
    if is_slow:
        cause = _with_calls(inquiry.ask(name), services[name], services, inquiry)
        return ended(Availability.UNKNOWN, "is slow", cause or _delay(services[name]))
    if address.port in WEB_PORTS and page.site.proxy and _is_exposed(services[name], address.port):
        firewall = system.visitor_firewall(page.site)
        inquiry.steps[:0] = [firewall.step] if firewall.step else []
        if firewall.cause:
            state = Availability.DOWN if firewall.cause.is_confirmed else Availability.UNKNOWN
            return ended(state, firewall.summary, firewall.cause)
    if cause := inquiry.ask(name):
        return ended(Availability.DOWN, "responds, but a test has failed", cause)
    if result.is_complete:
        return ended(Availability.UP, "is up", None)
    return ended(Availability.UNKNOWN, "responds, but serves no page", empty)


def walk_closed_port(
    address: Address, services: Mapping[str, WalkedService], system: System
) -> Walk:
    """Explain a local port on which no process listens."""
    inquiry = Inquiry(services, system, Symptom(is_failing=True))
    inquiry.steps.append(Step(f"port {address.port}", StepResult.FAILED, "nothing listens"))
    cause = inquiry.why_unreachable("", Address("localhost", address.port))
    cause = cause and replace(cause, services=tuple(filter(None, cause.services)))
    name = next(iter(cause.services if cause else ()), str(address))
    summary = f"{address} is down (nothing listens)"
    return Walk(name, Availability.DOWN, summary, tuple(inquiry.steps), cause, is_site=False)


def _request(page: PageTarget, system: System) -> tuple[PageTarget, Response]:
    """Return the page in the scheme that its port speaks, and the response that counts."""
    response = system.request(page)
    result = response.result
    if result.is_failure and result.is_connected and not (result.status or result.is_timeout):
        other = page._replace(site=replace(page.site, is_tls=not page.site.is_tls))
        again = system.request(other)
        if again.result.status or again.result.why_unchecked:
            page, response = other, again
    # A first request may load the application.
    if response.result.status and response.result.latency_ms >= SLOW_MS:
        response = system.request(page)
    return page, response


def _outcome(result: ProbeResult, *, is_slow: bool) -> StepResult:
    if result.is_failure or is_slow:
        return StepResult.FAILED
    return StepResult.PASSED if result.is_complete else StepResult.UNKNOWN


def _is_exposed(service: WalkedService, port: int) -> bool:
    return any(
        it.port == port and not it.host.startswith(("127.", "::1")) for it in service.listeners
    )


def _closed_port(page: PageTarget, inquiry: Inquiry, system: System) -> Cause | None:
    """Return the firewall rule or the container's own address that keeps a request from arriving."""
    address = page.site.address or Address()
    if page.site.proxy:
        return system.firewall(page.site.proxy, address)
    cause = LinkCauses(inquiry.containers.links, system).describe(_THIS_MACHINE, address)
    if cause is None:
        return None
    return replace(cause, services=tuple(it for it in cause.services if it != _THIS_MACHINE.name))


def _with_calls(
    cause: Cause | None,
    service: WalkedService,
    services: Mapping[str, WalkedService],
    inquiry: Inquiry,
) -> Cause | None:
    """Put an unreachable address in a service's settings before a guess that names no object."""
    if cause and (cause.is_confirmed or cause.object != CheckedObject("service", service.name)):
        return cause
    for group in list(_call_groups(service, services))[:MAX_ADDRESSES]:
        if all(inquiry.connect(service.name, it) for it in group):
            found = suspected(inquiry.why_unreachable(service.name, group[0]))
            others = [
                f"{it.name} listens on {shown(at)}."
                for it in services.values()
                for at in it.listeners
                if at.port == group[0].port
            ]
            return found and found.with_evidence(*others[:1], cause.summary if cause else "")
    return cause


def _call_groups(
    service: WalkedService, services: Mapping[str, WalkedService]
) -> Iterator[list[Address]]:
    """Yield the possible addresses of each call that the other tests have left out."""
    ports = {at.port for it in services.values() if it.is_store for at in it.listeners} - {0}
    for it in (it for it in service.calls if not is_local(it)):
        if it.port:
            yield [it]
        elif it.host.startswith("127.") and ports:  # A client has a default for its store's port.
            yield [Address(it.host, port) for port in sorted(ports)[:MAX_ADDRESSES]]


def _delay(service: WalkedService) -> Cause:
    summary = f"{service.name} was slow twice in a row, and no test shows why."
    subject, kind = CheckedObject("service", service.name), walk_causes.WAITING.id
    return Cause(False, subject, summary, service.log_command, (service.name,), check=kind)
