"""The remedy for a dependency that was stopped and forgotten: start it, with approval. No I/O."""

from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.agents.symptoms.stopped_services import is_forgotten, manual_stop_ms
from engine.core.lifecycle import START_TIME_TOLERANCE_MS
from engine.core.types import AssessmentVerdict, GuardedAction, Hypothesis, Repair, StartService
from engine.observe.telemetry.sliding_window import SlidingWindow


class StartRemedy(Remedy):
    """Starts the suspected service if a person stopped it and others have failed since."""

    actions = (StartService,)
    requirement = "that the service was stopped and that others fail without it"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return the start of the suspected service, if it was forgotten."""
        stopped_ms = manual_stop_ms(view.window, hypothesis.service, view.now_ms)
        if stopped_ms is None:
            return []
        action = StartService(hypothesis.service, stopped_ms)
        is_due = self.assess(action, hypothesis, view) is AssessmentVerdict.ACCEPT
        return [action] if is_due else []

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept a start only if this agent sees the same stop, and failures that began with it."""
        service, window = action.service, view.window
        if service in window.checks.delayed:
            return AssessmentVerdict.REJECT  # Only an undo knows how many instances it had.
        if not window.knows_status(service, view.now_ms):
            return AssessmentVerdict.ABSTAIN
        if self.is_outdated(action, window, view.now_ms) or service in view.state_machine.planned:
            return AssessmentVerdict.REJECT
        # Agents see the failures at different times.
        is_needed = is_forgotten(window, service, view.now_ms)
        return AssessmentVerdict.ACCEPT if is_needed else AssessmentVerdict.ABSTAIN

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the stop that the action names has ended."""
        if not isinstance(action, StartService) or not window.knows_status(action.service, now_ms):
            return False
        stopped_ms = manual_stop_ms(window, action.service, now_ms)
        return stopped_ms is None or abs(stopped_ms - action.stopped_ms) > START_TIME_TOLERANCE_MS
