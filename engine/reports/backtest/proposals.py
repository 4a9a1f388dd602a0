"""The fix that the swarm would have proposed for a backtest incident. No I/O.

Historical metrics say nothing about process instances, sessions or settings, so only a restart or a
rollback can be proposed. A rollback needs a release just before the incident, and a restart needs
evidence that it would help.
"""

from typing import NamedTuple

from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.consensus.cluster.catalogues import NEWEST
from engine.core.types import RiskLevel
from engine.observe.platforms.discovered import kind_of
from engine.observe.telemetry.context import ChangeEvent
from engine.reports.backtest.analysis import BacktestIncident
from engine.reports.backtest.fleet_history import previous_release

RESTART, ROLL_BACK = "restart-service", "roll-back"
FAILURE_EVIDENCE = frozenset(
    {
        EvidenceKind.TIME,
        EvidenceKind.TRANSIT,
        EvidenceKind.FAILURES,
        EvidenceKind.CALLS,
        EvidenceKind.SILENT,
        EvidenceKind.GONE,
        EvidenceKind.MISSING,
        EvidenceKind.EVENTS,
        EvidenceKind.CHANGE,
    }
)
"""Kinds of evidence that tie a service to a failure. No rollback is proposed without one of them."""
MIN_SUSPECT_PERCENT = 10
"""Minimum probability of the top suspect, in percent, for proposing a fix."""
_APPROVAL_REASONS = {
    RiskLevel.LOW: "no restart has fixed {service} yet",
    RiskLevel.MEDIUM: "a different release changes how {service} behaves for all its callers",
    RiskLevel.HIGH: "{service} stores data",
}


class BacktestProposal(NamedTuple):
    """A fix that the swarm would have proposed, as shown in the report."""

    repair: str
    """The action's name in the catalogue, or empty if no fix would have been proposed."""
    words: str
    why: str
    """Why the fix would have needed approval, or why none was proposed."""


NO_IMPACT_PROPOSAL = BacktestProposal("", "nothing", "users were not affected")


def looks_stateful(service: str) -> bool:
    """Check whether the service's name suggests that it is a data store."""
    return kind_of(service)[1]


def propose_fix(
    noticed: BacktestIncident, changes: tuple[ChangeEvent, ...] = ()
) -> BacktestProposal:
    """Return the fix that the swarm would have proposed for an incident that the backtest detected."""
    best = next(iter(noticed.suspects), None)
    if best is None or best.percent < MIN_SUSPECT_PERCENT:
        return BacktestProposal("", "nothing", "no cause was found")
    released = [
        it for it in changes if it.ref == noticed.change and it.service in ("", best.service)
    ]
    if released and FAILURE_EVIDENCE & set(best.grounds):
        release = min(released, key=lambda it: abs(it.at_s - noticed.since_s))
        target = previous_release(release, changes) or "the previous release"
        words = f"roll back {best.service} from {noticed.change} to {target}"
        return _with_risk(ROLL_BACK, best.service, words)
    if noticed.restart_evidence:
        return _with_risk(RESTART, best.service, f"restart {best.service}")
    why = noticed.restart_objection or f"nothing shows that a restart of {best.service} would help"
    return BacktestProposal("", "nothing", why)


def _with_risk(repair: str, service: str, words: str) -> BacktestProposal:
    rule = NEWEST.rule(repair)
    assert rule is not None, "the catalogue has a restart and a rollback"
    risk = rule.risk_if_stateful if looks_stateful(service) else rule.risk
    return BacktestProposal(repair, words, _APPROVAL_REASONS[risk].format(service=service))
