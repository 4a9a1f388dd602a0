"""The engine builds no more UI states than its fastest client can receive."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from engine.core.clock import SystemClock
from engine.core.process.scheduler import Scheduler
from engine.server.engine import SHOW_EVERY_S, Engine


@pytest.mark.parametrize(
    ("client_hz", "has_new_entry", "states_per_s"),
    [(0, False, 1), (1, False, 1), (5, False, 5), (20, False, 10), (0, True, 10), (1, True, 10)],
)
async def test_states_follow_the_clients_rate_except_after_a_ledger_entry(
    monkeypatch, client_hz, has_new_entry, states_per_s
):
    pauses = []
    monkeypatch.setattr(asyncio, "sleep", AsyncMock(side_effect=pauses.append))
    monkeypatch.setattr(Scheduler, "wait", AsyncMock(side_effect=lambda *it: pauses.append(it[1])))
    engine = SimpleNamespace(_clock=SystemClock(), _busy_until_ns=has_new_entry << 63)
    await Engine._wait_for_tick(engine, asyncio.Event(), SHOW_EVERY_S, client_hz)
    assert pauses == [1 / states_per_s]
