"""A simulated server with two sites, whose agents' ledger is read live and afterwards."""

import re
from pathlib import Path

import msgspec

from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.types import ImpactMeasured
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.telemetry.samples import Observation
from engine.outputs.summary.model import IncidentSummary
from engine.outputs.summary.traffic_impact import MeasuredTraffic
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.views.summaries import closed_incident_summary
from engine.reports.incidents.views.timelines import IncidentTimelines
from tests.cluster_harness import VERIFIER
from tests.unit.agents.checked_site import FLEET, WEB
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.incidents.postmortem.incident_ledgers import SteppedClock
from tests.unit.incidents.views.findings_site import ShownSite

SHOP = "shop.test"


def _toml(value: object) -> str:
    return re.sub(r'"(\w+)":', r"\1 = ", msgspec.json.encode(value).decode())


class RecordedSite(ShownSite):
    """A site that remembers when each ledger entry was made. It has no user-facing probe."""

    def __init__(self, directory: Path) -> None:
        self._received_ms: list[int] = []
        super().__init__(directory)
        self.is_probing = False

    def take_down(self, status: int) -> None:
        self.find(
            SITE_DOWN,
            WEB,
            object=CheckedObject("site", SHOP),
            site=SHOP,
            value=status,
            summary=f"{SHOP} is down (GET /: HTTP {status}).",
        )

    def history(self) -> IncidentHistory:
        """Store the ledger as it is now, and open it."""
        directory, clock = self.ledger.parent, SteppedClock()
        entries = Notary(self.harness, directory).entries
        tables = (f"{key} = {_toml(it)}" for key, it in msgspec.to_builtins(FLEET).items())
        (directory / "fleet.toml").write_text("\n".join(tables))
        self.ledger.unlink(missing_ok=True)
        ledger = SqliteLedger(self.ledger, self.harness.genesis, clock=clock)
        for entry, clock.ms in zip(entries, self._times(), strict=True):
            ledger.append([entry], clock.monotonic_ns())
        ledger.close()
        return IncidentHistory(self.ledger, directory / "cache", for_people=True)

    def notified_summary(self) -> IncidentSummary:
        """Return the summary of the newest incident, as the engine builds it after the closure."""
        harness, measured = self.harness, MeasuredTraffic()
        replay = Replay(IncidentStateMachine(harness.genesis, harness.rules, FLEET, VERIFIER))
        timelines = IncidentTimelines(replay.state_machine)
        entries = Notary(harness, self.ledger.parent).entries
        for entry, at_ms in zip(entries, self._times(), strict=True):
            timelines.ordered(entry, events := replay.apply(entry), at_ms)
            for it in events:
                if isinstance(it.operation, ImpactMeasured):
                    measured.add(it.author, it.operation)
        incident = self.incidents[-1]
        assert self.texts is not None
        self.impact.findings, self.impact.measured = self.texts.notified, {incident.key: measured}
        return closed_incident_summary(incident, self.state_machine, timelines, self.impact)

    def _times(self) -> list[int]:
        self._received_ms += [self.now_ms] * (len(self.harness.log) - len(self._received_ms))
        return self._received_ms

    def _observe(self) -> list[Observation]:
        missing = len(self.harness.log) - len(self._received_ms)
        self._received_ms += [self.now_ms - 1_000] * missing
        return super()._observe()
