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
from tests.court import AGENTS, ANOMALY, CHECKOUT, DETECTION, DIAGNOSIS, PAYMENTS, Court, restart
from tests.unit.consensus.ledger.notary import Notary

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


def write_down(court: Court, folder: Path, last: int = 1 << 30) -> Path:
    """Write the log up to entry ``last`` into ``folder``, one entry a second from ``BEGAN_MS``."""
    notary = Notary(court, folder)
    path = folder / "ledger.sqlite"
    clock = SteppedClock()
    ledger = SqliteLedger(path, court.genesis, clock=clock)
    for entry in notary.entries:
        if ledger.head[0] < entry.sequence_number <= last:
            clock.ms = BEGAN_MS + 1_000 * (entry.sequence_number - 1)
            ledger.append([entry], clock.monotonic_ns())
    ledger.close()
    return path


def mended(*, probe: bool = True) -> Court:
    """Return a cluster in which payments crashed and was restarted, by default with a probe."""
    court = Court(probe=probe)
    if probe:
        court.probe_says(green=True, held_ms=60_000)
        court.probe_says(green=False, held_ms=1_000)
    court.open()
    court.say(DIAGNOSIS, CRASH)
    court.run_to_acted(restart())
    if probe:
        court.probe_says(green=True, held_ms=1_000)
    court.recover()
    if probe:
        court.probe_says(green=True, held_ms=6_000)
    return court


def passing(court: Court, subject: str = "catalog") -> IncidentKey:
    """Play a brief incident about ``subject`` that ends without any action."""
    key = court.council.next_key(subject)
    court.say(DETECTION, IncidentOpened(key, (ANOMALY,)))
    court.say(DIAGNOSIS, IncidentCorroborated(key, (ANOMALY,)))
    for agent in AGENTS[:3]:
        court.say(AgentId(agent), IncidentRecovered(key, 1))
    return key
