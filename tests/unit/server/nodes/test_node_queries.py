"""The engine's queries to a node: their relay, their size and the node's answers."""

import asyncio
import hashlib
import zlib
from pathlib import Path

import msgspec
import pytest

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import AuthorId, Digest
from engine.server.delivery.evidence_recorder import EvidenceRecorder
from engine.server.diagnostics.diagnostic_socket import MachineReader
from engine.server.nodes import query_protocol as protocol
from engine.server.nodes import query_relay
from engine.server.nodes.query_responder import QueryResponder
from engine.stream.queries import LogEntry, LogPage, LogQuery, QueryFailed
from tests.cluster_harness import ClusterHarness
from tests.unit.consensus.state_machine.test_authority import NORTH, is_apart

HEADER = (Digest(bytes(32)), AuthorId("db"), 0)
QUERY = LogQuery("shop")


def test_only_the_asked_node_gets_a_query_and_can_answer_it() -> None:
    async def run() -> bytes:
        relay = query_relay.QueryRelay(lambda _: True, lambda _: ("shop",))
        query_task = asyncio.create_task(relay.ask("db", QUERY))
        await asyncio.sleep(0)
        assert not (await relay.poll("other", protocol.QueryPoll(*HEADER))).queries
        (key,) = (await relay.poll("db", protocol.QueryPoll(*HEADER))).queries
        relay.take("other", protocol.QueryResult(*HEADER, key, b"forged"))
        relay.take("db", protocol.QueryResult(*HEADER, key, b"own"))
        return await query_task

    assert asyncio.run(run()) == b"own"


@pytest.mark.parametrize(("is_reachable", "why"), [(False, "unreachable"), (True, "older release")])
def test_a_silent_node_is_named_with_the_reason(
    is_reachable: bool, why: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(query_relay, "PICKUP_TIMEOUT_S", 0.0)
    relay = query_relay.QueryRelay(lambda _: is_reachable, lambda _: ())

    with pytest.raises(QueryFailed, match=f"node db .*{why}"):
        asyncio.run(relay.ask("db", QUERY))


def test_a_message_needs_the_key_of_its_node(tmp_path: Path) -> None:
    harness = ClusterHarness()
    is_apart(harness)
    poll = protocol.QueryPoll(harness.state_machine.genesis.cluster, NORTH, 0)
    raw = protocol.sign_message(poll, Ed25519Signer.load_or_create(tmp_path / "key"))

    with pytest.raises(Malformed, match="not signed by a node"):
        protocol.read_message(raw, harness.state_machine.genesis, Ed25519Verifier(), 0)


def test_a_large_page_keeps_its_newest_lines_and_counts_the_others() -> None:
    texts = (hashlib.shake_128(str(it).encode()).hexdigest(300) for it in range(300))
    lines = tuple(LogEntry(0, "info", it) for it in texts)
    packed = protocol.pack(LogPage(lines, 300))
    page = protocol.unpack(packed, LogPage)

    assert len(packed) <= protocol.MAX_PACKED_BYTES
    assert page.lines
    assert page.lines == lines[page.skipped :]


def test_an_answer_that_unpacks_to_too_much_is_rejected() -> None:
    data = msgspec.json.encode(LogPage(empty_reason="x" * protocol.MAX_UNPACKED_BYTES))

    with pytest.raises(QueryFailed, match="invalid"):
        protocol.unpack(zlib.compress(data), LogPage)


def answer(directory: Path, *, is_shared: bool) -> object:
    clock = SystemClock()
    reader = MachineReader(DataPaths(directory), EvidenceRecorder(directory, clock))
    responder = QueryResponder(reader, {"shop"}, clock, is_shared=is_shared)
    responder.add_line("shop", "error", "", "login failed: password=example-secret", "")
    return asyncio.run(responder.answer(msgspec.json.encode(QUERY)))


def test_a_node_redacts_its_log_lines(tmp_path: Path) -> None:
    text = repr(answer(tmp_path, is_shared=True))

    assert "login failed" in text
    assert "example-secret" not in text


def test_a_node_reports_that_it_has_opted_out(tmp_path: Path) -> None:
    with pytest.raises(QueryFailed, match="share_diagnostics = false"):
        answer(tmp_path, is_shared=False)
