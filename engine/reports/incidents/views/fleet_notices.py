"""Notices about what discovery has changed among the services of the host. No I/O."""

from collections import deque
from collections.abc import Iterator

from engine.consensus.cluster.epoch_history import differ_only_in_workloads
from engine.consensus.state_machine import IncidentStateMachine
from engine.observe.fleet.manifest import EVERY_REPAIR, Manifest
from engine.outputs.notify.engine_status import FleetNotice

NOTICE_TTL_MS = 600_000
MAX_NOTICES = 32
MAX_SENTENCES = 4


class FleetNotices:
    """The notices of the last ``NOTICE_TTL_MS``."""

    def __init__(self) -> None:
        self._notices: deque[FleetNotice] = deque(maxlen=MAX_NOTICES)

    def follow(self, before: Manifest, state_machine: IncidentStateMachine, at_ms: int) -> None:
        """Record the epoch that has just replaced the fleet ``before``, unless an operator changed it."""
        sentences = list(_sentences(before, state_machine.manifest))
        if sentences and differ_only_in_workloads(*state_machine.epoch_configs[-2:]):
            more = len(sentences) - MAX_SENTENCES
            text = "; ".join(sentences[:MAX_SENTENCES]) + (f"; and {more} more" if more > 0 else "")
            self._notices.append(FleetNotice(state_machine.genesis.epoch, at_ms, text))

    def recent(self, now_ms: int) -> tuple[FleetNotice, ...]:
        """Return the current notices, oldest first."""
        return tuple(it for it in self._notices if now_ms - it.at_ms < NOTICE_TTL_MS)


def _sentences(before: Manifest, after: Manifest) -> Iterator[str]:
    old = {str(it.name): it for it in before.service if it.is_on_host}
    gone = old.keys() - {it.name for it in after.service}
    for it in (spec for spec in after.service if spec.is_on_host):
        if it.name in old:
            was, now = old[it.name].moved_port, it.moved_port
            if was != now:
                port = now[1] if now else was and was[0]
                yield f"service {it.name} has moved to port {port}, and its health check follows it"
        elif it.found is None:
            yield f"service {it.name} is monitored again"
        elif it.found.replaces in gone:
            gone.remove(it.found.replaces)
            yield f"service {it.found.replaces} was renamed to {it.name}, which is in observe mode"
        else:
            mode = it.word(EVERY_REPAIR) or "the policy's"
            yield f"new service {it.name} is monitored in {mode} mode"
    for name in sorted(gone):
        yield f"service {name} was removed and is no longer monitored"
