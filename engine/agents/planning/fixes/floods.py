"""The remedy for a client that floods a site: block it for a while, with approval. No I/O."""

from engine.agents.diagnosis.timing import SETTLE_MS
from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.consensus.cluster.catalogues import BLOCK_CLIENT
from engine.consensus.cluster.generic_actions import block_action
from engine.core.types import AssessmentVerdict, FaultKind, GenericAction, Hypothesis, Repair
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.traffic.load import MIN_HEAVY_REQUESTS
from engine.observe.checks.traffic.saturation import SATURATION
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

BLOCK_S = 900
_MIMICKED_KINDS = frozenset({FaultKind.HANG, FaultKind.SLOW})


class FloodRemedy(Remedy):
    """Blocks the client whose finding explains the incident."""

    actions = (GenericAction,)
    kind = BLOCK_CLIENT
    requirement = "that this direct peer of the web server takes the site's capacity"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[Repair]:
        """Return the block that the incident's cause offers."""
        action = _block_for(view.cause.finding) if view.cause is not None else None
        return [action] if action is not None else []

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept only the block that this agent would propose."""
        if action in self.propose(hypothesis, view):
            return AssessmentVerdict.ACCEPT
        has_other_cause = view.cause is not None and view.cause.finding.check.id != SATURATION.id
        return AssessmentVerdict.REJECT if has_other_cause else AssessmentVerdict.ABSTAIN

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the client no longer floods the site."""
        return (
            isinstance(action, GenericAction)
            and window.checks.has_run(SATURATION.id, action.service, now_ms)
            and all(it.recorded.object != action.target for it in window.checks.uncleared(now_ms))
        )

    def is_pending(self, hypothesis: Hypothesis, view: IncidentView) -> bool:
        """Check whether a surge may still turn out to be the cause, which an escalation should name."""
        service, window, cause = hypothesis.service, view.window, view.cause
        if cause is not None and cause.finding.check.id == SATURATION.id:
            return view.now_ms - cause.finding.onset_ms < 2 * SETTLE_MS
        return (
            hypothesis.kind in _MIMICKED_KINDS
            and service in window.checks.emerging(SATURATION.id, view.now_ms, MIN_HEAVY_REQUESTS)
            and not window.is_halted(service, view.now_ms)
        )


def client_block_of(action: Repair, window: SlidingWindow, now_ms: int) -> ClientBlock | None:
    """Return the address and the ports of ``action``, which the ledger does not have."""
    found = (it for it in window.checks.uncleared(now_ms) if _block_for(it) == action)
    return next((it.client_block for it in found), None)


def blocked_client(action: Repair, window: SlidingWindow, now_ms: int) -> str:
    """Return a sentence with the address that ``action`` would block, or an empty string."""
    if (block := client_block_of(action, window, now_ms)) is None:
        return ""
    ports = ", ".join(map(str, block.ports))
    return f"Everybody at {block.address} loses access to all sites on the ports {ports}."


def _block_for(finding: TrackedFinding) -> GenericAction | None:
    if finding.client_block is None or not finding.is_critical:
        return None
    return block_action(finding.client_block, finding.recorded.object.node, BLOCK_S)
