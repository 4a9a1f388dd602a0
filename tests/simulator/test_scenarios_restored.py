"""Agents restored from a backup never contradict the lost votes that they signed after it."""

from copy import deepcopy
from typing import NamedTuple

import pytest

from engine.consensus.effects import AnyRecord, MinViewRecord
from engine.consensus.evidence import ByzantineEvidence, conflict
from engine.consensus.messages import (
    AnyMessage,
    Commit,
    NewView,
    Prepare,
    PrePrepare,
    ProposalPacket,
    ViewChange,
    Vote,
    decode_packet,
)
from engine.core.types import LedgerEntry
from lab.simulator.node import Node
from tests.simulator.stage import Stage

NEW_VIEW = 1_766_000_000_000
VOTES = (PrePrepare, Prepare, Commit, ViewChange, NewView)


class Disk(NamedTuple):
    """The backup of one node."""

    records: list[AnyRecord]
    entries: list[LedgerEntry]
    head: tuple[int, bytes]


def backed_up(node: Node) -> Disk:
    return Disk(list(node.records), list(node.entries), node.head)


def restore(node: Node, disk: Disk, view: int = NEW_VIEW) -> None:
    """Restart a crashed node from a backup's disk."""
    node.die()
    node.records = [*disk.records, MinViewRecord(view)]
    node.entries, node.head = list(disk.entries), disk.head
    node.restart()


def ordered(stage: Stage, *counters: int) -> None:
    stage.ask(*counters)
    assert stage.decides(*counters)


def signed_votes(stage: Stage) -> dict[tuple[object, ...], set[bytes]]:
    """Return all sent vote frames, grouped by signer and the subject it may vote on only once."""
    found: dict[tuple[object, ...], set[bytes]] = {}
    for _, _, frame in stage.posted:
        packet = decode_packet(frame)
        if isinstance(packet, (Vote, ProposalPacket)):
            message: AnyMessage = stage.speaker.committee.read(packet.frame)
            if isinstance(message, VOTES):
                subject = (message.kind, message.replica, *message.position[:2])
                found.setdefault(subject, set()).add(packet.frame)
    return found


def contradictions(
    stage: Stage, frames: dict[tuple[object, ...], set[bytes]]
) -> list[ByzantineEvidence]:
    pairs = [(one, other) for same in frames.values() for one in same for other in same]
    found = [conflict(one, other, stage.speaker.committee) for one, other in pairs if one < other]
    return [it for it in found if it is not None]


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("index", [0, 3])
def test_a_replica_restored_into_a_running_swarm_never_contradicts_itself(
    index: int, seed: int
) -> None:
    """The checker compares everything that a key ever signed, in every epoch."""
    stage = Stage(seed=seed)
    ordered(stage, 1, 2)
    disk = backed_up(stage.node(index))
    for counter in range(3, 30):
        ordered(stage, counter)
    # The replica also voted in a later epoch, which is not in its backup.
    stage.replace(1)
    assert stage.reaches(1)
    ordered(stage, 30, 31)

    restore(stage.node(index), disk)

    ordered(stage, 32, 33)
    replica = stage.node(index).replica
    assert replica is not None
    assert stage.run(20_000, until=lambda: replica.epoch == 1)
    assert not replica.entered
    assert not replica.remembers
    assert not stage.accusations

    stage.replace(index, counter=501)
    assert stage.reaches(2)
    stage.crash(stage.node(2))
    ordered(stage, 34)
    assert not stage.accusations


@pytest.mark.parametrize("seed", range(4))
def test_a_swarm_that_is_restored_whole_goes_on_and_votes_on_nothing_twice(seed: int) -> None:
    lost = Stage(seed=seed)
    ordered(lost, 1, 2)
    lost.ask(3)  # In progress at the time of the backup.
    lost.run(seed * 3)
    disks = [backed_up(lost.node(index)) for index in range(5)]
    lost.crash(lost.node(0))
    ordered(lost, 3, 4)
    assert min(lost.views()) > 0

    stage = Stage(seed=seed + 100)
    longest = max(disks, key=lambda disk: disk.head[0])
    for before, entry in enumerate(longest.entries):
        stage.checker.submitted.update(entry.batch)
        stage.checker.reference.extend(entry)
        stage.checker.canonical[before + 1] = entry.batch
    stage.checker.submitted.update(stage.members.submission(counter) for counter in range(1, 9))
    for index, disk in enumerate(disks):
        stage.crash(stage.node(index))
        restore(stage.node(index), deepcopy(disk))

    ordered(stage, 5, 6)

    assert set(stage.views()) == {NEW_VIEW}
    assert not stage.accusations
    votes = signed_votes(lost)
    for subject, frames in signed_votes(stage).items():
        votes.setdefault(subject, set()).update(frames)
    assert len(votes) > 50
    assert not contradictions(stage, votes)

    stage.replace(4)
    assert stage.reaches(1)
    ordered(stage, 7)


def test_without_leaving_its_views_a_restored_replica_would_contradict_itself() -> None:
    """This control shows that the two tests above do not pass trivially."""
    lost = Stage()
    ordered(lost, 1)
    disks = [backed_up(lost.node(index)) for index in range(5)]
    ordered(lost, 2)
    stage = Stage()
    for entry in disks[0].entries:
        stage.checker.submitted.update(entry.batch)
        stage.checker.reference.extend(entry)
        stage.checker.canonical[entry.sequence_number] = entry.batch
    for index, disk in enumerate(disks):
        restore(stage.node(index), disk, view=0)
    ordered(stage, 3)

    votes = signed_votes(lost)
    for subject, frames in signed_votes(stage).items():
        votes.setdefault(subject, set()).update(frames)
    assert contradictions(stage, votes)
