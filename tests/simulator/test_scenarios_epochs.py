"""Membership changes: the epoch boundary, what may cross it, and replicas that return."""

from functools import partial

import pytest

from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.effects import EpochStartProof, Event, PacketTrace, Receive
from engine.consensus.epoch_proof import next_committee
from engine.consensus.messages import Checkpoint, StableCheckpoint, StableCheckpointPacket, Vote
from engine.core.codec import encode
from lab.simulator.node import Node
from tests.simulator.stage import Stage, message_in


def last_refusal(node: Node, peer: int, frame: bytes, stage: Stage) -> str:
    """Return why a replica rejects a frame from ``peer``, or an empty string if it accepts it."""
    assert node.replica is not None
    effects = node.replica.step(Receive(stage.members.ids[peer], frame))
    return next(it.refused for it in effects if isinstance(it, PacketTrace) and it.refused)


def refusal_of(began: EpochStartProof, committee: Committee) -> str:
    """Return why an epoch configuration is rejected, or an empty string if it is accepted."""
    try:
        next_committee(began, committee)
    except FrameRejected as error:
        return str(error)
    return ""


def quarantined_stage() -> Stage:
    """Return a cluster in which replica 4 is quarantined for voting for two batches."""
    stage = Stage(byzantine_replicas=[4])
    for counter in (1, 2):
        digest = stage.speaker.digest(stage.offer(counter))
        stage.send(4, Vote(stage.speaker.prepare(4, 0, 1, digest)), 0, 1, 2, 3)
    assert stage.run(500, until=lambda: bool(stage.accusations))
    stage.submit(stage.conviction(stage.accusations[0], by=1))
    stage.ask(1)
    assert stage.decides(1)
    return stage


def test_a_new_key_for_a_quarantined_agent_restores_the_fault_budget() -> None:
    """Scenario 35, continued: four replicas tolerate no crash, and with the fifth back one may."""
    stage = quarantined_stage()
    state_machine = stage.checker.reference.state_machine
    assert state_machine.quarantined == {"agent-4"}

    successor = stage.replace(4)

    assert stage.reaches(1)
    assert not state_machine.quarantined
    assert successor.honest
    stage.crash(stage.node(3))
    stage.ask(2)
    assert stage.decides(2)


def test_an_epoch_ends_without_any_traffic_but_null_batches() -> None:
    """The primary fills the log up to the boundary, which is a whole window after the command."""
    stage = Stage()
    stage.replace(2)

    assert stage.reaches(1)
    (epoch_config,) = stage.checker.reference.epochs.epoch_configs[1:]
    replicas = [node.replica for node in stage.honest()]
    assert [it.epoch_config for it in replicas if it is not None] == [epoch_config] * 5
    ordered = next(number for number, batch in stage.checker.canonical.items() if batch)
    assert epoch_config.base[0] == ordered + 2 * 8 + -ordered % 8
    assert not any(stage.checker.canonical[number] for number in range(ordered + 1, 25))


def test_an_epoch_ends_although_its_primary_dies_while_filling_it() -> None:
    stage = Stage()
    stage.replace(2)
    assert stage.run(3000, until=lambda: stage.checker.reference.epochs.boundary is not None)
    stage.crash(stage.node(0))

    assert stage.reaches(1)
    stage.ask(1)
    assert stage.decides(1)


def test_messages_from_an_older_epoch_are_dropped_and_accuse_nobody() -> None:
    """Scenario 22 across epochs: all messages from before the boundary are replayed."""
    stage = Stage()
    stage.ask(1)
    stage.replace(4)
    assert stage.reaches(1)
    recorded = list(dict.fromkeys((source, frame) for source, _, frame in stage.posted))
    old = [(source, frame) for source, frame in recorded if b"pre-prepare" in frame[:200]]
    stage.ask(2)
    assert stage.decides(2)
    before = [node.head for node in stage.honest()]

    refusals = {
        last_refusal(node, source, frame, stage)
        for source, frame in old
        for node in stage.honest()
        if stage.index_of(node.agent) != source
    }

    assert refusals == {"from another epoch"} | ({"from an old view"} & refusals)
    assert [node.head for node in stage.honest()] == before
    assert not stage.accusations


def test_the_replaced_key_counts_for_nothing_in_the_new_epoch() -> None:
    stage = Stage()
    stage.replace(4)
    assert stage.reaches(1)
    newest = stage.checker.reference.epochs.committee
    vote = Checkpoint(newest.cluster, 1, 4, 32, bytes(32))

    for signer, wanted in (
        (stage.members.signers[stage.members.ids[4]], "invalid signature"),
        (stage.node(4).signer, ""),
    ):
        frame = newest.sign(signer, vote)
        replica = stage.node(1).replica
        assert replica is not None
        effects = replica.step(Receive(stage.members.ids[4], frame))
        assert {it.refused for it in effects if isinstance(it, PacketTrace)} == {wanted}


def test_the_replaced_machine_learns_it_and_takes_no_further_part() -> None:
    stage = Stage()
    old = stage.node(4)
    stage.replace(4)
    assert stage.reaches(1)

    assert stage.run(8000, until=lambda: old.replica is not None and old.replica.retired)
    assert old.replica is not None
    assert (old.replica.phase, old.replica.ready) == ("retired", False)


@pytest.mark.parametrize("signers", [1, 2, 3])
def test_a_handover_with_too_few_signatures_starts_no_epoch(signers: int) -> None:
    """Neither f Byzantine replicas nor any set smaller than a quorum can start an epoch."""
    stage = Stage(byzantine_replicas=[4])
    stage.replace(2)
    epochs = stage.checker.reference.epochs
    assert stage.run(3000, until=lambda: epochs.boundary is not None)
    boundary = epochs.boundary
    assert boundary is not None
    forged = StableCheckpoint(
        boundary, bytes(32), stage.speaker.stable(boundary, bytes(32), voters=signers).proof
    )

    refused = last_refusal(stage.node(1), 4, encode(StableCheckpointPacket(forged)), stage)

    assert refused == "checkpoint proof without a quorum"
    assert stage.reaches(1)


def test_an_epoch_configuration_needs_a_quorum_of_the_old_epoch() -> None:
    stage = Stage()
    stage.replace(3)
    assert stage.reaches(1)
    genesis_committee = Committee(stage.members.genesis, stage.members.verifier)
    replica = stage.node(0).replica
    assert replica is not None
    began = replica.handover
    assert began is not None
    epoch_config = began.epoch_config
    stolen = EpochConfig(
        **{
            name: getattr(epoch_config, name)
            for name in epoch_config.__struct_fields__
            if name != "agents"
        },
        agents=(epoch_config.agents[0], *epoch_config.agents[2:], epoch_config.agents[1]),
    )

    assert next_committee(began, genesis_committee).genesis == epoch_config
    attempts = (
        (EpochStartProof(epoch_config, began.proof[:3]), genesis_committee),
        (EpochStartProof(epoch_config, (*began.proof[:3], began.proof[0])), genesis_committee),
        (EpochStartProof(stolen, began.proof), genesis_committee),
        (EpochStartProof(epoch_config, ()), genesis_committee),
        (began, next_committee(began, genesis_committee)),
    )
    assert [refusal_of(*attempt) for attempt in attempts] == [
        "checkpoint proof without a quorum",
        "checkpoint proof without a quorum",
        "checkpoint proof is for another checkpoint",
        "checkpoint proof without a quorum",
        "the epoch configuration is for another cluster, or not for the next epoch",
    ]


def test_a_replica_that_was_down_for_two_epochs_catches_up_through_both() -> None:
    """Its peers have discarded the first handover, so it must cross using the log entries."""
    stage = Stage()
    stage.ask(1)
    assert stage.decides(1)
    away = stage.node(3)
    stage.crash(away)
    stage.replace(4)
    assert stage.reaches(1)
    stage.replace(2, counter=501)
    assert stage.reaches(2)
    stage.ask(2)
    assert stage.decides(2)
    for node in stage.honest():
        if node is not away:
            # After a restart from disk, each replica has only the newest handover.
            stage.crash(node)
            stage.restart(node)
    for replaced in stage.ghosts:
        # The supervisor stops replaced replicas once their successors are active.
        stage.crash(replaced)

    stage.restart(away)

    assert stage.decides(2)
    assert stage.reaches(2)


@pytest.mark.parametrize("crash_after", range(10))
def test_a_crash_anywhere_at_the_boundary_leaves_a_replica_that_goes_on(crash_after: int) -> None:
    """A crash between execution, checkpoint, handover and new vote log leaves a defined state."""
    stage = Stage()
    victim = stage.node(1)
    step = victim.step
    crashed: list[int] = []

    def dying(event: Event, sent_ms: int = 0) -> None:
        last = stage.checker.reference.epochs.boundary
        near = last is not None and victim.head[0] >= last - 1
        if near and not crashed:
            crashed.append(victim.head[0])
            victim.die_in(event, crash_after, tear=0.5)
            stage.at(300, partial(stage.restart, victim))
        else:
            step(event, sent_ms)

    victim.step = dying  # type: ignore[method-assign]
    stage.replace(4)

    assert stage.reaches(1)
    assert crashed
    stage.ask(1)
    assert stage.decides(1)


def test_a_replica_that_lost_its_votes_and_ledger_returns_only_with_a_new_key() -> None:
    stage = Stage()
    stage.ask(1)
    assert stage.decides(1)
    lost = stage.node(3)
    lost.lost = True
    stage.crash(lost)
    stage.restart(lost)
    assert lost.replica is None

    stage.replace(3)

    assert stage.reaches(1)
    stage.crash(stage.node(0))
    stage.ask(2)
    assert stage.decides(2)


def test_two_agents_are_replaced_by_one_epoch() -> None:
    stage = Stage(7, 2)
    stage.replace(1, counter=500)
    stage.replace(5, counter=501)

    assert stage.reaches(1)
    keys = stage.checker.reference.epochs.epoch_config.agent_keys()
    assert [keys[it] == stage.members.genesis.agent_keys()[it] for it in stage.members.ids] == [
        True, False, True, True, True, False, True,
    ]  # fmt: skip
    stage.ask(1)
    assert stage.decides(1)


def test_no_replica_leaves_an_epoch_that_no_quorum_has_settled() -> None:
    """While CHECKPOINTs are lost, all replicas wait at the boundary. Afterwards the epoch starts."""
    stage = Stage()

    def settling(_source: int, _target: int, frame: bytes) -> bytes | None:
        message = message_in(frame, stage.speaker)
        lost = isinstance(message, Checkpoint) and message.sequence_number == 24
        return None if lost else frame

    stage.rules.append(settling)
    stage.replace(4)
    epochs = stage.checker.reference.epochs
    assert stage.run(9000, until=lambda: epochs.epoch_config.epoch == 1)
    stage.run(3000)
    voting = [stage.node(index).replica for index in range(4)]
    assert {it.epoch for it in voting if it is not None} == {0}

    stage.heal()

    assert stage.reaches(1)


def test_an_epoch_ends_for_all_although_the_last_vote_of_the_replaced_was_lost() -> None:
    """Only the replaced replica sees a stable checkpoint and leaves. The rest are not a quorum."""
    stage = Stage()
    old = stage.node(4)
    stage.crash(stage.node(3))
    stage.lose(Checkpoint, of=[4])
    stage.replace(4)

    assert stage.run(8000, until=lambda: old.replica is not None and old.replica.retired)
    assert stage.reaches(1)
