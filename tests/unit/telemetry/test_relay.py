"""Senders use one address. Every agent receives that data unchanged and marked as relayed."""

import asyncio
from pathlib import Path

from engine.observe.telemetry.adapters.raw_request import RawIngestRequest, read
from engine.observe.telemetry.provenance import DIRECT_TTL_MS, DirectSenders
from engine.observe.telemetry.records import AlertRecord, LogRecord, TraceSpan
from engine.observe.telemetry.relay import (
    MAX_ALERTS,
    MAX_WAITING_BYTES,
    IngestRelay,
    RelayQueue,
    receive_relayed,
)
from engine.observe.telemetry.shedding import Budget
from tests.until import until

ALERT = RawIngestRequest("/alertmanager", True, "identity", b'{"version":"4","alerts":[]}')
TRACES = RawIngestRequest("/v1/traces", False, "gzip", b"packed")
SPAN = TraceSpan(1.0, "orders", "GET", "t", "1", "", 5.0, False)
LINE = LogRecord(1.0, "orders", "error", "disk is full")
PAGE = AlertRecord(1.0, "orders", "Slow", True, "1")


async def test_every_agent_gets_a_copy_and_one_that_starts_later_gets_what_waited(
    tmp_path: Path,
) -> None:
    received: dict[str, list[RawIngestRequest]] = {"a": [], "b": []}

    async def take_a(sent: RawIngestRequest) -> None:
        received["a"].append(sent)

    async def take_b(sent: RawIngestRequest) -> None:
        received["b"].append(sent)

    relay = IngestRelay([tmp_path / "a", tmp_path / "b"])
    running = asyncio.create_task(relay.run())
    async with receive_relayed(tmp_path / "a", take_a):
        relay.copy(TRACES)
        relay.copy(ALERT)
        await until(lambda: len(received["a"]) == 2)
        async with receive_relayed(tmp_path / "b", take_b):
            await until(lambda: len(received["b"]) == 2)
    running.cancel()
    await asyncio.wait([running])

    assert sorted(received["a"], key=str) == sorted([TRACES, ALERT], key=str)
    assert received["b"] == [ALERT, TRACES], "what waits goes out with alerts first"
    assert read(ALERT, None).records == ()


def test_what_waits_too_long_is_shed_by_rule_and_counted_and_alerts_stay() -> None:
    waiting, piece = RelayQueue(), bytes(MAX_WAITING_BYTES // 16)
    for _ in range(16):
        for path in ("/v1/traces", "/v1/metrics", "/v1/logs", "/alertmanager"):
            waiting.put(path, piece if path != "/alertmanager" else b"alert")

    kept = [waiting.take() for _ in range(len(waiting))]

    assert kept[:16] == [b"alert"] * 16
    shed = waiting.dropped
    assert shed["/v1/traces"] > shed["/v1/metrics"] > shed["/v1/logs"] > 0
    assert sum(shed.values()) + len(kept) == 64
    assert "/alertmanager" not in shed


def test_even_alerts_are_bounded() -> None:
    waiting = RelayQueue()
    for number in range(MAX_ALERTS + 1):
        waiting.put("/alertmanager", str(number).encode())

    assert len(waiting) == MAX_ALERTS
    assert waiting.take() == b"1"
    assert waiting.dropped == {"/alertmanager": 1}


def test_a_budget_refuses_traces_first_and_alerts_never() -> None:
    budget, taken = Budget(100, 1_000), {"/v1/traces": 0, "/v1/metrics": 0, "/v1/logs": 0}
    for tenth in range(1_000):
        for path in taken:
            if budget.allows(path, tenth / 10):
                budget.spend(50)
                taken[path] += 50

    assert taken["/v1/traces"] < taken["/v1/metrics"] < taken["/v1/logs"]
    assert sum(taken.values()) <= 1_000 + 100 * 100 + 50
    budget.spend(1_000_000)
    assert budget.allows("/alertmanager", 100.0)
    assert not budget.allows("/v1/logs", 100.0)
    assert budget.allows("/v1/traces", 130.0), "a debt is paid back in seconds"


def test_a_busy_machine_takes_less_and_recovers() -> None:
    budget = Budget(1_000, 5_000)

    def second(at_s: int, late_s: float) -> int:
        came = 0
        for quarter in range(4):
            budget.adapt(late_s)
            while came < 5_000 and budget.allows("/v1/logs", at_s + quarter / 4):
                budget.spend(50)
                came += 50
        return came

    taken = [second(at_s, 1.0) for at_s in range(1, 20)]
    assert taken[-1] <= 100
    calm = [second(at_s, 0.0) for at_s in range(20, 90)]
    assert calm[-1] == 1_000


def test_data_also_sent_directly_to_an_agent_is_not_counted_twice() -> None:
    direct = DirectSenders()
    direct.note([SPAN], 1_000)

    assert direct.without([SPAN, LINE, PAGE], 2_000) == (LINE, PAGE)
    assert direct.without([SPAN], 1_001 + DIRECT_TTL_MS) == (SPAN,)
