"""Adds the costs of the configured LLM to the state that UI clients display."""

import sqlite3
from contextlib import suppress

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.io.sqlite_files import open_sqlite_readonly
from engine.core.paths import DataPaths
from engine.llm.budget import cost_store_path, day_and_month_start_ms
from engine.llm.prices import NANO
from engine.llm.settings import read_worker_config
from engine.stream.state import LlmCosts, ScreenState

REFRESH_MS = 10_000
MAX_ROW_BYTES = 1 << 20
"""A row holds a few short texts, so a larger one means that the database is corrupt."""


class LlmCostView:
    """Reader of the LLM's costs. It opens their database only while an LLM worker is running."""

    def __init__(self, paths: DataPaths) -> None:
        self._paths = paths
        self._costs: LlmCosts | None = None
        self._read_ms: int | None = None

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return ``state`` with the LLM's costs, which are at most ``REFRESH_MS`` old."""
        if self._read_ms is None or abs(state.at_ms - self._read_ms) >= REFRESH_MS:
            self._read_ms, self._costs = state.at_ms, None
            if self._paths.llm_worker_socket.exists():
                with suppress(Malformed):
                    self._costs = self._read(state.at_ms)
        if self._costs is None or state.swarm is None:
            return state
        return replace(state, swarm=replace(state.swarm, llm=self._costs))

    def _read(self, now_ms: int) -> LlmCosts:
        config = read_worker_config(self._paths)
        models = tuple(name for name in (config.model, config.fallback_model) if name)
        costs = LlmCosts(models, config.budget.day, config.budget.month)
        path = cost_store_path(self._paths)
        if not path.exists():
            return costs
        try:
            # Read-only, because ``LlmCostStore`` replaces a database that it cannot open.
            with open_sqlite_readonly(path, MAX_ROW_BYTES) as database:
                day, month, requests = database.execute(
                    "SELECT total(cost * (at_ms >= ?)), total(cost), count(DISTINCT asked) "
                    "FROM calls WHERE at_ms >= ?",
                    day_and_month_start_ms(now_ms),
                ).fetchone()
        except sqlite3.Error as error:
            return replace(costs, error=f"cannot read {path}: {error}")
        return replace(costs, day=day / NANO, month=month / NANO, month_requests=requests)
