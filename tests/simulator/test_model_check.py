"""Bounded model checking of four replicas finds no violation, but does find injected bugs."""

import pytest

import main
from engine.consensus.effects import Receive, Tick
from engine.consensus.messages import Packet, Vote, encode_packet
from lab.simulator.model_checker import BYZANTINE_REPLICAS, ModelChecker
from lab.simulator.replica_states import ModelMessageTable, ReplicaStateGraph
from lab.simulator.snapshot import copy_replica, replica_digest
from tests.unit.consensus.backup import Backup

MAX_STATES = 10_000


@pytest.mark.parametrize("byzantine_replica", BYZANTINE_REPLICAS[:2])
def test_no_order_of_messages_in_a_view_breaks_anything(byzantine_replica: int) -> None:
    found = ModelChecker(byzantine_replica, views=1).run(MAX_STATES)

    assert (found.violation, found.left) == ("", 0)
    # A Byzantine leader can get either value decided. A Byzantine backup cannot change the value.
    assert found.outcomes.keys() == {"undecided", "a", "b"} - (
        {"b"} if byzantine_replica else set()
    )


def test_the_earliest_states_of_two_views_have_no_violation() -> None:
    found = ModelChecker(byzantine_replica=2).run(max_states=300)

    assert not found.violation
    assert found.left > 0


def test_a_timeout_in_the_model_leaves_the_view():
    speaker = Backup().speaker
    graph = ReplicaStateGraph(ModelMessageTable(speaker.committee), speaker.members, 2)

    assert graph.view(graph.times_out(graph.begin(speaker.members.submission(1))).state) == 1


def test_a_quorum_of_two_of_four_is_caught_with_the_shortest_trace() -> None:
    found = ModelChecker(byzantine_replica=0, quorum=2, views=1).run(MAX_STATES)

    assert found.violation == "agreement: a and b are decided at the same log position"
    assert found.path == (
        "1 receives pre-prepare v0 [a] from 0",
        "1 receives commit v0 [a] from 0",
        "2 receives pre-prepare v0 [b] from 0",
        "2 receives commit v0 [b] from 0",
    )


# --- replicas as values --------------------------------------------------------------------------


def _receive(backup: Backup, *packets: tuple[int, Packet]) -> bytes:
    for by, packet in packets:
        backup.receive(by, packet)
    return replica_digest(backup.replica)


def test_a_copy_of_a_replica_is_independent() -> None:
    backup = Backup()
    backup.receive(0, backup.proposal(1, backup.submission(1)))
    before, copy = replica_digest(backup.replica), copy_replica(backup.replica)
    digest = backup.speaker.digest((backup.submission(1),))

    for by in (2, 3):
        backup.receive(by, Vote(backup.speaker.prepare(by, 0, 1, digest)))

    assert replica_digest(copy) == before != replica_digest(backup.replica)
    for by in (2, 3):
        packet = Vote(backup.speaker.prepare(by, 0, 1, digest))
        copy.step(Receive(backup.speaker.members.ids[by], encode_packet(packet)))
    assert replica_digest(copy) == replica_digest(backup.replica)
    assert copy.phase == "prepared"


def test_vote_order_and_time_do_not_change_the_state_digest() -> None:
    votes = [(by, Vote(Backup().speaker.prepare(by, 0, 1, bytes(32)))) for by in (2, 3)]
    first, second = Backup(), Backup()
    second.replica.step(Tick(40))

    assert _receive(first, *votes) == _receive(second, *votes[::-1])
    assert _receive(Backup(), votes[0]) != _receive(Backup(), votes[1])


# --- the command ---------------------------------------------------------------------------------


def test_the_command_reports_what_it_did_not_explore(capsys: pytest.CaptureFixture[str]) -> None:
    assert main.main(["lab", "simulate", "--model-check", "--states", "3"]) == 0

    printed = capsys.readouterr().out
    assert "1 Byzantine, 1 log position, 2 submissions, views: 2" in printed
    assert printed.count("NOT exhaustive") == len(BYZANTINE_REPLICAS)


@pytest.mark.parametrize(
    "words",
    [
        ("--model-check", "--seeds", "0..2"),
        ("--model-check", "--states", "0"),
        ("--states", "10"),
        ("--views", "1"),
        ("--rounds", "1"),
        ("--twins", "--seeds", "0..2"),
        ("--twins", "--rounds", "0"),
        ("--twins", "--views", "1"),
        ("--model-check", "--rounds", "1"),
        ("--model-check", "--twins"),
    ],
)
def test_options_that_do_not_fit_are_refused(words: tuple[str, ...]) -> None:
    assert main.main(["lab", "simulate", *words]) == 2
