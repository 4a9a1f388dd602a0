"""Revoking an operator also revokes what they issued. A join token can only add new nodes."""

import msgspec
import pytest
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.effective_policy import Amendments
from engine.consensus.cluster.epoch_changes import MAX_CHANGES, MAX_JOINS, EpochChanges
from engine.consensus.cluster.epoch_config import amendments_of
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
from engine.observe.fleet.manifest import CallSpec, ServiceSpec
from tests.cluster_harness import AGENTS, MANIFEST, OPERATOR, VERIFIER, ClusterHarness

ANA, BEN, TOKEN = AuthorId("ana"), AuthorId("ben"), AuthorId("ansible")


def in_force(harness: ClusterHarness) -> Amendments:
    return amendments_of(harness.state_machine.genesis)


def invited(harness: ClusterHarness, name: AuthorId) -> OperatorInvited:
    return OperatorInvited(harness.command(), name, *harness.key_of(name), OperatorRole.GOVERN, 9)


def token(harness: ClusterHarness) -> JoinTokenCreated:
    held = harness.key_of(TOKEN)
    return JoinTokenCreated(harness.command(), TOKEN, *held, Policy.ASK, 9, encode(MANIFEST))


def service(name: str, **fields: object) -> ServiceSpec:
    return ServiceSpec(name, "http", "1", **fields)


def joined(
    harness: ClusterHarness, name: str, *services: ServiceSpec, calls: tuple[CallSpec, ...] = ()
) -> NodeJoined:
    held = harness.key_of(AuthorId(name), f"new {name}")
    return NodeJoined(TOKEN, name, *held, encode(NodeServices(services, calls)))


@pytest.fixture
def harness() -> ClusterHarness:
    """Return a cluster in which Ana, an admin, has invited Ben and created a join token."""
    harness = ClusterHarness()
    harness.submit(OPERATOR, harness.appointed(ANA, OperatorRole.GOVERN))
    harness.submit(
        OPERATOR,
        MemberEnrolled(
            harness.command(), "db1", EnrolledRole.EXECUTOR, *harness.key_of("db1"), "rack"
        ),
    )
    harness.begin_epoch()
    harness.submit(ANA, invited(harness, BEN), token(harness))
    harness.begin_epoch()
    return harness


def test_revoking_an_operator_voids_their_invitations_and_tokens_at_once(
    harness: ClusterHarness,
) -> None:
    harness.submit(OPERATOR, invited(harness, AuthorId("cem")))

    harness.submit(OPERATOR, KeyRevoked(harness.command(), ANA))

    assert "withdrawn" in harness.ignored(BEN, InvitationAccepted(BEN, *harness.key_of(BEN, "own")))
    assert "revoked" in harness.ignored(TOKEN, joined(harness, "web1"))
    harness.begin_epoch()
    assert list(in_force(harness).expiring) == ["cem"]
    assert not {BEN, TOKEN} & {
        *harness.state_machine.genesis.author_keys(),
        *in_force(harness).issuers,
    }


def test_a_revoked_operator_issues_no_key_before_the_epoch_ends(harness: ClusterHarness) -> None:
    harness.submit(OPERATOR, KeyRevoked(harness.command(), ANA))

    for order in (
        invited(harness, AuthorId("cem")),
        harness.appointed(AuthorId("cem"), OperatorRole.GOVERN),
        KeyRevoked(harness.command(), OPERATOR),
    ):
        assert "not authorized" in harness.ignored(ANA, order)


def test_an_operator_who_accepted_stays_and_keeps_the_issuer(harness: ClusterHarness) -> None:
    harness.submit(BEN, InvitationAccepted(BEN, *harness.key_of(BEN, "own")))
    harness.submit(OPERATOR, KeyRevoked(harness.command(), ANA))
    harness.begin_epoch()

    assert BEN in harness.state_machine.genesis.operators
    assert in_force(harness).issuers[BEN] == ANA


def test_the_issuer_survives_a_restart_within_the_epoch(harness: ClusterHarness) -> None:
    harness.submit(ANA, invited(harness, AuthorId("cem")))
    kept = decode(
        encode(SavedEpochState(pending=tuple(harness.state_machine.changes.ordered))),
        SavedEpochState,
    )

    changes = EpochChanges(harness.state_machine.genesis, VERIFIER, 64)
    changes.resume(kept.pending, 1, ())

    assert changes.due.issuers["cem"] == ANA


def test_format_3_records_no_issuer() -> None:
    harness = ClusterHarness()
    third = next(it for it in RELEASED if it.format_version == 3)
    harness.genesis = replace(harness.genesis, catalogue=third.digest)
    harness.state_machine = harness.new_state_machine()
    order = invited(harness, BEN)

    harness.submit(OPERATOR, order)

    assert harness.state_machine.changes.ordered == [order]
    assert "newer format" in harness.ignored(OPERATOR, token(harness))
    assert list(msgspec.to_builtins(harness.begin_epoch().amendments)) == ["invitations"]


def test_several_nodes_join_in_one_epoch_in_the_mode_of_the_token(harness: ClusterHarness) -> None:
    greedy = service("mailer", modes={"*": Policy.AUTO}, node="rack", aliases=("Payments", "smtp"))
    harness.submit(TOKEN, joined(harness, "web1", greedy))
    harness.submit(TOKEN, joined(harness, "web2", service("search")))
    harness.begin_epoch()

    fleet = harness.state_machine.manifest
    assert fleet.service == (
        *MANIFEST.service,
        service("mailer", modes={"*": Policy.ASK}, node="web1", aliases=("smtp",)),
        service("search", modes={"*": Policy.ASK}, node="web2"),
    )
    assert in_force(harness).posts["web2"].post is EnrolledRole.EXECUTOR
    assert in_force(harness).issuers["web2"] == TOKEN


@pytest.mark.parametrize(
    "name", ["db1", "rack", "engine", "actuator", ANA, BEN, TOKEN, AGENTS[0], "../x", "a.b", ""]
)
def test_a_token_takes_no_name_that_is_in_use_or_unsafe(harness: ClusterHarness, name: str) -> None:
    assert harness.ignored(TOKEN, joined(harness, name)) == NAME_IN_USE


def test_a_token_does_not_replace_a_node_that_is_being_removed(harness: ClusterHarness) -> None:
    harness.submit(OPERATOR, KeyRevoked(harness.command(), "db1"))

    assert harness.ignored(TOKEN, joined(harness, "db1")) == NAME_IN_USE


@pytest.mark.parametrize("name", ["payments", "pay_ments", "smtp", "mailer"])
def test_a_token_cannot_take_over_an_existing_service(harness: ClusterHarness, name: str) -> None:
    harness.submit(TOKEN, joined(harness, "web1", service("mailer", aliases=("SMTP",))))

    assert SERVICE_NAME_IN_USE in harness.ignored(TOKEN, joined(harness, "web2", service(name)))


def test_a_token_adds_no_call_to_a_service_of_another_node(harness: ClusterHarness) -> None:
    order = joined(harness, "web1", service("mailer"), calls=(CallSpec("payments", "mailer"),))

    assert "own services only" in harness.ignored(TOKEN, order)
    assert harness.ignored(TOKEN, replace(order, services=b"\xc1"))


def test_joining_nodes_cannot_delay_a_revocation(harness: ClusterHarness) -> None:
    harness.submit(
        TOKEN, *(joined(harness, f"web{it}") for it in range(max(MAX_JOINS, MAX_CHANGES)))
    )

    assert "next epoch" in harness.ignored(TOKEN, joined(harness, "last"))
    assert harness.submit(OPERATOR, KeyRevoked(harness.command(), TOKEN))[0].kind == "dismissed"


def test_a_token_expires_when_enough_agents_report_it(harness: ClusterHarness) -> None:
    harness.submit_from_all(AGENTS[:2], InvitationExpired(TOKEN))

    assert "expired" in harness.ignored(TOKEN, joined(harness, "web1"))
    assert not harness.begin_epoch().amendments.join_tokens
