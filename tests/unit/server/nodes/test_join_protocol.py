"""A machine's request to join as a node, and how the engine validates it."""

import zlib
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.observe.fleet.manifest import MAX_SERVICES, ServiceSpec
from engine.server.nodes import enrolment
from engine.server.nodes.join_protocol import (
    ExpectedNode,
    NodeInventory,
    NodeRequest,
    read_request,
    signed_request,
)
from tests.cluster_harness import VERIFIER
from tests.parser_limits import assert_held_at_its_limit

KEY = Ed25519Signer.from_seed(bytes(32))
CLUSTER = bytes(range(32))
NOW = 1_000_000


NOTHING = NodeInventory()


def request(found: NodeInventory = NOTHING, **but: object) -> NodeRequest:
    request = NodeRequest(CLUSTER, "db1", NOW, 0, KEY.public_key, b"", "U", found.packed())
    return replace(request, **but)


def test_a_request_is_what_its_key_has_signed_for_this_cluster_just_now() -> None:
    found = NodeInventory((ServiceSpec("stock", "http", "1"),))
    raw = signed_request(request(found), KEY)

    assert read_request(raw, KEY.public_key, CLUSTER, VERIFIER, NOW).what_runs() == found


@pytest.mark.parametrize(
    ("but", "key", "why"),
    [
        ({}, b"", "no machine is awaited as db1"),
        ({}, bytes(32), "no machine is awaited as db1"),
        ({"cluster": bytes(32)}, KEY.public_key, "another cluster"),
        ({"at_ms": NOW - 90_000}, KEY.public_key, "clock and .* differ by 90 s"),
        ({"name": "../db1"}, KEY.public_key, "not a valid node name"),
    ],
)
def test_anything_else_is_refused_with_its_reason(
    but: dict[str, object], key: bytes, why: str
) -> None:
    with pytest.raises(Malformed, match=why):
        read_request(signed_request(request(**but), KEY), key, CLUSTER, VERIFIER, NOW)


def test_an_oversized_request_is_rejected_unread() -> None:
    bomb = replace(request(), found=zlib.compress(bytes(64 << 20), 9))

    with pytest.raises(Malformed, match="larger than 262144 bytes"):
        bomb.what_runs()


def test_the_service_list_of_a_machine_is_read_in_linear_time() -> None:
    def fleet(share: float) -> NodeRequest:
        names = (f"service-{n}" for n in range(int(MAX_SERVICES * share)))
        return request(NodeInventory(tuple(ServiceSpec(name, "http", "1") for name in names)))

    assert_held_at_its_limit(NodeRequest.what_runs, fleet)


def test_a_machine_is_awaited_by_one_key_for_an_hour(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path).make()

    enrolment.expect_node(paths, "db1", ExpectedNode(KEY.public_key, NOW))

    assert enrolment.awaited_key(paths, "db1", NOW - 1) == KEY.public_key
    assert enrolment.awaited_key(paths, "db1", NOW) == b""
    assert enrolment.awaited_key(paths, "db2", NOW - 1) == b""
    assert enrolment.awaited_key(paths, "../engine/awaited/db1", NOW - 1) == b""
    enrolment.forget_expected_node(paths, "db1")
    assert enrolment.awaited_key(paths, "db1", NOW - 1) == b""
