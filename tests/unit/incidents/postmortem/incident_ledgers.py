"""Helpers that write a test cluster's log into a ledger, one entry per second."""

from pathlib import Path

from engine.consensus.ledger.sqlite import SqliteLedger
from engine.core.types import (
    AgentId,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentKey,
    IncidentOpened,
    IncidentRecovered,
    SignalId,
    SignalKind,
)
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    PAYMENTS,
    ClusterHarness,
    restart,
)
from tests.unit.consensus.ledger.ledger_writer import Notary

BEGAN_MS = 1_790_000_000_000
REASONS = (
    HypothesisEvidence(SignalId(PAYMENTS, SignalKind.ERRORS, "orders"), 6_000),
    HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 2_000, "connection to <ip> timed out"),
)
CRASH = IncidentDiagnosed(
    CHECKOUT,
    1,
    (Hypothesis(PAYMENTS, FaultKind.CRASH, 970, REASONS),),
    (Hypothesis("orders", FaultKind.ERRORS, 0),),
)


class SteppedClock:
    """A clock that returns the time it was set to."""

    def __init__(self) -> None:
        self.ms = BEGAN_MS

    def unix_ms(self) -> int:
        return self.ms

    def monotonic_ns(self) -> int:
        return self.ms * 1_000_000


def write_ledger(harness: ClusterHarness, directory: Path, last: int = 1 << 30) -> Path:
    """Write the log up to entry ``last`` into ``directory``, one entry a second from ``BEGAN_MS``."""
    notary = Notary(harness, directory)
    path = directory / "ledger.sqlite"
    clock = SteppedClock()
    ledger = SqliteLedger(path, harness.genesis, clock=clock)
    for entry in notary.entries:
        if ledger.head[0] < entry.sequence_number <= last:
            clock.ms = BEGAN_MS + 1_000 * (entry.sequence_number - 1)
            ledger.append([entry], clock.monotonic_ns())
    ledger.close()
    return path


def fixed_crash(*, probe: bool = True) -> ClusterHarness:
    """Return a cluster in which payments crashed and was restarted, by default with a probe."""
    harness = ClusterHarness(probe=probe)
    if probe:
        harness.submit_probe_result(green=True, held_ms=60_000)
        harness.submit_probe_result(green=False, held_ms=1_000)
    harness.open()
    harness.submit(DIAGNOSIS, CRASH)
    harness.run_to_acted(restart())
    if probe:
        harness.submit_probe_result(green=True, held_ms=1_000)
    harness.recover()
    if probe:
        harness.submit_probe_result(green=True, held_ms=6_000)
    return harness


def passing(harness: ClusterHarness, subject: str = "catalog") -> IncidentKey:
    """Play a brief incident about ``subject`` that ends without any action."""
    key = harness.state_machine.next_key(subject)
    harness.submit(DETECTION, IncidentOpened(key, (ANOMALY,)))
    harness.submit(DIAGNOSIS, IncidentCorroborated(key, (ANOMALY,)))
    for agent in AGENTS[:3]:
        harness.submit(AgentId(agent), IncidentRecovered(key, 1))
    return key
