"""Nodes, roles and invitations: what each key may do, and how agents on one node count as one vote."""

import msgspec

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.epoch_config import amendments_of, has_weak_quorum
from engine.consensus.cluster.fleet_edits import Edits, edits_between
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import encode
from engine.core.types import (
    AuthorId,
    ChangeInitiator,
    EnrolledRole,
    FleetEdited,
    FleetReplaced,
    IncidentCorroborated,
    IncidentOpened,
    IncidentStep,
    InvitationAccepted,
    InvitationExpired,
    KeyRevoked,
    MemberEnrolled,
    MemberMoved,
    OperatorInvited,
    OperatorRole,
    OutcomeKind,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceDiscovered,
    ServiceName,
    StepExecuted,
    StepTimedOut,
)
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    ClusterHarness,
    restart,
)
from tests.unit.consensus.state_machine.test_authority import ANA, AT_NORTH, NORTH, is_apart


def ordered(harness: ClusterHarness, author: AuthorId, *operations) -> str:
    """Submit the operations and start their epoch. Return why the last one was rejected, if it was."""
    why = ""
    for operation in operations:
        why = harness.submit(author, operation)[0].note
    if harness.state_machine.changes.boundary is not None:
        harness.begin_epoch()
    return why


# --- one vote per node ----------------------------------------------------------------------------


def test_agents_on_one_machine_count_as_one_vote() -> None:
    harness = ClusterHarness()
    ordered(harness, OPERATOR, *(MemberMoved(harness.command(), it, "cellar") for it in AGENTS[:2]))

    harness.submit(AGENTS[0], IncidentOpened(CHECKOUT, (ANOMALY,)))
    harness.submit(AGENTS[1], IncidentCorroborated(CHECKOUT, (ANOMALY,)))
    assert harness.status() is IncidentStatus.CLAIMED
    harness.submit(AGENTS[2], IncidentCorroborated(CHECKOUT, (ANOMALY,)))

    assert harness.status() is IncidentStatus.OPEN


def test_a_step_times_out_on_votes_from_two_nodes() -> None:
    harness = ClusterHarness()
    ordered(harness, OPERATOR, *(MemberMoved(harness.command(), it, "cellar") for it in AGENTS[:2]))
    harness.submit_from_all(AGENTS[1:3], IncidentOpened(CHECKOUT, (ANOMALY,)))

    assert not [it for it in harness.elapse(IncidentStep.DIAGNOSE, *AGENTS[:2]) if it.note]
    events = harness.submit(AGENTS[2], StepTimedOut(CHECKOUT, 1, IncidentStep.DIAGNOSE))

    assert [it.note for it in events if it.note] == ["diagnose"]


def test_an_agent_without_a_node_counts_as_its_own_vote() -> None:
    assert has_weak_quorum(AGENTS[:2], ClusterHarness().genesis)
    assert not has_weak_quorum((DETECTION, DETECTION), ClusterHarness().genesis)


# --- roles ----------------------------------------------------------------------------------------


def test_an_executor_acts_only_on_services_of_its_own_node() -> None:
    harness = ClusterHarness()
    is_apart(harness)
    harness.open()
    harness.decide(restart())
    harness.certify()
    name = harness.certificate_name

    assert harness.submit(NORTH, StepExecuted(name, 0, OutcomeKind.DONE))[0].kind == "acted"
    assert harness.status() is IncidentStatus.ACTED

    elsewhere = ClusterHarness()
    is_apart(elsewhere)
    elsewhere.open()
    elsewhere.decide(restart("catalog"))
    elsewhere.certify()
    assert "not on this executor's node" in elsewhere.ignored(
        NORTH, StepExecuted(elsewhere.certificate_name, 0, OutcomeKind.DONE)
    )


def test_a_change_counts_when_the_nodes_executor_or_two_agents_report_it() -> None:
    harness = ClusterHarness()
    is_apart(harness)
    here = ServiceChangeObserved(PAYMENTS, ServiceChangeKind.RESTARTED, ChangeInitiator.PERSON, 7)
    there = ServiceChangeObserved(
        MANIFEST.service[0].name,
        ServiceChangeKind.RELEASED,
        ChangeInitiator.DEPLOYMENT,
        8,
        "1",
        "2",
    )

    assert [it.kind for it in harness.submit(NORTH, here)] == ["altered", "alteration"]
    assert [it.kind for it in harness.submit(DETECTION, there)] == ["altered"]
    assert [it.kind for it in harness.submit(DIAGNOSIS, there)] == ["altered", "alteration"]
    assert harness.state_machine.lives == {PAYMENTS: [here], there.service: [there]}
    assert "already recorded" in harness.ignored(PREDICTION, there)


def test_a_role_is_granted_once_and_can_be_revoked() -> None:
    harness = ClusterHarness()
    external_monitor = MemberEnrolled(
        harness.command(), NORTH, EnrolledRole.EXTERNAL_MONITOR, *harness.key_of(NORTH), "abroad"
    )
    ordered(harness, OPERATOR, external_monitor)

    assert amendments_of(harness.genesis).nodes == {NORTH: "abroad"}
    again = MemberEnrolled(
        harness.command(), NORTH, EnrolledRole.EXECUTOR, *harness.key_of(NORTH, "other")
    )
    assert "this name is invalid or already in use" in harness.submit(OPERATOR, again)[0].note
    ordered(harness, OPERATOR, KeyRevoked(harness.command(), NORTH))

    assert NORTH not in harness.genesis.author_keys()
    assert amendments_of(harness.genesis).nodes == {}


# --- invitations ----------------------------------------------------------------------------------


def test_a_one_time_key_is_replaced_by_the_users_own_and_then_invalid() -> None:
    harness = ClusterHarness()
    is_apart(harness)
    before = harness.genesis.author_keys()[ANA]

    own, held = harness.key_of(ANA, "ana herself")
    ordered(harness, ANA, InvitationAccepted(ANA, own, held))

    assert harness.genesis.operators[ANA] == own != before
    assert harness.state_machine.effective_policy.lets(ANA, OperatorRole.RESPOND)
    assert not harness.state_machine.effective_policy.lets(ANA, OperatorRole.GOVERN)
    assert ANA not in amendments_of(harness.genesis).invitations


def test_a_one_time_key_can_do_nothing_else() -> None:
    harness = ClusterHarness()
    is_apart(harness)

    assert "not authorized" in harness.ignored(ANA, KeyRevoked(harness.command(), OPERATOR))
    assert "not authorized" in harness.ignored(
        ANA, InvitationAccepted(AuthorId("eve"), *harness.key_of(AuthorId("eve")))
    )


def test_an_invitation_expires_when_two_agents_report_it() -> None:
    harness = ClusterHarness()
    is_apart(harness)

    harness.submit(DETECTION, InvitationExpired(ANA))
    assert harness.state_machine.changes.boundary is None
    ordered(harness, DIAGNOSIS, InvitationExpired(ANA))

    assert ANA not in harness.genesis.author_keys()
    assert "there is no invitation" in harness.submit(PREDICTION, InvitationExpired(ANA))[0].note


def test_an_invitation_withdrawn_before_use_is_invalid() -> None:
    harness = ClusterHarness()
    is_apart(harness)
    harness.submit(OPERATOR, KeyRevoked(harness.command(), ANA))

    why = harness.submit(ANA, InvitationAccepted(ANA, *harness.key_of(ANA, "ana herself")))[0].note

    assert "used, withdrawn or over" in why


# --- formats --------------------------------------------------------------------------------------


def test_an_older_format_rejects_newer_commands_and_fleets_that_its_agents_cannot_read() -> None:
    harness = ClusterHarness()
    harness.state_machine.changes.catalogue = RELEASED[2]
    invited = OperatorInvited(harness.command(), ANA, *harness.key_of(ANA), OperatorRole.ANSWER, 9)

    def why(operation) -> str:
        return harness.state_machine.changes.order(1, OPERATOR, 0, operation)

    assert (
        why(invited)
        == "the cluster uses format 2, which does not support this change. Run main.py admin upgrade first"
    )
    assert why(FleetReplaced(harness.command(), encode(AT_NORTH))) == (
        "the cluster uses format 2, which does not support this change. Run main.py admin upgrade first"
    )


# --- commands and concurrent service discovery ----------------------------------------------------


def test_a_service_that_has_not_joined_yet_cannot_be_changed() -> None:
    harness = ClusterHarness()
    for agent in AGENTS[:2]:
        harness.submit(agent, ServiceDiscovered(ServiceName("mailer")))
    seen = harness.state_machine.changes.due.fleet_in(MANIFEST)
    spec = msgspec.structs.replace(seen.spec("mailer"), modes={})
    wanted = msgspec.structs.replace(
        seen, service=tuple(spec if it.name == "mailer" else it for it in seen.service)
    )
    edits = Edits(edits_between(seen, wanted), encode(MANIFEST))

    why = harness.submit(OPERATOR, FleetEdited(harness.command(), encode(edits)))[0].note
    harness.begin_epoch()

    assert "mailer no longer exists" in why
    assert harness.state_machine.manifest.spec("mailer") is not None


def test_an_invitee_who_accepted_in_time_keeps_the_invited_role() -> None:
    harness = ClusterHarness()
    is_apart(harness)
    harness.submit(ANA, InvitationAccepted(ANA, *harness.key_of(ANA, "ana herself")))
    harness.submit(DETECTION, InvitationExpired(ANA))
    ordered(harness, DIAGNOSIS, InvitationExpired(ANA))

    assert harness.state_machine.effective_policy.lets(ANA, OperatorRole.RESPOND)

    assert not harness.state_machine.effective_policy.lets(ANA, OperatorRole.GOVERN)
