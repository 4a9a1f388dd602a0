"""The agent health check in an account, with missing tasks or a newly restarted engine."""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, cast

import pytest

from infra.deploy.cost import SERVICE
from infra.deploy.health.agents import check_agents
from infra.deploy.health.suite import DeployCheckContext, DeployCheckFailed
from infra.environments import AccountSettings, load_environment

DEV = load_environment("dev", {"dev": AccountSettings(account="111122223333", region="us-west-2")})


class Account:
    """A fake account with one service and one engine heartbeat for each poll."""

    poll_s = 0.001

    def __init__(self, running: int, ages_s: list[float]) -> None:
        self._running = running
        self._ages_s = ages_s
        self._page: dict[str, list[str]] = {}

    def client(self, _service: str) -> Account:
        """Return this object as the client of every service."""
        return self

    def get_paginator(self, operation: str) -> Account:
        """Return the paginator of an operation."""
        self._page = {"list_services": {"serviceArns": ["arn"]}}.get(
            operation, {"agentSummaries": []}
        )
        return self

    def paginate(self, **_: str) -> Iterator[dict[str, list[str]]]:
        """Yield a single page."""
        yield self._page

    def describe_services(self, **_: object) -> dict[str, Any]:
        """Return the only service."""
        service = {"serviceName": "engine", "desiredCount": 1, "runningCount": self._running}
        return {"services": [service]}

    def get_item(self, **_: object) -> dict[str, Any]:
        """Return the next heartbeat."""
        at_ms = int(1000 * (time.time() - self._ages_s.pop(0)))
        return {"Item": {"at_ms": {"N": str(at_ms)}}}


def sight(account: Account) -> DeployCheckContext:
    return DeployCheckContext(DEV, cast("Any", account), {}, "b1", frozenset({SERVICE}), Path())


def test_a_restarted_engine_gets_time_to_send_a_heartbeat() -> None:
    seen = check_agents(sight(Account(1, [7200.0, 7200.0, 1.0])))

    assert "all tasks are running, services: 1; last engine heartbeat 1 s ago" in seen.evidence


def test_a_missing_task_is_a_failure_and_not_a_pause() -> None:
    with pytest.raises(DeployCheckFailed, match="tasks are missing: engine 0/1"):
        check_agents(sight(Account(0, [])))
