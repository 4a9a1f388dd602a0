"""Tells apart the outages of sites that one service serves. No I/O."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from engine.observe.checks.model import CheckFinding, FindingSeverity
from engine.observe.checks.sites.history import CONFIRM_MS, ProbeHistory

OWN_STATUSES = frozenset(range(200, 501))
"""The failures that show a running service, as opposed to a proxy that cannot reach it."""
Failure = tuple[CheckFinding, ProbeHistory]


def separated(failures: Sequence[Failure]) -> Iterator[CheckFinding]:
    """Yield the findings with their ``outage_of``, which each history keeps until its site is back."""
    decided = [it for it in failures if it[1].outage_of is not None]
    for finding, history in sorted(failures, key=lambda it: it[1].since_ms):
        if history.outage_of is None and finding.severity is FindingSeverity.CRITICAL:
            earlier = [it for it in decided if it[0].service == finding.service]
            shared = (it[1].outage_of for it in earlier if not _differs((finding, history), it))
            history.outage_of = next(shared, finding.site if earlier else "")
            decided.append((finding, history))
        yield replace(finding, outage_of=history.outage_of or "")


def _differs(later: Failure, earlier: Failure) -> bool:
    """Check whether a site worked during an earlier outage, and its service still responds."""
    has_outlasted = later[1].served_ms > earlier[1].since_ms + CONFIRM_MS // 2
    return has_outlasted and later[0].value in OWN_STATUSES
