"""The simulator itself: it is deterministic, shrinks failures and reports low coverage."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import main
from engine.consensus.cluster.quorum import quorum_of
from engine.consensus.effects import VoteRecord
from engine.reports.incidents.message_trace import MessageTrace
from lab.simulator.adversary import ATTACKS
from lab.simulator.coverage import FLOOR, KINDS, SimulationCoverage
from lab.simulator.fault_simulation import FaultSimulation
from lab.simulator.independent import IndependentVerifier, smallest_quorum
from lab.simulator.members import Members
from lab.simulator.node import reread, torn
from lab.simulator.seed_runner import play
from lab.simulator.shrink import shrink
from tests.unit.consensus.speaking import Speaker

ROOT = Path(__file__).resolve().parents[2]
SEED, N = 9, 5


# --- one seed decides everything -----------------------------------------------------------------


def test_the_same_seed_gives_the_same_trace() -> None:
    first, second = (play(SEED, N) for _ in range(2))

    assert first == second
    assert first.digest != play(SEED + 4, N).digest


@pytest.mark.parametrize("hash_seed", ["0", "4711"])
def test_the_same_seed_gives_the_same_trace_under_any_hash_seed(hash_seed: str) -> None:
    code = (
        "from lab.simulator.seed_runner import play\n"
        f"print(*(play(seed, 5).digest for seed in ({SEED}, 21)))"
    )
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
    result = subprocess.run(
        [sys.executable, "-c", code], cwd=ROOT, env=environment, capture_output=True, text=True,
        check=True,
    )  # fmt: skip

    assert result.stdout.split() == [play(seed, N).digest for seed in (SEED, 21)]


def test_an_item_is_left_out_without_changing_the_others() -> None:
    whole = FaultSimulation(5, 1, SEED).scenario
    part = FaultSimulation(5, 1, SEED, only=frozenset({0, 2})).scenario

    assert part.items == (whole.items[0], whole.items[2])


def test_every_byzantine_behaviour_is_drawn() -> None:
    drawn = {
        item.attack for seed in range(200) for item in FaultSimulation(7, 2, seed).scenario.items
    }

    assert set(ATTACKS) <= drawn


def test_agents_open_certify_and_resolve_an_incident_in_the_storm() -> None:
    storm = FaultSimulation(5, 1, SEED)

    reference = storm.run().checker.reference

    assert len(reference.certificates) == 1
    assert storm.fleet.broken_since_ms is None
    assert reference.state_machine.closed == 1 or reference.state_machine.open_incidents


# --- the disk ------------------------------------------------------------------------------------


@pytest.mark.parametrize("share", [0.0, 0.01, 0.5, 0.999])
def test_a_torn_write_is_forgotten_and_nothing_before_it(share: float) -> None:
    records = [VoteRecord(b"first"), VoteRecord(b"second")]

    assert reread(records, torn([VoteRecord(b"third")], share)) == records


# --- the independent check -----------------------------------------------------------------------


@pytest.mark.parametrize("n", range(4, 32))
def test_the_quorum_found_by_search_matches_the_formula(n: int) -> None:
    f = (n - 1) // 3

    assert smallest_quorum(n, f) == quorum_of(n, f)


def test_the_independent_check_takes_what_a_quorum_committed_and_nothing_less() -> None:
    speaker = Speaker(5, 1)
    members = Members(5, 1)
    notary = IndependentVerifier(members.genesis, members.verifier)
    submission = members.submission(1)

    assert not notary.objection_to_entry(speaker.entry(1, submission))
    assert "3 signatures" in notary.objection_to_entry(speaker.entry(1, submission, voters=3))


# --- shrinking and coverage ----------------------------------------------------------------------


@pytest.mark.parametrize("culprits", [{0}, {7}, {3, 11}, {0, 5, 12}, set()])
def test_shrinking_keeps_exactly_the_items_that_cause_the_failure(culprits: set[int]) -> None:
    assert shrink(13, lambda kept: culprits <= kept) == culprits


def test_shrinking_stops_at_the_run_limit() -> None:
    runs = 0

    def fails(_: frozenset[int]) -> bool:
        nonlocal runs
        runs += 1
        return runs % 2 == 0

    shrink(60, fails, max_runs=5)

    assert runs == 5


def test_coverage_below_its_floor_is_reported() -> None:
    coverage = SimulationCoverage()
    for seed in range(100):
        marks = set(KINDS) if seed < 100 * FLOOR else set()
        coverage.add(marks - ({"conviction"} if seed == 0 else set()))

    assert coverage.below() == ("conviction",)
    assert any("UNDER ITS FLOOR" in line for line in coverage.lines())


# --- the command ---------------------------------------------------------------------------------


def test_the_command_prints_seeds_violations_and_coverage(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main.main(["lab", "simulate", "--seeds", "0..12"]) in (0, 1)

    printed = capsys.readouterr().out
    assert "12 seeds, 0 violations" in printed
    assert "view change" in printed


def test_a_trace_is_saved_for_the_ui_and_never_overwritten(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "seed.trace"
    command = [
        "lab",
        "simulate",
        "--seeds",
        f"{SEED}..{SEED + 1}",
        "--agents",
        "5",
        "--trace",
        str(file),
    ]

    assert main.main(command) == 0
    assert "no violation" in capsys.readouterr().out
    trace = MessageTrace(file)
    events = trace.read(1, 1000)
    trace.close()
    assert {"pre-prepare", "prepare", "commit"} <= {event.kind for event in events}
    assert [event.received_ns for event in events] == sorted(it.received_ns for it in events)
    assert main.main(command) == 2


@pytest.mark.parametrize(
    "words",
    [
        ("--seeds", "5..5"),
        ("--seeds", "x"),
        ("--agents", "3"),
        ("--agents", "65"),
        ("--seeds", "0..2", "--trace", "unused"),
        ("--only", "1"),
        ("--seeds", "0..1", "--only", "a"),
    ],
)
def test_invalid_arguments_are_rejected(words: tuple[str, ...]) -> None:
    try:
        code = main.main(["lab", "simulate", *words])
    except SystemExit as error:
        code = int(str(error.code))

    assert code == 2
