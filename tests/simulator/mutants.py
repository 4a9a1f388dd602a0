"""Single-line mutations of the consensus code, and the test that must catch each one.

A mutant rewrites the source of one function and replaces the code of the live function object, so
it applies wherever the function was imported. ``killer`` is a named scenario or a number of storms.
"""

import inspect
import textwrap
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from types import FunctionType

import msgspec

from engine.consensus import digests, epoch_proof, restore, view_change
from engine.consensus.catch_up import CatchUp
from engine.consensus.checkpoint import Checkpoints
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.next_epoch import PendingEpoch
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.execution import Execution
from engine.consensus.log import Log, certificate_of
from engine.consensus.messages import Commit, NewView, StableCheckpointPacket, Vote
from engine.consensus.ordering import NormalCaseProtocol
from engine.consensus.replica import Replica
from engine.consensus.state import ReplicaState
from engine.consensus.view_changer import ViewChanger
from lab.simulator.fault_simulation import FaultSimulation
from tests.cluster_harness import AGENTS
from tests.forgery import with_forged_signature
from tests.simulator import test_attacks as attacks
from tests.simulator import test_scenarios_clients as clients
from tests.simulator import test_scenarios_epochs as epochs
from tests.simulator import test_scenarios_faults as faults
from tests.simulator import test_scenarios_leader as leader
from tests.simulator import test_scenarios_view_change as views
from tests.simulator.stage import Stage
from tests.unit.consensus import test_bounds as bounds
from tests.unit.consensus import test_epochs as logs
from tests.unit.consensus import test_unchecked_votes as unchecked
from tests.unit.consensus.cluster import test_epoch_changes as epoch_changes

Killer = Callable[[], object]
SEEDS = 40
"""Maximum number of storms in which a mutant that only storms can catch must be caught."""


class Mutant(msgspec.Struct, frozen=True):
    """One change to one function."""

    name: str
    target: Callable[..., object]
    old: str
    new: str
    killer: Killer


@contextmanager
def applied(mutant: Mutant) -> Generator[None]:
    """Replace the function with the mutant during the context."""
    function = mutant.target
    assert isinstance(function, FunctionType)
    source = textwrap.dedent(inspect.getsource(function)).removeprefix("@property\n")
    assert source.count(mutant.old) == 1, f"{mutant.name}: the line to change is not there once"
    scope = dict(function.__globals__)
    exec(compile(source.replace(mutant.old, mutant.new), mutant.name, "exec"), scope)
    changed = scope[function.__name__]
    assert isinstance(changed, FunctionType)
    original, function.__code__ = function.__code__, changed.__code__
    try:
        yield
    finally:
        function.__code__ = original


# --- killers that are not scenarios ---------------------------------------------------------------


def storms(n: int = 5, f: int = 1, first: int = 0) -> None:
    """Run up to ``SEEDS`` storms."""
    for seed in range(first, first + SEEDS):
        FaultSimulation(n, f, seed).run()


def unsigned_votes() -> None:
    """Have replica 4 vote correctly with invalid signatures while replica 3 is down."""
    stage = Stage(byzantine_replicas=[4])
    batch = stage.offer(1)
    digest = stage.speaker.digest(batch)
    for frame in (stage.speaker.prepare(4, 0, 1, digest), stage.commit(4, batch).frame):
        stage.at(5, partial(stage.send, 4, Vote(with_forged_signature(frame))))
    stage.ask(1)
    assert stage.decides(1)


def new_view_without_a_quorum() -> None:
    """Have replica 1 start view 1 without a quorum."""
    stage = Stage(byzantine_replicas=[1])
    own = stage.speaker.sign(stage.speaker.view_change(1, 1))
    stage.send(1, Vote(stage.speaker.sign(NewView(*stage.speaker.head, 1, 1, (own,), ()))))
    stage.run(500)
    assert set(stage.views()) == {0}


def checkpoints_and_a_view_change() -> None:
    """Check that the next view does not request what a checkpoint has pruned."""
    stage = Stage(4)
    for counter in range(1, 21):
        stage.at(30 * counter, partial(stage.ask, counter))
    assert stage.decides(*range(1, 21))
    stage.crash(stage.node(0))
    stage.ask(30, at=[1, 2, 3])
    assert stage.decides(30)


def a_stable_checkpoint_that_is_none() -> None:
    """Have replica 4 present a forged checkpoint before the others reach it."""
    stage = Stage(byzantine_replicas=[4])
    stage.send(4, StableCheckpointPacket(stage.speaker.stable(8, bytes(32), voters=3)))
    for counter in range(1, 13):
        stage.at(30 * counter, partial(stage.ask, counter))
    assert stage.decides(*range(1, 13))


OWN_KILLERS = (
    unsigned_votes,
    new_view_without_a_quorum,
    checkpoints_and_a_view_change,
    a_stable_checkpoint_that_is_none,
)


def forged_proof(why: str) -> Killer:
    """Return scenario 15 with one of its forgeries."""
    return partial(views.test_a_forged_or_stale_proof_in_a_view_change_is_refused, why)


MUTANTS = (
    Mutant(
        "a quorum of three of five",
        Committee.__init__,
        "self.quorum = genesis.quorum",
        "self.quorum = 2 * genesis.f + 1",
        partial(faults.test_a_quorum_of_three_of_five_is_broken_by_one_byzantine_agent, None),  # type: ignore[arg-type]
    ),
    Mutant(
        "no digest check",
        NormalCaseProtocol.on_proposal,
        "if s.digest_of(proposal.batch) != header.digest:",
        "if False:",
        partial(
            leader.test_a_leader_that_proposes_what_nobody_asked_for_gets_no_vote,
            leader._of_another_batch,
        ),
    ),
    Mutant(
        "no prepare phase",
        NormalCaseProtocol._prepare,
        "wanted = s.committee.quorum - 1",
        "wanted = 1",
        partial(storms),
    ),
    Mutant(
        "no write-ahead",
        ReplicaState.persist,
        "self.out.append(Persist(records))",
        "pass",
        attacks.test_a_restarted_replica_repeats_its_vote_instead_of_making_another,
    ),
    Mutant(
        "a view of one's own",
        ViewChanger._gather,
        "len(votes) >= s.committee.quorum",
        "len(votes) >= 1",
        leader.test_a_silent_leader_is_replaced_within_one_timeout,
    ),
    Mutant(
        "the proof of the lowest view wins",
        view_change.select,
        "header.view > chosen[number].view",
        "header.view < chosen[number].view",
        views.test_the_proof_of_the_higher_view_wins_over_an_older_one,
    ),
    Mutant(
        "gaps are left out",
        view_change.select,
        "for number in range(first, last + 1)",
        "for number in sorted(chosen)",
        leader.test_a_leader_cannot_use_up_sequence_numbers,
    ),
    Mutant(
        "what was prepared is forgotten",
        ViewChanger.start,
        "if slot.proof is not None and",
        "if False and",
        partial(views.test_a_value_that_one_replica_committed_survives_its_leader, 4),
    ),
    Mutant(
        "repeated submissions are taken",
        NormalCaseProtocol._check_batch,
        'raise FrameRejected("batch repeats a submission")',
        "continue",
        partial(
            leader.test_a_leader_that_proposes_what_nobody_asked_for_gets_no_vote,
            leader._repeated,
        ),
    ),
    Mutant(
        "unsigned submissions are taken",
        Committee.check_submission,
        'raise FrameRejected("invalid signature on the submission")',
        "pass",
        partial(
            leader.test_a_leader_that_proposes_what_nobody_asked_for_gets_no_vote,
            leader._unsigned,
        ),
    ),
    Mutant(
        "unsigned votes are counted",
        certificate_of,
        "or is_signed(ballot.frame, ballot.vote)",
        "or True",
        unsigned_votes,
    ),
    Mutant(
        "a vote that nobody signed hides the signed one",
        NormalCaseProtocol._counts,
        "kept.frame == frame or",
        "True or",
        lambda: unchecked.test_a_vote_with_an_invalid_signature_does_not_complete_a_quorum(Commit),
    ),
    Mutant(
        "who takes a vote back is not accused",
        NormalCaseProtocol._counts,
        "s.accuse(kept.frame, frame)",
        "pass",
        lambda: unchecked.test_a_late_vote_is_evidence_if_its_signer_contradicts_it_afterwards(
            unchecked.Backup(Commit)
        ),
    ),
    Mutant(
        "commits of less than a quorum",
        NormalCaseProtocol._commit,
        "quorum = s.committee.quorum",
        "quorum = s.committee.quorum - 1",
        partial(storms),
    ),
    Mutant(
        "prepared proofs of too few",
        view_change.check_prepared,
        "if len(voters) < committee.quorum - 1:",
        "if False:",
        forged_proof("without a quorum"),
    ),
    Mutant(
        "prepared proofs of mixed votes",
        view_change.check_prepared,
        'raise FrameRejected("prepared proof mixes votes")',
        "pass",
        forged_proof("mixes votes"),
    ),
    Mutant(
        "proofs of views not left",
        view_change.check_view_change,
        "if header.view >= message.view:",
        "if False:",
        forged_proof("not from an earlier view"),
    ),
    Mutant(
        "checkpoint proofs of too few",
        view_change.check_stable,
        "if len(voters) < committee.quorum:",
        "if False:",
        forged_proof("checkpoint proof"),
    ),
    Mutant(
        "checkpoint proofs of too many",
        view_change.check_stable,
        "if len(stable.proof) > committee.quorum:",
        "if False:",
        bounds.test_a_padded_checkpoint_makes_no_view_change_longer,
    ),
    Mutant(
        "new views are believed",
        view_change.verify_new_view,
        "if headers != wanted:",
        "if False:",
        views.test_a_new_view_that_drops_what_was_prepared_is_refused_and_proves_the_lie,
    ),
    Mutant(
        "new views of less than a quorum",
        view_change.verify_new_view,
        "if len(votes) < committee.quorum:",
        "if False:",
        new_view_without_a_quorum,
    ),
    Mutant(
        "one is enough to join a view",
        ViewChanger._join,
        ">= s.committee.weak_quorum",
        ">= 1",
        views.test_one_replica_that_spams_view_changes_moves_nobody,
    ),
    Mutant(
        "no watermarks",
        Log.slot,
        "if not self.low < number <= self.high:",
        "if False:",
        leader.test_a_leader_cannot_use_up_sequence_numbers,
    ),
    Mutant(
        "no timeout",
        ViewChanger._overdue,
        "return stalled or",
        "return False and",
        leader.test_a_silent_leader_is_replaced_within_one_timeout,
    ),
    Mutant(
        "votes of old views are heard",
        Replica._check_view,
        "view < s.view:",
        "view < 0:",
        clients.test_messages_from_another_view_or_cluster_are_dropped,
    ),
    Mutant(
        "liars are not reported",
        ReplicaState.report,
        "self.out.append(ReportEvidence(evidence))",
        "pass",
        leader.test_an_equivocating_leader_split_two_and_two_decides_nothing_and_is_quarantined,
    ),
    Mutant(
        "entries are believed",
        CatchUp.on_entries,
        "check_entry(entry, s.epochs.committee)",
        "pass",
        faults.test_a_returning_replica_takes_no_state_from_a_byzantine_peer,
    ),
    Mutant(
        "stable checkpoints are believed",
        CatchUp.on_stable,
        "check_stable(packet.checkpoint, s.committee)",
        "pass",
        a_stable_checkpoint_that_is_none,
    ),
    Mutant(
        "one leader for ever",
        Committee.primary_of,
        "return view % self.n",
        "return 0",
        leader.test_a_silent_leader_is_replaced_within_one_timeout,
    ),
    Mutant(
        "a batch is any batch",
        digests.batch_digester,
        "digest(*batch)",
        "digest()",
        leader.test_an_equivocating_leader_split_two_and_two_decides_nothing_and_is_quarantined,
    ),
    Mutant(
        "checkpoints of one",
        Checkpoints.count,
        "votes, chain, self._committee.quorum,",
        "votes, chain, 1,",
        checkpoints_and_a_view_change,
    ),
    Mutant(
        "accepted batches are forgotten in a crash",
        restore._restore_header,
        "slot.header = slot.first_header = Ballot(header.digest, frame)",
        "return",
        attacks.test_a_restarted_replica_repeats_its_vote_instead_of_making_another,
    ),
    Mutant(
        "executed out of turn",
        Execution.execute_ready,
        "s.log.slots.get(s.executed + 1)",
        "s.log.slots.get(s.executed + 2)",
        partial(storms),
    ),
    Mutant(
        "the leader proposes over what the view began with",
        ViewChanger._enter,
        "s.next_number = s.plan_stable + len(plan.slots) + 1",
        "s.next_number = s.plan_stable + 1",
        partial(views.test_a_value_that_one_replica_committed_survives_its_leader, 5),
    ),
    Mutant(
        "an epoch has no end",
        Execution.execute,
        "s.log.end_at(s.epochs.boundary)",
        "s.log.end_at(None)",
        epochs.test_an_epoch_ends_without_any_traffic_but_null_batches,
    ),
    Mutant(
        "an epoch ends with the next checkpoint",
        EpochChanges.boundary.fget,  # type: ignore[attr-defined]
        "due = self.first + 2 * self.period",
        "due = self.first + 1",
        partial(
            epoch_changes.test_an_epoch_ends_at_the_first_checkpoint_one_window_after_the_first_change,
            1,
            192,
        ),
    ),
    Mutant(
        "anybody may replace anybody",
        EpochChanges._may_order,
        "    return (\n        author in now.operators",
        "    return True or (\n        author in now.operators",
        partial(
            epoch_changes.test_a_rejected_key_change_gives_the_reason_and_changes_nothing,
            AGENTS[0],
            0,
            {},
            "the signer is not authorized to make this change",
        ),
    ),
    Mutant(
        "a key that nobody holds is ordered in",
        EpochChanges._objection_to_holder,
        "if not self.verifier.verify(public_key, Domain.CLAIM, body, claimed):",
        "if False:",
        epoch_changes.test_a_proof_of_key_possession_for_another_epoch_is_rejected,
    ),
    Mutant(
        "an order for another policy is not heard",
        Epochs.take,
        "for tag in _TAGS:",
        "for tag in _TAGS[:1]:",
        logs.test_a_policy_change_ends_the_epoch_and_appears_in_the_next_config,
    ),
    Mutant(
        "a policy lasts for one epoch",
        PendingEpoch.ordered_so_far.fget,
        "due = amendments_of(self.epoch_config)",
        "due = Amendments()",
        epoch_changes.test_a_policy_carries_over_to_later_epochs,
    ),
    Mutant(
        "an epoch configuration is believed",
        epoch_proof.next_committee,
        "check_stable(StableCheckpoint(*epoch_config.base, began.proof), committee)",
        "pass",
        epochs.test_an_epoch_configuration_needs_a_quorum_of_the_old_epoch,
    ),
    Mutant(
        "the next epoch is not recognised by its entries",
        CatchUp.on_entries,
        "s.superseded = True",
        "pass",
        epochs.test_a_replica_that_was_down_for_two_epochs_catches_up_through_both,
    ),
    Mutant(
        "votes of another epoch are read",
        Committee.read,
        "if message.epoch != self.epoch:",
        "if False:",
        epochs.test_messages_from_an_older_epoch_are_dropped_and_accuse_nobody,
    ),
    Mutant(
        "a replaced key votes on",
        Replica._begin_epoch,
        "if epoch_config.agent_keys()[me] != old.signer.public_key:",
        "if False:",
        epochs.test_the_replaced_machine_learns_it_and_takes_no_further_part,
    ),
    Mutant(
        "an epoch begins without its quorum's word",
        ReplicaState.is_over.fget,  # type: ignore[attr-defined]
        "return self.superseded or self.checkpoints.stable.sequence_number >= last",
        "return True",
        epochs.test_no_replica_leaves_an_epoch_that_no_quorum_has_settled,
    ),
)
