"""What is preserved in a fleet when the engine's settings file changes or a node is removed."""

from msgspec.structs import replace

from engine.consensus.cluster.fleet_changes import merge_remote_services, remove_node_services
from engine.core.codec import encode
from engine.observe.fleet.manifest import (
    CallSpec,
    Manifest,
    Permit,
    ServiceSpec,
    Slo,
    validate_fleet,
)

HERE = ServiceSpec("front", "http", "1")
AWAY = ServiceSpec("stock", "http", "1", node="db1")
PERMIT = Permit("stock", "restart-service", 2, 60_000, 1)
SLO = Slo("buying", 990, 1_000, 5_000, "stock")
FLEET = Manifest(
    "shop",
    Slo("customers", 990, 1_000, 5_000, "stock"),
    (HERE, AWAY),
    (CallSpec("front", "stock"),),
    extra_slos=(SLO,),
    permit=(PERMIT,),
)


def test_a_moved_service_stays_on_its_node_whatever_the_engines_file_contains() -> None:
    file = replace(FLEET, service=(HERE, replace(AWAY, node="", bound="units")), permit=())

    assert merge_remote_services(file, FLEET) == FLEET


def test_remote_services_missing_from_the_engines_file_keep_their_calls_and_permissions() -> None:
    file = replace(FLEET, service=(HERE,), call=(), permit=())

    assert merge_remote_services(file, FLEET) == FLEET


def test_the_fleet_that_remains_after_removing_a_node_is_valid() -> None:
    left = remove_node_services(FLEET, "db1")

    assert validate_fleet(encode(left)) == left
    assert left.service == (HERE,)
    assert not left.permit
