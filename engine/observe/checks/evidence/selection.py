"""Decides when a snapshot of evidence is taken, and of which services. No I/O."""

from collections import deque
from collections.abc import Iterable, Sequence

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.evidence.model import MAX_SERVICES
from engine.observe.checks.model import CheckFinding, FindingSeverity

MAX_REQUESTS_PER_MINUTE = 4
MAX_REMEMBERED_INCIDENTS = 256


class RequestLimiter:
    """Admits one request for a snapshot per incident, and only a few per minute."""

    def __init__(self) -> None:
        self._incidents: deque[str] = deque(maxlen=MAX_REMEMBERED_INCIDENTS)
        self._times_s: deque[float] = deque(maxlen=MAX_REQUESTS_PER_MINUTE)

    def admit(self, incident: str, now_s: float) -> bool:
        """Check whether a snapshot may be taken for ``incident``, and count it if so."""
        is_busy = len(self._times_s) == MAX_REQUESTS_PER_MINUTE and now_s - self._times_s[0] < 60
        if is_busy or incident in self._incidents:
            return False
        self._incidents.append(incident)
        self._times_s.append(now_s)
        return True


def suspect_services(
    named: Sequence[str], findings: Iterable[CheckFinding], local: Sequence[ServiceTarget]
) -> list[ServiceTarget]:
    """Return the local services to examine: suspects and those with critical findings, then their neighbours."""
    critical = (it for it in findings if it.severity is FindingSeverity.CRITICAL)
    found = (name for it in critical for name in (it.service, *it.affected))
    names = [*named[:1], *found, *named[1:]]
    callees = [name for it in local if it.name in names for name in it.calls]
    callers = [it.name for it in local if not set(names).isdisjoint(it.calls)]
    by_name = {it.name: it for it in local}
    ordered = dict.fromkeys((*names, *callees, *callers))
    return [by_name[it] for it in ordered if it in by_name][:MAX_SERVICES]
