"""Part of ``bench consensus``: throughput while one of five agents is Byzantine.

It compares the CPU time per decision of the four honest replicas with and without an attack. An
attack that delays messages costs time rather than CPU. It is therefore measured in consensus rounds
per simulated second, and compared with the rate below which a slow primary is replaced.
"""

from statistics import median

from chaos.drill.byzantine_agent import FLOOD_FACTOR, PROVABLE_KINDS
from engine.consensus.settings import DEFAULTS
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.byzantine_committee import ByzantineCommittee
from lab.bench.figure import Figure

KINDS = ("message_tampering", "invalid_signatures", "conflicting_votes", "flood")
TARGET_THROUGHPUT_SHARE = 0.5
ROUNDS = 3
DECISIONS = 12
BACKUP, PRIMARY = 4, 0
DELAYED_MS = 20_000
"""Simulated duration of the attack in which the primary delays all its messages."""
MIN_BATCHES_PER_S = 1000 * DEFAULTS.pace_batches / DEFAULTS.pace_ms
"""Batches per second below which a primary is replaced."""


def bench(on_progress: ProgressCallback) -> list[Figure]:
    """Run all benchmarks of consensus under attack, reporting progress to the given callback."""
    sitting = BenchSession.of(on_progress)
    return sitting.parts(lambda: measure(sitting), lambda: [measure_delay_attack()])


def measure(on_progress: ProgressCallback, decisions: int = DECISIONS) -> list[Figure]:
    """Measure the share of consensus throughput that remains under each CPU-wasting attack."""
    calm = ByzantineCommittee(None, BACKUP)
    attacked = {kind: ByzantineCommittee(kind, BACKUP) for kind in KINDS}
    calm.decide()

    def one_round(number: int) -> dict[str, float]:
        found = {"": _cost_ms(calm, decisions)}
        found |= {kind: _cost_ms(ring, decisions) for kind, ring in attacked.items()}
        on_progress(f"[{number + 1}/{ROUNDS}] under attack")
        return found

    rounds = BenchSession.of(on_progress).rounds(ROUNDS, one_round, share=0.8)
    if not rounds:
        return []
    costs = {kind: [found[kind] for found in rounds] for kind in ("", *KINDS)}
    return [_figure(kind, costs, attacked[kind]) for kind in KINDS]


def _cost_ms(ring: ByzantineCommittee, decisions: int) -> float:
    before = ring.spent_s
    for _ in range(decisions):
        ring.decide()
    return 1000 * (ring.spent_s - before) / decisions


def _figure(kind: str, costs: dict[str, list[float]], ring: ByzantineCommittee) -> Figure:
    left = [quiet / cost for quiet, cost in zip(costs[""], costs[kind], strict=True)]
    quarantined = {member.quarantined for member in ring.honest}
    expected = frozenset({ring.byzantine_agent}) if kind in PROVABLE_KINDS else frozenset()
    assert quarantined == {expected}, f"{kind}: quarantined {quarantined}"
    value = median(left)
    beside = {
        "least": round(min(left), 2),
        "most": round(max(left), 2),
        "rounds": float(len(left)),
        "cpu_ms": round(median(costs[kind]), 2),
        "calm_cpu_ms": round(median(costs[""]), 2),
        "dropped": float(ring.dropped),
    }
    if kind == "flood":
        beside["times_each_message"] = float(FLOOD_FACTOR)
    name = f"throughput left under {kind}, n = 5"
    return Figure(
        name,
        round(value, 2),
        "of calm",
        TARGET_THROUGHPUT_SHARE,
        "higher",
        value >= TARGET_THROUGHPUT_SHARE,
        beside,
    )


def measure_delay_attack(counted_ms: int = DELAYED_MS) -> Figure:
    """Measure consensus rounds per second while a Byzantine primary delays its messages.

    The primary keeps each delay just below the timeout.
    """
    ring = ByzantineCommittee("strategic_delay", PRIMARY)
    submitted_ms = -1
    while ring.now_ms < counted_ms:
        if ring.now_ms > submitted_ms:
            submitted_ms = ring.now_ms
            ring.submit()
        ring.run_round()
    value = 1000 * min(member.executed for member in ring.honest) / ring.now_ms
    beside = {"seconds": ring.now_ms / 1000, "view": float(ring.honest[0].replica.view)}
    return Figure(
        "batches per second under strategic_delay of the primary, n = 5", round(value, 1), "/s",
        round(MIN_BATCHES_PER_S, 2), "higher", value >= MIN_BATCHES_PER_S, beside,
    )  # fmt: skip
