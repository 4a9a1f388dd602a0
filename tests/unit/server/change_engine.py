"""The part of an engine that answers requests about changes, with a real state machine and change log."""

from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.ledger.replay import Replay
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.process.supervisor import Supervisor
from engine.core.signing import Ed25519Signer
from engine.core.types import Digest, Submission
from engine.observe.changes.model import ChangeReadings, ChangeReport, JudgedChange, ServiceState
from engine.observe.telemetry.change_reports import ChangeReports
from engine.server.agent.agent_replacement import AgentReplacementManager
from engine.server.changes.change_intake import ChangeIntake
from engine.server.changes.change_views import ChangeViews
from tests.cluster_harness import AGENTS, MANIFEST, OPERATOR, VERIFIER, ClusterHarness
from tests.example_changes import store


class ChangeEngine:
    """An engine of the demo shop whose machine reports the changes of ``payments``."""

    def __init__(self, directory: Path) -> None:
        self.paths, self.clock = DataPaths(directory / "run").make(), SystemClock()
        self.paths.engine_ledger.parent.mkdir(exist_ok=True)
        self.paths.engine_ledger.touch()
        self.harness = harness = ClusterHarness()
        key = Ed25519Signer.load_or_create(self.paths.operator_key)
        harness.genesis.operators[OPERATOR] = key.public_key
        harness.genesis = replace(harness.genesis, catalogue=NEWEST.digest)
        harness.state_machine = harness.new_state_machine()
        genesis_file.write(harness.genesis, self.paths.genesis)
        reports, state = ChangeReports(), ServiceState(service="payments", current=Digest(b""))
        reports.add(ChangeReport(at_ms=1, states=(state,)), self.clock.unix_ms(), MANIFEST)
        self.reports = reports
        self.intake = source = ChangeIntake(
            self.paths.change_log, harness.state_machine, lambda: reports, self.clock
        )
        self.views = ChangeViews(
            self.paths.engine_ledger, source, harness.state_machine, lambda: reports
        )
        self.requests = AgentReplacementManager(
            *(self.paths, Replay(harness.state_machine), VERIFIER),
            *(Supervisor(self.clock, lambda _: None), self.clock, self._relay),
        )
        self.requests.answer_change = self.views.answer
        self.submitted: list[Submission] = []
        self.after_submission: Callable[[], None] = lambda: None

    def observe(self, entry: JudgedChange) -> None:
        """Put a change into the ledger, the change log and the machine's report."""
        (report,), change = self.reports.reports.values(), entry.change
        at_ms, earlier = (
            change.record.at_ms,
            [replace(it, is_superseded=True) for it in report.readings],
        )
        readings = ChangeReadings(
            change=change.id,
            service=change.record.service,
            started_ms=at_ms,
            settled_ms=at_ms,
            until_ms=at_ms,
        )
        if change.loaded_ms:
            report = replace(report, readings=(*earlier, readings))
        report = replace(report, changes=(*report.changes, change))
        self.reports.add(report, self.clock.unix_ms(), MANIFEST)
        self.harness.submit_from_all(AGENTS[:2], entry.change.record)
        store(self.paths.change_log, entry)

    def _relay(self, submission: Submission, payload: bytes) -> str:
        self.submitted.append(submission)
        number = self.harness.state_machine.sequence_number + 1
        self.requests.followed(self.harness.state_machine.apply(number, submission, payload))
        self.after_submission()
        return ""
