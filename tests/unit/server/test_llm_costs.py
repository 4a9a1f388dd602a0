"""The LLM's costs in the state that UI clients display."""

from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.paths import DataPaths
from engine.llm.budget import LlmCall, LlmCostStore, cost_store_path
from engine.llm.prices import NANO
from engine.llm.settings import LlmBudget, LlmConfig, write_worker_config
from engine.server.views.llm_costs import LlmCostView
from engine.stream.state import LlmCosts
from tests import incident_states

DAY_MS = 86_400_000
NOW_MS = 1_700_000_000_000  # 14 November 2023
STATE = replace(incident_states.calm(), at_ms=NOW_MS)


@pytest.fixture
def paths(tmp_path: Path) -> DataPaths:
    paths = DataPaths(tmp_path).make()
    paths.settings.write_text("")
    write_worker_config(paths, LlmConfig(url="http://127.0.0.1:1/v1", model="small"))
    paths.llm_worker_socket.parent.mkdir(exist_ok=True)
    paths.llm_worker_socket.touch()
    return paths


def test_the_costs_of_the_day_and_the_month_are_summed(paths: DataPaths) -> None:
    with closing(LlmCostStore(cost_store_path(paths))) as store:
        for days, dollars in ((30, 4), (2, 2), (0, 1)):
            call = LlmCall(f"request {days}", "", "ask", "cheap", "small", dollars * NANO)
            store.reserve(call, LlmBudget(incident=5), NOW_MS - days * DAY_MS)

    costs = LlmCostView(paths).in_state(STATE).swarm.llm

    assert costs == LlmCosts(("small",), 5, 50, day=1, month=3, month_requests=2)


def test_there_are_no_costs_without_an_llm_worker(paths: DataPaths) -> None:
    paths.llm_worker_socket.unlink()

    assert LlmCostView(paths).in_state(STATE) is STATE


def test_an_unreadable_database_is_reported_and_left_alone(paths: DataPaths) -> None:
    cost_store_path(paths).write_bytes(b"no database" * 100)

    assert "cannot read" in LlmCostView(paths).in_state(STATE).swarm.llm.error
    assert cost_store_path(paths).read_bytes() == b"no database" * 100
