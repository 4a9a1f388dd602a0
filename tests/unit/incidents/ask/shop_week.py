"""Three days of the shop as a log with state history, for tests of questions.

On Monday, payments cannot log in to its database after a release, and Anna renews the password. On
Tuesday, catalog crashes and a restart helps, while cart hangs and a restart does not. On Wednesday,
the disk of inventory fills up and stays full.
"""

from datetime import UTC, datetime
from pathlib import Path

from msgspec.structs import replace

from engine.consensus.ledger.sqlite import SqliteLedger
from engine.core.types import (
    Anomaly,
    ChangeInitiator,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentAcknowledged,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentStep,
    NoteAdded,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.outputs.summary.model import CommitRange, OffLedgerDetails
from engine.reports.incidents.state_history import StateHistory
from engine.stream.state import LinkRow, ScreenState
from tests.cluster_harness import (
    AGENTS,
    DETECTION,
    DIAGNOSIS,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    ClusterHarness,
    restart,
)
from tests.incident_states import calm
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.incidents.postmortem.incident_ledgers import SteppedClock

NOW = datetime(2026, 3, 11, 15, 0, tzinfo=UTC)
"""A Wednesday."""


class Week:
    """A builder that submits operations to the test cluster and records their times."""

    def __init__(self) -> None:
        self.harness = ClusterHarness()
        self.times: list[int] = []

    def at(self, day: int, hour: int, minute: int, second: int = 0) -> int:
        """Assign this time to all entries since the last call."""
        at = datetime(2026, 3, day, hour, minute, second, tzinfo=UTC)
        at_ms = round(1_000 * at.timestamp())
        self.times += [at_ms] * (len(self.harness.log) - len(self.times))
        return at_ms

    def breaks(self, name: str, kind: FaultKind, caller: str, line: str = "") -> None:
        """Make a service fail its caller, and have the agents diagnose it."""
        harness, service = self.harness, ServiceName(name)
        harness.key = harness.state_machine.next_key(name)
        seen = Anomaly(SignalId(service, SignalKind.ERRORS, caller), 900, 10, 200, 990)
        harness.submit(DETECTION, IncidentOpened(harness.key, (seen,)))
        harness.submit(PREDICTION, IncidentCorroborated(harness.key, (seen,)))
        quoted = (
            (HypothesisEvidence(SignalId(service, SignalKind.LOGS), 8_000, line),) if line else ()
        )
        suspect = Hypothesis(
            service,
            kind,
            950,
            (*quoted, HypothesisEvidence(SignalId(service, SignalKind.ERRORS, caller), 6_000)),
        )
        harness.submit(DIAGNOSIS, IncidentDiagnosed(harness.key, 1, (suspect,)))

    def answers(self, person: str, until_ms: int) -> None:
        """Have ``person`` acknowledge the incident."""
        id_ = self.harness.command()
        self.harness.submit(
            OPERATOR, IncidentAcknowledged(id_, self.harness.key, until_ms, person, "pagerduty")
        )

    def write(self, directory: Path) -> Path:
        """Write the log as a ledger in ``directory``."""
        clock, path = SteppedClock(), directory / "ledger.sqlite"
        ledger = SqliteLedger(path, self.harness.genesis, clock=clock)
        for entry, at_ms in zip(Notary(self.harness, directory).entries, self.times, strict=True):
            clock.ms = at_ms
            ledger.append([entry], clock.monotonic_ns())
        ledger.close()
        return path


def write_week(directory: Path) -> Path:
    """Write the log as a ledger in ``directory``, with Monday's state history."""
    week = Week()
    harness = week.harness
    released_ms = round(1_000 * datetime(2026, 3, 9, 13, 50, tzinfo=UTC).timestamp())
    release = ServiceChangeObserved(
        PAYMENTS,
        ServiceChangeKind.RELEASED,
        ChangeInitiator.DEPLOYMENT,
        released_ms,
        "2.4.0",
        "2.4.1",
    )
    harness.submit_from_all(AGENTS[:2], release)
    week.at(9, 13, 50)
    refused = 'FATAL: password authentication failed for user "<*>"'
    week.breaks("payments", FaultKind.REFUSED, "orders", refused)
    began_ms = week.at(9, 14, 5)
    week.answers("anna", began_ms + 3_600_000)
    week.at(9, 14, 7)
    for _ in range(harness.rules.limits.attempts):
        harness.elapse(IncidentStep.PLAN)
    week.at(9, 14, 10)
    harness.submit(
        OPERATOR, NoteAdded(harness.command(), harness.key, "anna renewed the password by hand")
    )
    harness.recover()
    ended_ms = week.at(9, 14, 29)

    week.breaks("catalog", FaultKind.CRASH, "gateway")
    crashed_ms = week.at(10, 3, 12)
    harness.run_to_acted(restart("catalog"))
    week.at(10, 3, 12, 8)
    harness.recover()
    fixed_ms = week.at(10, 3, 12, 18)

    week.breaks("cart", FaultKind.HANG, "gateway")
    week.at(10, 17, 40)
    harness.run_to_acted(restart("cart"))
    week.at(10, 17, 41)
    harness.elapse(IncidentStep.RECOVER)
    week.at(10, 17, 45)
    harness.recover()
    week.at(10, 17, 52)

    week.breaks("inventory", FaultKind.USED_UP, "orders", "write failed: no space left on device")
    week.answers("ben", week.at(11, 9, 0) + 86_400_000)
    week.at(11, 9, 4)

    _see(directory, (began_ms, ended_ms), (crashed_ms, fixed_ms))
    return week.write(directory)


def _see(directory: Path, *spans: tuple[int, int]) -> None:
    """Write a state history with the payments release and 50 % errors at 2 req/s in ``spans``."""
    state_history = StateHistory(directory / "sightings.sqlite")
    released_ms = spans[0][0] - 900_000
    for at_ms, release in ((released_ms - 2_000, "2.4.0"), (released_ms, "2.4.1")):
        state_history.see(_running(calm(at_ms), release), at_ms * 1_000_000)
    link = LinkRow("customers", "gateway", 2.0, 0.5, 4.0)
    for begin_ms, end_ms in spans:
        for at_ms in range(begin_ms, end_ms, 2_000):
            state = replace(calm(at_ms), slo=None, links={"customers>gateway": link})
            state = _running(state, "2.4.1")
            state_history.see(state, at_ms * 1_000_000)
    newest = ("4f3efd4 Read the password from a file",)
    commits = CommitRange(PAYMENTS, "2.4.0", "2.4.1", 1, newest)
    state_history.keep_beside({"shop/payments#1": OffLedgerDetails(commits=(commits,))})
    state_history.close()


def _running(state: ScreenState, release: str) -> ScreenState:
    """Return ``state`` with the given release of payments."""
    payments = replace(state.services["payments"], release=release)
    return replace(state, services={**state.services, "payments": payments})
