"""A block reaches only the reported client and the web ports, and the kernel ends it."""

import asyncio
import ctypes
import json
import os
import socket
import subprocess
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.generic_actions import block_action
from engine.core.clock import SystemClock
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.saturation import SATURATION
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions import block_client
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.block_client import MAX_BLOCKS_PER_HOUR, BlockClientHandler
from engine.remediation.actions.firewall import Firewall, Iptables, Nftables
from tests.programs import installed, require

CLIENT, VISITOR = "203.0.113.77", "203.0.113.78"
BLOCK = ClientBlock(proxy="proxy", address=CLIENT, ports=(80, 443))
ACTION = block_action(BLOCK, "", 900)
_CLONE_NEWNET = 0x40000000


@pytest.fixture(params=["nft", "iptables"])
def firewall(request) -> Iterator[Firewall]:
    """Move this thread, and the tools that it starts, into an empty network namespace."""
    require(request.param, "ip")
    libc, tool = ctypes.CDLL(None), installed(request.param)
    with Path("/proc/thread-self/ns/net").open() as original:
        if os.geteuid() or libc.unshare(_CLONE_NEWNET):
            pytest.skip("needs root, for a network namespace")
        try:
            for command in ("link set lo up", "route add local 203.0.113.0/24 dev lo"):
                subprocess.run(["ip", *command.split()], check=True)
            with socket.create_server(("127.0.0.1", 443)), socket.create_server(("127.0.0.1", 22)):
                yield Nftables(tool) if request.param == "nft" else Iptables(tool, SystemClock())
        finally:
            assert libc.setns(original.fileno(), _CLONE_NEWNET) == 0


def connects(source: str, port: int) -> bool:
    try:
        socket.create_connection(("127.0.0.1", port), 0.5, (source, 0)).close()
    except TimeoutError:
        return False
    return True


def handler_for(firewall, limit: ActionLog, *, floods: bool = True, kernel=BLOCK, log=None):
    finding = CheckFinding(
        check=SATURATION.id,
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject("client", CLIENT),
        summary="",
        client_block=BLOCK,
    )
    report = CheckReport(at_ms=1, findings=(finding,) * floods)
    return BlockClientHandler(lambda: report, lambda _: kernel, lambda: firewall, limit, log)


def test_a_block_spares_ssh_and_other_clients_and_can_be_undone(firewall, tmp_path):
    limit, undo = ActionLog(tmp_path / "log", SystemClock()), replace(ACTION, is_undo=True)
    context = ActionContext("id", tmp_path, lambda: None, lambda _: None, ())
    handler = handler_for(firewall, limit)
    assert asyncio.run(handler.verify(ACTION))
    assert not asyncio.run(handler.apply(ACTION, context))
    assert not asyncio.run(handler.verify(ACTION))
    assert not connects(CLIENT, 443)
    assert connects(CLIENT, 22)
    assert connects(VISITOR, 443)

    later = handler_for(firewall, limit, floods=False)
    assert not asyncio.run(later.apply(undo, context))
    assert not asyncio.run(later.verify(undo))
    assert connects(CLIENT, 443)


def verify_during(monkeypatch, handler, traffic) -> str:
    """Return the result of ``verify``, with a call of ``traffic`` as the time that it watches."""

    async def watch(_seconds):
        traffic()

    with monkeypatch.context() as patch:
        patch.setattr(
            block_client, "asyncio", SimpleNamespace(sleep=watch, to_thread=asyncio.to_thread)
        )
        return asyncio.run(handler.verify(ACTION))


def test_a_block_behind_a_rule_that_accepts_the_client_fails(firewall, monkeypatch):
    def traffic():
        connects(CLIENT, 443)
        connects(CLIENT, 22)
        connects(VISITOR, 443)

    handler = handler_for(firewall, None)
    assert connects(CLIENT, 443)
    asyncio.run(firewall.block(BLOCK, 900))
    assert verify_during(monkeypatch, handler, traffic) == ""

    nft = "nft insert rule inet incident-commander input tcp dport 443 accept"
    accept = nft if isinstance(firewall, Nftables) else "iptables -I INPUT -p tcp -j ACCEPT"
    subprocess.run(accept.split(), check=True)

    assert "still connects" in verify_during(monkeypatch, handler, traffic)


@pytest.mark.parametrize(
    ("logged", "failure"),
    [
        ({"remote_addr": VISITOR}, ""),
        ({"remote_addr": CLIENT, "request_time": 30}, ""),
        ({"remote_addr": CLIENT}, "still arrive"),
        ({"remote_addr": "104.16.0.9", "http_x_forwarded_for": CLIENT}, "still arrive"),
        (None, "not checked"),
    ],
)
def test_a_block_succeeds_only_if_new_requests_leave_the_log(
    firewall, monkeypatch, logged, failure
):
    stream, seconds = AccessLogStream("proxy", "logs"), count(1_800_000_000)
    collector = TrafficCollector(TrafficConfig(), TrafficInputs([stream]))

    def read(fields):
        if fields is not None:
            line = {"status": 200, "method": "GET", "uri": "/", "request_time": 0.1} | fields
            stream.feed([json.dumps(line).encode()] * 20)
            proxy = ServiceTarget(name="proxy")
            collector.collect(CheckContext(now_ms=1_000 * next(seconds), services=(proxy,)))

    read({"remote_addr": CLIENT, "http_x_forwarded_for": "-"})
    asyncio.run(firewall.block(BLOCK, 900))
    handler = handler_for(firewall, None, log=collector.count_client)

    result = verify_during(monkeypatch, handler, lambda: read(logged))

    assert failure in result
    assert bool(result) is bool(failure)


def test_a_block_outlasts_a_backlog_in_a_log_without_durations(firewall, monkeypatch):
    """nginx logs the waiting requests of a blocked client until its timeout of 60 s has ended them."""
    stream, elapsed_s = AccessLogStream("proxy", "logs"), 0
    collector = TrafficCollector(TrafficConfig(), TrafficInputs([stream]))
    line = f'{CLIENT} - - [15/Jan/2027:08:00:00 +0000] "GET / HTTP/1.1" 504 9 "-" "flood"'

    def read():
        nonlocal elapsed_s
        stream.feed([line.encode()] * 20 * (elapsed_s <= 60))
        elapsed_s += int(block_client.WATCH_S)
        now_ms, proxy = 1_000 * (1_800_000_000 + elapsed_s), ServiceTarget(name="proxy")
        collector.collect(CheckContext(now_ms=now_ms, services=(proxy,)))

    read()
    asyncio.run(firewall.block(BLOCK, 900))
    handler = handler_for(firewall, None, log=collector.count_client)

    failure = verify_during(monkeypatch, handler, read)
    assert "still arrive" in failure
    while failure and elapsed_s < handler.settle_s:
        failure = verify_during(monkeypatch, handler, read)
    assert failure == ""


def test_the_kernel_ends_a_block(firewall):
    asyncio.run(firewall.block(replace(BLOCK, address="2001:db8::7"), 900))
    asyncio.run(firewall.block(BLOCK, 1))
    assert any(connects(CLIENT, 443) for _ in range(60))
    assert asyncio.run(firewall.blocked()) == {"2001:db8::7": {80, 443}}


async def test_a_block_needs_the_finding_the_kernel_and_room_in_the_limit(tmp_path):
    limit = ActionLog(tmp_path / "log", SystemClock())
    assert await handler_for(None, limit).dry_run(ACTION)
    for handler, action in (
        (handler_for(None, limit, floods=False), ACTION),
        (handler_for(None, limit, kernel="it has an SSH session"), ACTION),
        (handler_for(None, limit), block_action(replace(BLOCK, address=VISITOR), "", 900)),
    ):
        with pytest.raises(ActionRefusedError):
            await handler.dry_run(action)
    for _ in range(MAX_BLOCKS_PER_HOUR):
        limit.record("block client")
    with pytest.raises(ActionRefusedError, match="within an hour"):
        await handler_for(None, limit).dry_run(ACTION)
