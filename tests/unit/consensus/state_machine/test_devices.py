"""Operators' devices and API clients: what their keys may sign, and how they are revoked."""

from msgspec.structs import replace

from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.cluster.epoch_changes import MAX_CHANGES, MAX_CLIENTS, MAX_DEVICES
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.authority import may_sign
from engine.core.types import (
    AttemptApproved,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    ChangeDeclared,
    ChangeKind,
    ClientAuthorized,
    ClientScope,
    DeviceEnrolled,
    IncidentAcknowledged,
    IncidentDeclared,
    KeyRevoked,
    NoteAdded,
    OperatorRole,
    PlanRequested,
    RoleGranted,
)
from tests.cluster_harness import (
    CHECKOUT,
    OPERATOR,
    OTHER_OPERATOR,
    PAYMENTS,
    ClusterHarness,
    restart,
)

PHONE, ANA, BOT = map(AuthorId, ("phone", "ana", "bot"))


def enrolled(harness: ClusterHarness, name: str = PHONE) -> DeviceEnrolled:
    return DeviceEnrolled(harness.command(), AuthorId(name), *harness.key_of(AuthorId(name)))


def authorized(harness: ClusterHarness, name: str, *scopes: ClientScope) -> ClientAuthorized:
    held = harness.key_of(AuthorId(name))
    return ClientAuthorized(harness.command(), AuthorId(name), *held, scopes)


def with_phone(role: OperatorRole = OperatorRole.RESPOND) -> ClusterHarness:
    harness = ClusterHarness()
    harness.submit(OPERATOR, harness.appointed(ANA, role))
    harness.begin_epoch()
    harness.submit(ANA, enrolled(harness))
    harness.begin_epoch()
    return harness


def test_a_device_approves_acknowledges_and_freezes_as_its_operator() -> None:
    harness = with_phone()
    harness.submit(OPERATOR, IncidentDeclared(harness.command(), "checkout", 2, "Slow"))
    harness.decide(restart())
    approval = AttemptApproved(harness.command(), CHECKOUT, 1, plan_digest(restart()), True)

    events = harness.submit(PHONE, approval, IncidentAcknowledged(harness.command(), CHECKOUT, 9))
    harness.submit(PHONE, AutomationFrozen(harness.command()))

    assert {it.author for it in events} == {ANA}
    assert harness.status() is IncidentStatus.DECIDED
    assert harness.state_machine.frozen


def test_a_device_may_sign_nothing_else() -> None:
    harness = with_phone(OperatorRole.GOVERN)
    harness.open()

    for operation in (
        AutomationUnfrozen(harness.command()),
        enrolled(harness, "tablet"),
        KeyRevoked(harness.command(), OPERATOR),
        NoteAdded(harness.command(), CHECKOUT, "hello"),
        PlanRequested(harness.command(), CHECKOUT, restart()),
    ):
        assert "not authorized" in harness.ignored(PHONE, operation)


def test_a_device_has_no_more_than_its_operators_role() -> None:
    harness = with_phone(OperatorRole.ANSWER)

    assert "role" in harness.ignored(PHONE, AutomationFrozen(harness.command()))


def test_revoking_an_operator_revokes_the_operators_devices() -> None:
    harness = with_phone()
    harness.submit(ANA, enrolled(harness, "tablet"))
    harness.submit(OPERATOR, KeyRevoked(harness.command(), ANA))
    assert "not authorized" in harness.ignored(ANA, enrolled(harness, "watch"))

    keys = harness.begin_epoch().author_keys()

    assert not {PHONE, "tablet"} & keys.keys()


def test_replacing_an_operators_key_revokes_the_devices_that_the_old_key_enrolled() -> None:
    harness = with_phone()
    held = harness.key_of(ANA, held_by="new key")
    harness.submit(OPERATOR, RoleGranted(harness.command(), ANA, *held, OperatorRole.RESPOND))
    assert "being replaced" in harness.ignored(ANA, enrolled(harness, "tablet"))

    keys = harness.begin_epoch().author_keys()

    assert keys[ANA] == held[0]
    assert not {PHONE, "tablet"} & keys.keys()


def test_an_observer_revokes_only_their_own_device() -> None:
    harness = with_phone(OperatorRole.ANSWER)
    harness.submit(OPERATOR, enrolled(harness, "laptop"))

    assert "role" in harness.ignored(ANA, KeyRevoked(harness.command(), AuthorId("laptop")))
    harness.submit(ANA, KeyRevoked(harness.command(), PHONE))

    assert amendments_of(harness.begin_epoch()).device_owners == {"laptop": OPERATOR}


def test_names_of_devices_and_operators_cannot_collide() -> None:
    harness = with_phone()

    assert "in use" in harness.ignored(ANA, enrolled(harness, OPERATOR))
    assert "in use" in harness.ignored(OPERATOR, harness.appointed(PHONE))
    assert "in use" in harness.ignored(OPERATOR, authorized(harness, PHONE, ClientScope.PROPOSE))
    assert "prove" in harness.ignored(ANA, replace(enrolled(harness, "tablet"), claim=bytes(64)))


def test_devices_are_limited_and_cannot_crowd_out_a_revocation() -> None:
    harness = ClusterHarness()
    names = [AuthorId(f"device-{it}") for it in range(MAX_DEVICES)]
    harness.submit(OPERATOR, *(enrolled(harness, it) for it in names))
    assert "limit" in harness.ignored(OPERATOR, enrolled(harness))
    harness.submit(OPERATOR, *(KeyRevoked(harness.command(), it) for it in names))
    assert "wait for the next epoch" in harness.ignored(OPERATOR, enrolled(harness))
    assert len(harness.state_machine.changes.orders) >= MAX_CHANGES

    events = harness.submit(OTHER_OPERATOR, KeyRevoked(harness.command(), OPERATOR))

    assert events[0].kind == "dismissed"


def test_an_api_client_signs_only_within_its_scopes() -> None:
    harness = ClusterHarness()
    assert "scope" in harness.ignored(OPERATOR, authorized(harness, BOT))
    harness.submit(OPERATOR, authorized(harness, BOT, ClientScope.DECLARE_CHANGES))
    genesis, command = harness.begin_epoch(), harness.command()

    change = ChangeDeclared(command, PAYMENTS, ChangeKind.RELEASE, "v2", 7)
    assert harness.submit(BOT, change)[0].kind == "change-declared"
    assert not may_sign(PlanRequested(command, CHECKOUT, restart()), BOT, genesis)
    assert not may_sign(
        AttemptApproved(command, CHECKOUT, 1, plan_digest(restart()), True), BOT, genesis
    )


def test_the_number_of_api_clients_is_limited() -> None:
    harness = ClusterHarness()
    for number in range(MAX_CLIENTS):
        harness.submit(OPERATOR, authorized(harness, f"bot-{number}", ClientScope.PROPOSE))
    harness.begin_epoch()

    assert "limit" in harness.ignored(OPERATOR, authorized(harness, BOT, ClientScope.PROPOSE))


def test_replicas_of_an_older_revision_do_not_end_the_epoch_for_a_device() -> None:
    harness = ClusterHarness()
    harness.genesis = replace(harness.genesis, catalogue=RELEASED[6].digest)
    harness.state_machine = harness.new_state_machine()

    assert "format 4.2" in harness.state_machine.changes.order(1, OPERATOR, 0, enrolled(harness))
    assert harness.state_machine.changes.boundary is None
