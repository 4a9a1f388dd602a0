"""Five example notifications for docs/how-to/notifications.md: ``python -m tests.example_notifications``.

They take the production path: log, state machine, incident summary, grouping and email.
"""

import sys
from collections.abc import Iterator
from datetime import UTC
from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec.structs import replace

from engine.agents.planning.detect.sources import sources_of
from engine.consensus.cluster.policy import Automation, Rules
from engine.core.installation import COMMAND, PACKAGE
from engine.core.types import (
    Anomaly,
    ChangeInitiator,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentStep,
    NoteAdded,
    Policy,
    ServiceChangeKind,
    ServiceChangeObserved,
    SignalId,
    SignalKind,
    SymptomSourcesCited,
)
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import AlertObservation, LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.message import NotificationMessage, lines_of
from engine.outputs.notify.pages import phone_lines
from engine.outputs.summary.impact import ImpactTracker
from engine.reports.incidents.postmortem.ledger_reader import LedgerFileReplayer
from engine.reports.incidents.views.situation import closed_incident_summaries, open_problems
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.stream.state import ScreenState, SloRow
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    ClusterHarness,
    restart,
)
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS, write_ledger

REFUSED = 'FATAL: password authentication failed for user "<*>"'
FULL = "write failed: no space left on device"


class ExampleIncident:
    """A fleet with one incident, starting from the log."""

    def __init__(self, rules: Rules | None = None) -> None:
        """Start with a healthy fleet."""
        self.harness = ClusterHarness(rules) if rules is not None else ClusterHarness()
        self.window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
        self.impact_tracker = ImpactTracker()
        self.grouper = NotificationGrouper()

    def breaks(self, kind: FaultKind, permille: int, line: str = "", cause: str = "") -> None:
        """Make calls to payments fail, and have the agents diagnose the cause."""
        self.harness.open()
        evidence = [HypothesisEvidence(SignalId(PAYMENTS, SignalKind.ERRORS, "orders"), 6_000)]
        if line:
            self.window.add(LogObservation(BEGAN_MS, PAYMENTS, "error", line, 5, cause))
            evidence.insert(0, HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 8_000, line))
        suspect = Hypothesis(PAYMENTS, kind, permille, tuple(evidence))
        self.harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (suspect,)))

    def users_feel(self, failing: float) -> None:
        """Record ten seconds of user impact at the checkout."""
        for second in range(11):
            slo = SloRow("checkout", False, 0, 1 - failing, (round(1_000 * (1 - failing)),))
            state = ScreenState(at_ms=BEGAN_MS + 1_000 * second, slo=slo)
            self.impact_tracker.see(state, [CHECKOUT])

    def notification(self, after_s: int = 20) -> NotificationMessage:
        """Return the notification as it is after ``after_s`` seconds."""
        state_machine, now_ms = self.harness.state_machine, BEGAN_MS + 1_000 * after_s
        found, _ = open_problems(
            state_machine,
            self.window,
            {CHECKOUT: BEGAN_MS},
            now_ms=now_ms,
            impact_tracker=self.impact_tracker,
        )
        over = closed_incident_summaries(state_machine, self._timelines(), self.impact_tracker)
        situation = EngineStatusReport(now_ms, "shop", "00", 0, problems=found, ended=over)
        (message,) = self.grouper.step(situation, (), now_ms)
        return message

    def _timelines(self) -> IncidentTimelines:
        """Return the timelines that the engine would build from the log, at one entry per second."""
        with TemporaryDirectory() as directory:
            replayer = LedgerFileReplayer(write_ledger(self.harness, Path(directory)))
            replay = replayer.replay()
            timelines = IncidentTimelines(replay.state_machine, after=replay.epochs)
            for step in replayer.follow(replay):
                timelines.ordered(*step)
            return timelines


def refused() -> NotificationMessage:
    """Return the notification for an expired password."""
    example = ExampleIncident()
    example.breaks(FaultKind.REFUSED, 950, REFUSED, "credential-refused")
    example.users_feel(0.4)
    for _ in range(example.harness.rules.limits.attempts):
        example.harness.elapse(IncidentStep.PLAN)
    return example.notification()


def approval_required() -> NotificationMessage:
    """Return the notification for a fix that awaits approval."""
    example = ExampleIncident(Rules(automation=Automation(low=Policy.ASK)))
    example.breaks(FaultKind.CRASH, 970)
    example.users_feel(0.93)
    example.harness.propose(replace(restart(), not_after_ms=BEGAN_MS + 900_000))
    example.harness.accept(*AGENTS[:4])
    return example.notification()


def unknown_cause() -> NotificationMessage:
    """Return the notification for an external alert that no agent can explain."""
    example = ExampleIncident()
    example.window.add(
        AlertObservation(BEGAN_MS, PAYMENTS, "b5", firing=True, name="HighErrorRate")
    )
    seen = (Anomaly(SignalId(PAYMENTS, SignalKind.ALERT), 0, 1_000, 1, 970),)
    example.harness.submit(DETECTION, IncidentOpened(CHECKOUT, seen))
    example.harness.submit(PREDICTION, IncidentCorroborated(CHECKOUT, seen))
    example.harness.submit_from_all(
        AGENTS[:2], SymptomSourcesCited(CHECKOUT, sources_of(example.window, seen))
    )
    guess = Hypothesis(PAYMENTS, FaultKind.HANG, 300)
    example.harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (guess,)))
    for _ in range(example.harness.rules.limits.attempts):
        example.harness.elapse(IncidentStep.PLAN)
    return example.notification()


def fixed() -> NotificationMessage:
    """Return the notification for an automatic fix."""
    example = ExampleIncident()
    example.breaks(FaultKind.CRASH, 970)
    example.users_feel(0.7)
    example.notification()
    example.harness.run_to_acted(restart())
    example.harness.recover()
    return example.notification(31)


def unsuccessful_fix() -> NotificationMessage:
    """Return the notification for an unsuccessful fix, followed by a manual one."""
    example = ExampleIncident()
    example.breaks(FaultKind.HANG, 850)
    example.notification()
    example.harness.run_to_acted(restart())
    example.harness.elapse(IncidentStep.RECOVER)
    by_hand = ServiceChangeObserved(
        "postgres", ServiceChangeKind.RESTARTED, ChangeInitiator.PERSON, BEGAN_MS + 12_000
    )
    example.harness.submit_from_all(AGENTS[:2], by_hand)
    example.harness.submit(
        OPERATOR, NoteAdded(example.harness.command(), CHECKOUT, "postgres was stuck")
    )
    example.harness.recover()
    return example.notification(30)


EXAMPLES = (refused, approval_required, unknown_cause, fixed, unsuccessful_fix)


def written(*, for_phone: bool = False) -> Iterator[str]:
    """Yield each notification as email text or in its short form, as an installed copy sends it."""
    for make_example in EXAMPLES:
        message = make_example()
        lines = phone_lines(message, UTC) if for_phone else lines_of(message, UTC)
        facts = [f"{it.label}: {it.words}" for it in lines]
        yield "\n".join([message.headline(), *facts]).replace(COMMAND, PACKAGE)


if __name__ == "__main__":
    sys.stdout.write("\n\n".join(written()) + "\n")
