"""The fix that the swarm would have proposed for a backtest incident. No I/O.

Historical metrics say nothing about process instances, sessions or settings, so only a restart or a
rollback can be proposed. The history cannot show whether either would have helped.
"""

from typing import NamedTuple

from engine.analysis.diagnosis.evidence import Ground
from engine.consensus.cluster.catalogues import NEWEST
from engine.core.types import Risk
from engine.incidents.backtest.analysis import Noticed
from engine.remediation.orchestrators.discovered import kind_of
from engine.telemetry.context import Change

__all__ = ["NOTED", "Proposal", "keeps_data", "proposal"]

RESTART, ROLL_BACK = "restart-service", "roll-back"
SUFFERS = frozenset(
    {
        Ground.TIME,
        Ground.WAY,
        Ground.FAILURES,
        Ground.CALLS,
        Ground.SILENT,
        Ground.GONE,
        Ground.MISSING,
    }
)
"""Kinds of evidence that show a service is failing. No restart is proposed without one of them."""
LEAST_PERCENT = 10
"""Minimum probability of the top suspect, in percent, for proposing a fix."""
_WHY = {
    Risk.LOW: "no restart has helped {service} yet",
    Risk.MEDIUM: "another release changes how {service} behaves for all who call it",
    Risk.HIGH: "{service} keeps data",
}


class Proposal(NamedTuple):
    """A fix that the swarm would have proposed, as shown in the report."""

    repair: str
    """The action's name in the catalogue, or empty if no fix would have been proposed."""
    words: str
    why: str
    """Why the fix would have needed approval, or why none was proposed."""


NOTED = Proposal("", "nothing", "users did not feel it")


def keeps_data(service: str) -> bool:
    """Check whether the service's name suggests that it is a data store."""
    return kind_of(service)[1]


def proposal(noticed: Noticed, changes: tuple[Change, ...] = ()) -> Proposal:
    """Return the fix that the swarm would have proposed for the incident ``noticed``."""
    best = next(iter(noticed.suspects), None)
    if best is None or best.percent < LEAST_PERCENT:
        return Proposal("", "nothing", "no cause was found")
    if not SUFFERS & set(best.grounds):
        return Proposal("", "nothing", f"{best.service} still did its work")
    change = next((it for it in changes if it.ref == noticed.change), None)
    if change is not None and change.service in ("", best.service):
        return _with_risk(ROLL_BACK, best.service, f"to roll {best.service} back from {change.ref}")
    return _with_risk(RESTART, best.service, f"to restart {best.service}")


def _with_risk(repair: str, service: str, words: str) -> Proposal:
    rule = NEWEST.rule(repair)
    assert rule is not None, "the catalogue has both"
    risk = rule.risk_if_stateful if keeps_data(service) else rule.risk
    return Proposal(repair, words, _WHY[risk].format(service=service))
