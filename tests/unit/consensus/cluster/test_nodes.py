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
from tests.court import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    Court,
    restart,
)
from tests.unit.consensus.state_machine.test_authority import ANA, AT_NORTH, NORTH, is_apart


def ordered(court: Court, author: AuthorId, *operations) -> str:
    """Submit the operations and start their epoch. Return why the last one was rejected, if it was."""
    why = ""
    for operation in operations:
        why = court.say(author, operation)[0].note
    if court.council.changes.boundary is not None:
        court.begin_epoch()
    return why


# --- one vote per node ----------------------------------------------------------------------------


def test_agents_on_one_machine_count_as_one_vote() -> None:
    court = Court()
    ordered(court, OPERATOR, *(MemberMoved(court.command(), it, "cellar") for it in AGENTS[:2]))

    court.say(AGENTS[0], IncidentOpened(CHECKOUT, (ANOMALY,)))
    court.say(AGENTS[1], IncidentCorroborated(CHECKOUT, (ANOMALY,)))
    assert court.status() is IncidentStatus.CLAIMED
    court.say(AGENTS[2], IncidentCorroborated(CHECKOUT, (ANOMALY,)))

    assert court.status() is IncidentStatus.OPEN


def test_a_step_times_out_on_votes_from_two_nodes() -> None:
    court = Court()
    ordered(court, OPERATOR, *(MemberMoved(court.command(), it, "cellar") for it in AGENTS[:2]))
    court.all_say(AGENTS[1:3], IncidentOpened(CHECKOUT, (ANOMALY,)))

    assert not [it for it in court.elapse(IncidentStep.DIAGNOSE, *AGENTS[:2]) if it.note]
    told = court.say(AGENTS[2], StepTimedOut(CHECKOUT, 1, IncidentStep.DIAGNOSE))

    assert [it.note for it in told if it.note] == ["diagnose"]


def test_an_agent_without_a_node_counts_as_its_own_vote() -> None:
    assert has_weak_quorum(AGENTS[:2], Court().genesis)
    assert not has_weak_quorum((DETECTION, DETECTION), Court().genesis)


# --- roles ----------------------------------------------------------------------------------------


def test_an_executor_acts_only_on_services_of_its_own_node() -> None:
    court = Court()
    is_apart(court)
    court.open()
    court.decide(restart())
    court.certify()
    name = court.certificate_name

    assert court.say(NORTH, StepExecuted(name, 0, OutcomeKind.DONE))[0].kind == "acted"
    assert court.status() is IncidentStatus.ACTED

    elsewhere = Court()
    is_apart(elsewhere)
    elsewhere.open()
    elsewhere.decide(restart("catalog"))
    elsewhere.certify()
    assert "not on this executor's node" in elsewhere.ignored(
        NORTH, StepExecuted(elsewhere.certificate_name, 0, OutcomeKind.DONE)
    )


def test_a_change_counts_when_the_nodes_executor_or_two_agents_report_it() -> None:
    court = Court()
    is_apart(court)
    here = ServiceChangeObserved(PAYMENTS, ServiceChangeKind.RESTARTED, ChangeInitiator.PERSON, 7)
    there = ServiceChangeObserved(
        MANIFEST.service[0].name,
        ServiceChangeKind.RELEASED,
        ChangeInitiator.DEPLOYMENT,
        8,
        "1",
        "2",
    )

    assert [it.kind for it in court.say(NORTH, here)] == ["altered", "alteration"]
    assert [it.kind for it in court.say(DETECTION, there)] == ["altered"]
    assert [it.kind for it in court.say(DIAGNOSIS, there)] == ["altered", "alteration"]
    assert court.council.lives == {PAYMENTS: [here], there.service: [there]}
    assert "already recorded" in court.ignored(PREDICTION, there)


def test_a_role_is_granted_once_and_can_be_revoked() -> None:
    court = Court()
    watcher = MemberEnrolled(
        court.command(), NORTH, EnrolledRole.WATCHER, *court.key_of(NORTH), "abroad"
    )
    ordered(court, OPERATOR, watcher)

    assert amendments_of(court.genesis).places == {NORTH: "abroad"}
    again = MemberEnrolled(
        court.command(), NORTH, EnrolledRole.HANDS, *court.key_of(NORTH, "other")
    )
    assert "this name is invalid or already in use" in court.say(OPERATOR, again)[0].note
    ordered(court, OPERATOR, KeyRevoked(court.command(), NORTH))

    assert NORTH not in court.genesis.author_keys()
    assert amendments_of(court.genesis).places == {}


# --- invitations ----------------------------------------------------------------------------------


def test_a_one_time_key_is_replaced_by_the_users_own_and_then_invalid() -> None:
    court = Court()
    is_apart(court)
    before = court.genesis.author_keys()[ANA]

    own, held = court.key_of(ANA, "ana herself")
    ordered(court, ANA, InvitationAccepted(ANA, own, held))

    assert court.genesis.operators[ANA] == own != before
    assert court.council.law.lets(ANA, OperatorRole.RESPOND)
    assert not court.council.law.lets(ANA, OperatorRole.GOVERN)
    assert ANA not in amendments_of(court.genesis).invitations


def test_a_one_time_key_can_do_nothing_else() -> None:
    court = Court()
    is_apart(court)

    assert "not authorized" in court.ignored(ANA, KeyRevoked(court.command(), OPERATOR))
    assert "not authorized" in court.ignored(
        ANA, InvitationAccepted(AuthorId("eve"), *court.key_of(AuthorId("eve")))
    )


def test_an_invitation_expires_when_two_agents_report_it() -> None:
    court = Court()
    is_apart(court)

    court.say(DETECTION, InvitationExpired(ANA))
    assert court.council.changes.boundary is None
    ordered(court, DIAGNOSIS, InvitationExpired(ANA))

    assert ANA not in court.genesis.author_keys()
    assert "there is no invitation" in court.say(PREDICTION, InvitationExpired(ANA))[0].note


def test_an_invitation_withdrawn_before_use_is_invalid() -> None:
    court = Court()
    is_apart(court)
    court.say(OPERATOR, KeyRevoked(court.command(), ANA))

    why = court.say(ANA, InvitationAccepted(ANA, *court.key_of(ANA, "ana herself")))[0].note

    assert "used, withdrawn or over" in why


# --- formats --------------------------------------------------------------------------------------


def test_an_older_format_rejects_newer_commands_and_fleets_that_its_agents_cannot_read() -> None:
    court = Court()
    court.council.changes.catalogue = RELEASED[2]
    invited = OperatorInvited(court.command(), ANA, *court.key_of(ANA), OperatorRole.ANSWER, 9)

    def why(operation) -> str:
        return court.council.changes.order(1, OPERATOR, 0, operation)

    assert (
        why(invited)
        == "the cluster uses format 2, which does not support this change. Run main.py admin upgrade first"
    )
    assert why(FleetReplaced(court.command(), encode(AT_NORTH))) == (
        "the cluster uses format 2, which does not support this change. Run main.py admin upgrade first"
    )


# --- commands and concurrent service discovery ----------------------------------------------------


def test_a_service_that_has_not_joined_yet_cannot_be_changed() -> None:
    court = Court()
    for agent in AGENTS[:2]:
        court.say(agent, ServiceDiscovered(ServiceName("mailer")))
    seen = court.council.changes.due.fleet_in(MANIFEST)
    spec = msgspec.structs.replace(seen.spec("mailer"), may={})
    wanted = msgspec.structs.replace(
        seen, service=tuple(spec if it.name == "mailer" else it for it in seen.service)
    )
    edits = Edits(edits_between(seen, wanted), encode(MANIFEST))

    why = court.say(OPERATOR, FleetEdited(court.command(), encode(edits)))[0].note
    court.begin_epoch()

    assert "mailer no longer exists" in why
    assert court.council.manifest.spec("mailer") is not None


def test_an_invitee_who_accepted_in_time_keeps_the_invited_role() -> None:
    court = Court()
    is_apart(court)
    court.say(ANA, InvitationAccepted(ANA, *court.key_of(ANA, "ana herself")))
    court.say(DETECTION, InvitationExpired(ANA))
    ordered(court, DIAGNOSIS, InvitationExpired(ANA))

    assert court.council.law.lets(ANA, OperatorRole.RESPOND)

    assert not court.council.law.lets(ANA, OperatorRole.GOVERN)
