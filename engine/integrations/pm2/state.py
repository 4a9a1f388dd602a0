"""The state of a PM2 application, from the daemon's list of instances. No I/O."""

import re
import signal
from collections.abc import Sequence

import msgspec

from engine.core.exit_codes import code_text, signal_text, with_error_state
from engine.core.lifecycle import CLEAN_EXIT, OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.observe.fleet.findings import (
    MAX_FINDINGS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)
from engine.observe.platforms.observed_state import ObservedState

_DEFAULT_NAMESPACE = "default"
_RUNNING = {
    "online": OrchestratorPhase.NONE,
    "launching": OrchestratorPhase.STARTING,
    "stopping": OrchestratorPhase.STOPPING,
}


class Pm2Environment(msgspec.Struct, frozen=True):
    """The needed fields of ``pm2_env``. The others include secrets, and are never decoded."""

    name: str | int = ""
    status: str = ""
    pm_uptime: int | None = None
    """When the process started, in Unix milliseconds."""
    created_at: int | None = None
    """When a start was last requested. PM2 clears it when it gives up."""
    restart_time: int = 0
    """The number of restarts, including the requested ones."""
    exit_code: int | None = None
    autorestart: bool | str | int | None = True
    cron_restart: str | int | bool | None = None
    pmx_module: bool | str | None = False
    exec_mode: str = ""
    port: object = msgspec.field(name="PORT", default=None)
    pm_err_log_path: str = ""
    pm_out_log_path: str = ""
    namespace: str | int | None = None

    @property
    def runs_once(self) -> bool:
        """Whether PM2 leaves the application stopped after it exits."""
        return self.autorestart in (False, "false")


class Pm2Instance(msgspec.Struct, frozen=True):
    """One row of ``pm2 list``."""

    pm_id: int | str
    """During a reload, the outgoing process has an ID such as ``_old_3``."""
    env: Pm2Environment = msgspec.field(name="pm2_env")
    pid: int | None = None

    @property
    def namespace(self) -> str:
        """The namespace, which PM2 before version 4 does not report."""
        return str(self.env.namespace or _DEFAULT_NAMESPACE)

    @property
    def is_running(self) -> bool:
        """Whether the instance has a process."""
        return self.env.status in _RUNNING

    @property
    def is_errored(self) -> bool:
        """Whether PM2 has given up. With a restart delay, it then shows "waiting restart" forever."""
        is_stuck = self.env.status == "waiting restart" and self.env.created_at is None
        return self.env.status == "errored" or is_stuck


def in_namespace(instances: Sequence[Pm2Instance], namespace: str) -> list[Pm2Instance]:
    """Return those instances of one name that a binding means.

    Without a namespace, it means the default one if that had the name first, and otherwise all.
    """
    if not namespace and instances and instances[0].namespace == _DEFAULT_NAMESPACE:
        namespace = _DEFAULT_NAMESPACE
    return [it for it in instances if namespace in ("", it.namespace)]


class RestartCount(msgspec.Struct, frozen=True):
    """The automatic restarts of an instance since its last requested start, or since the first poll."""

    created_at: int | None
    baseline: int
    automatic: int = 0


def count_restarts(known: RestartCount | None, env: Pm2Environment) -> RestartCount:
    """Update the count. PM2 sets ``created_at`` before a requested stop, and counts it afterwards."""
    if known is None or env.created_at not in (None, known.created_at):
        is_pending = env.status != "online" or (env.pm_uptime or 0) < (env.created_at or 0)
        return RestartCount(None if is_pending else env.created_at, env.restart_time)
    return RestartCount(known.created_at, known.baseline, max(0, env.restart_time - known.baseline))


def exit_of(instance: Pm2Instance, daemon_log: str) -> str:
    """Return how an instance last exited. PM2 lists a fatal signal as code 0, and only logs it."""
    pattern = rf":{re.escape(str(instance.pm_id))}\] exited with code \[\w+\] via signal \[(\w+)\]"
    name = "".join(re.findall(pattern, daemon_log)[-1:])
    # The log has SIGINT for every exit without a signal.
    if not instance.env.exit_code and name != "SIGINT" and name in signal.Signals.__members__:
        return signal_text(signal.Signals[name].value)
    return code_text(instance.env.exit_code or 0)


def application_state(
    instances: Sequence[Pm2Instance], restarts: Sequence[int] = (0,), daemon_log: str = ""
) -> ObservedState:
    """Return an application's state, given the automatic ``restarts`` of each of its instances."""
    ordered = sorted(
        instances, key=lambda it: (not it.is_running, not it.is_errored, it.env.pm_uptime or 0)
    )
    first = ordered[0]
    ended = exit_of(first, daemon_log) if any(restarts) or not first.is_running else ""
    seen = ObservedState(
        alive=first.is_running,
        run=f"{first.pm_id} {first.env.pm_uptime}",
        started_ms=first.env.pm_uptime or 0,
        # A cluster is in a crash loop only if all its instances are.
        restarts=min(restarts),
        last_exit=ended if any(restarts) else "",
        replaced_by=Who.ORCHESTRATOR if any(restarts) else Who.PERSON,
        replicas=len(instances) if len(instances) > 1 else 0,
    )
    if first.is_running:
        return _running(seen, ordered)
    if first.is_errored:
        return msgspec.structs.replace(seen, exit=with_error_state(ended, "PM2"))
    if first.pid or (first.env.status == "waiting restart" and not first.env.runs_once):
        return msgspec.structs.replace(seen, exit=ended, phase=OrchestratorPhase.RETRYING)
    if first.env.runs_once:
        phase = OrchestratorPhase.ENDED if ended == CLEAN_EXIT else OrchestratorPhase.NONE
        return msgspec.structs.replace(seen, exit=ended, phase=phase)
    return msgspec.structs.replace(seen, exit="stopped", on_purpose=True)


def _running(seen: ObservedState, instances: Sequence[Pm2Instance]) -> ObservedState:
    pids = tuple(it.pid for it in instances if it.is_running and it.pid)
    statuses = {it.env.status for it in instances}
    findings = [
        OrchestratorFinding(
            OrchestratorFindingKind.REPLICA_DOWN,
            f"Instance {it.pm_id}",
            it.env.pm_uptime or 0,
            "errored in PM2",
            serves=True,
        )
        for it in instances
        if it.is_errored and isinstance(it.pm_id, int)
    ]
    return msgspec.structs.replace(
        seen,
        pid=next(iter(pids), 0),
        processes=pids,
        phase=next(phase for status, phase in _RUNNING.items() if status in statuses),
        findings=tuple(findings[:MAX_FINDINGS]),
    )
