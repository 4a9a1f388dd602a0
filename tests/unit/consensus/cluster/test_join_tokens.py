"""Revoking an operator also revokes what they issued. A join token can only add new nodes."""

import msgspec
import pytest
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.effective_policy import Amendments
from engine.consensus.cluster.epoch_changes import MAX_CHANGES, MAX_JOINS, EpochChanges
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.fleet_manifest import CallSpec, ServiceSpec
from engine.consensus.cluster.join_tokens import NAME_IN_USE, SERVICE_NAME_IN_USE, NodeServices
from engine.consensus.epochs import SavedEpochState
from engine.core.codec import decode, encode
from engine.core.types import (
    AuthorId,
    EnrolledRole,
    InvitationAccepted,
    InvitationExpired,
    JoinTokenCreated,
    KeyRevoked,
    MemberEnrolled,
    NodeJoined,
    OperatorInvited,
    OperatorRole,
    Policy,
)
from tests.court import AGENTS, MANIFEST, OPERATOR, VERIFIER, Court

ANA, BEN, TOKEN = AuthorId("ana"), AuthorId("ben"), AuthorId("ansible")


def in_force(court: Court) -> Amendments:
    return amendments_of(court.council.genesis)


def invited(court: Court, name: AuthorId) -> OperatorInvited:
    return OperatorInvited(court.command(), name, *court.key_of(name), OperatorRole.GOVERN, 9)


def token(court: Court) -> JoinTokenCreated:
    held = court.key_of(TOKEN)
    return JoinTokenCreated(court.command(), TOKEN, *held, Policy.ASK, 9, encode(MANIFEST))


def service(name: str, **fields: object) -> ServiceSpec:
    return ServiceSpec(name, "http", "1", **fields)


def joined(
    court: Court, name: str, *services: ServiceSpec, calls: tuple[CallSpec, ...] = ()
) -> NodeJoined:
    held = court.key_of(AuthorId(name), f"new {name}")
    return NodeJoined(TOKEN, name, *held, encode(NodeServices(services, calls)))


@pytest.fixture
def court() -> Court:
    """Return a cluster in which Ana, an admin, has invited Ben and created a join token."""
    court = Court()
    court.say(OPERATOR, court.appointed(ANA, OperatorRole.GOVERN))
    court.say(
        OPERATOR,
        MemberEnrolled(court.command(), "db1", EnrolledRole.HANDS, *court.key_of("db1"), "rack"),
    )
    court.begin_epoch()
    court.say(ANA, invited(court, BEN), token(court))
    court.begin_epoch()
    return court


def test_revoking_an_operator_voids_their_invitations_and_tokens_at_once(court: Court) -> None:
    court.say(OPERATOR, invited(court, AuthorId("cem")))

    court.say(OPERATOR, KeyRevoked(court.command(), ANA))

    assert "withdrawn" in court.ignored(BEN, InvitationAccepted(BEN, *court.key_of(BEN, "own")))
    assert "revoked" in court.ignored(TOKEN, joined(court, "web1"))
    court.begin_epoch()
    assert list(in_force(court).expiring) == ["cem"]
    assert not {BEN, TOKEN} & {*court.council.genesis.author_keys(), *in_force(court).issuers}


def test_a_revoked_operator_issues_no_key_before_the_epoch_ends(court: Court) -> None:
    court.say(OPERATOR, KeyRevoked(court.command(), ANA))

    for order in (
        invited(court, AuthorId("cem")),
        court.appointed(AuthorId("cem"), OperatorRole.GOVERN),
        KeyRevoked(court.command(), OPERATOR),
    ):
        assert "not authorized" in court.ignored(ANA, order)


def test_an_operator_who_accepted_stays_and_keeps_the_issuer(court: Court) -> None:
    court.say(BEN, InvitationAccepted(BEN, *court.key_of(BEN, "own")))
    court.say(OPERATOR, KeyRevoked(court.command(), ANA))
    court.begin_epoch()

    assert BEN in court.council.genesis.operators
    assert in_force(court).issuers[BEN] == ANA


def test_the_issuer_survives_a_restart_within_the_epoch(court: Court) -> None:
    court.say(ANA, invited(court, AuthorId("cem")))
    kept = decode(
        encode(SavedEpochState(pending=tuple(court.council.changes.ordered))), SavedEpochState
    )

    changes = EpochChanges(court.council.genesis, VERIFIER, 64)
    changes.resume(kept.pending, 1, ())

    assert changes.due.issuers["cem"] == ANA


def test_format_3_records_no_issuer() -> None:
    court = Court()
    third = next(it for it in RELEASED if it.fold == 3)
    court.genesis = replace(court.genesis, catalogue=third.digest)
    court.council = court.new_council()
    order = invited(court, BEN)

    court.say(OPERATOR, order)

    assert court.council.changes.ordered == [order]
    assert "newer format" in court.ignored(OPERATOR, token(court))
    assert list(msgspec.to_builtins(court.begin_epoch().amendments)) == ["invitations"]


def test_several_nodes_join_in_one_epoch_in_the_mode_of_the_token(court: Court) -> None:
    greedy = service("mailer", may={"*": Policy.AUTO}, place="rack", aliases=("Payments", "smtp"))
    court.say(TOKEN, joined(court, "web1", greedy))
    court.say(TOKEN, joined(court, "web2", service("search")))
    court.begin_epoch()

    fleet = court.council.manifest
    assert fleet.service == (
        *MANIFEST.service,
        service("mailer", may={"*": Policy.ASK}, place="web1", aliases=("smtp",)),
        service("search", may={"*": Policy.ASK}, place="web2"),
    )
    assert in_force(court).posts["web2"].post is EnrolledRole.HANDS
    assert in_force(court).issuers["web2"] == TOKEN


@pytest.mark.parametrize(
    "name", ["db1", "rack", "engine", "actuator", ANA, BEN, TOKEN, AGENTS[0], "../x", "a.b", ""]
)
def test_a_token_takes_no_name_that_is_in_use_or_unsafe(court: Court, name: str) -> None:
    assert court.ignored(TOKEN, joined(court, name)) == NAME_IN_USE


def test_a_token_does_not_replace_a_node_that_is_being_removed(court: Court) -> None:
    court.say(OPERATOR, KeyRevoked(court.command(), "db1"))

    assert court.ignored(TOKEN, joined(court, "db1")) == NAME_IN_USE


@pytest.mark.parametrize("name", ["payments", "pay_ments", "smtp", "mailer"])
def test_a_token_cannot_take_over_an_existing_service(court: Court, name: str) -> None:
    court.say(TOKEN, joined(court, "web1", service("mailer", aliases=("SMTP",))))

    assert SERVICE_NAME_IN_USE in court.ignored(TOKEN, joined(court, "web2", service(name)))


def test_a_token_adds_no_call_to_a_service_of_another_node(court: Court) -> None:
    order = joined(court, "web1", service("mailer"), calls=(CallSpec("payments", "mailer"),))

    assert "own services only" in court.ignored(TOKEN, order)
    assert court.ignored(TOKEN, replace(order, services=b"\xc1"))


def test_joining_nodes_cannot_delay_a_revocation(court: Court) -> None:
    court.say(TOKEN, *(joined(court, f"web{it}") for it in range(max(MAX_JOINS, MAX_CHANGES))))

    assert "next epoch" in court.ignored(TOKEN, joined(court, "last"))
    assert court.say(OPERATOR, KeyRevoked(court.command(), TOKEN))[0].kind == "dismissed"


def test_a_token_expires_when_enough_agents_report_it(court: Court) -> None:
    court.all_say(AGENTS[:2], InvitationExpired(TOKEN))

    assert "expired" in court.ignored(TOKEN, joined(court, "web1"))
    assert not court.begin_epoch().amendments.join_tokens
