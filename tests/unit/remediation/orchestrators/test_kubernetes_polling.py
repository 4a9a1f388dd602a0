"""How often a cluster is queried while pods fail, and that these queries block nothing else."""

import asyncio
import json
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from threading import Event
from typing import Any

import pytest
import structlog

from engine.core.lifecycle import OrchestratorPhase
from engine.integrations.kubernetes import read as kubernetes
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.read import WorkloadReader
from engine.observe.fleet.findings import OrchestratorFinding
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.tools import CompletedTool


async def test_related_objects_are_read_when_something_fails_and_then_once_a_minute(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    query_counts: Counter[str] = Counter()

    async def run(argv: Sequence[str], _timeout_s: float) -> CompletedTool:
        query_counts.update(argv[argv.index("get") + 1].split(","))
        return CompletedTool(0, '{"items": []}', "")

    monkeypatch.setattr(kubernetes.tools, "run", run)
    deployments, binding = WorkloadReader(), Kubernetes("test", "shop", "orders")

    async def poll(*, ail: bool) -> tuple[int, int, int]:
        query_counts.clear()
        await deployments._read_findings(binding, '{"items": []}', {}, ail=ail)
        return query_counts["events"], query_counts["configmaps"], query_counts["jobs.batch"]

    assert await poll(ail=False) == (0, 0, 0)
    assert await poll(ail=True) == (1, 1, 1)
    assert await poll(ail=True) == (1, 0, 0)
    assert await poll(ail=False) == (0, 0, 0)
    assert await poll(ail=True) == (1, 1, 0)
    monkeypatch.setattr(kubernetes, "CONTEXT_INTERVAL_S", 0.0)
    assert await poll(ail=True) == (1, 1, 1)
    assert await poll(ail=False) == (1, 1, 0)


HOOK = {
    "kind": "MutatingWebhookConfiguration",
    "metadata": {"name": "labels"},
    "webhooks": [{"name": "labels.test", "rules": [{"resources": ["pods"]}]}],
}
NO_PODS: dict[str, Any] = {
    "kind": "Deployment",
    "metadata": {"name": "orders", "uid": "a", "creationTimestamp": "2026-12-20T07:00:00Z"},
    "spec": {"replicas": 1, "selector": {}, "template": {}},
}
REFUSED = {
    "type": "ReplicaFailure",
    "status": "True",
    "reason": "FailedCreate",
    "message": 'failed calling webhook "labels.test": connection refused',
}


async def test_a_forbidden_kind_is_logged_once_and_the_rest_of_the_response_is_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tool = tmp_path / "kubectl"
    (tmp_path / "own").write_text(
        json.dumps({"items": [NO_PODS | {"status": {"conditions": [REFUSED]}}]})
    )
    (tmp_path / "hooks").write_text(json.dumps({"items": [HOOK]}))
    refusal = 'Error from server (Forbidden): jobs.batch is forbidden: User "a" cannot list resource "jobs" in API group "batch"'
    tool.write_text(
        f'#!/bin/sh\necho "$*" >>{tmp_path}/asked\ncase "$*" in\n'
        f"*pods*) cat {tmp_path}/own;;\n"
        f"*webhook*) cat {tmp_path}/hooks; echo '{refusal}' >&2; exit 1;;\n"
        "*) echo '{\"items\": []}';;\nesac\n"
    )
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/bin:/usr/bin")
    monkeypatch.setattr(kubernetes, "CONTEXT_INTERVAL_S", 0.0)
    deployments, binding = WorkloadReader(), Kubernetes("test", "shop", "orders")

    with structlog.testing.capture_logs() as logs:
        states = [(await deployments.poll({"orders": binding}))["orders"] for _ in range(2)]

    for state in states:
        assert isinstance(state, ObservedState)
        assert state.findings[0].thing == "MutatingWebhookConfiguration labels"
    assert [it["why"] for it in logs] == ["no permission to list jobs"]
    queries = (tmp_path / "asked").read_text()
    assert "secret" not in queries
    assert "deployments.apps" not in queries  # Every poll already fetches Deployments.


async def test_a_permanently_failing_workload_is_not_queried_more_often_than_a_healthy_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    queries: list[str] = []

    async def run(argv: Sequence[str], _timeout_s: float) -> CompletedTool:
        queries.append(argv[argv.index("get") + 1])
        items = [NO_PODS] if queries[-1].startswith("deployments,") else []
        return CompletedTool(0, json.dumps({"items": items}), "")

    monkeypatch.setattr(kubernetes.tools, "run", run)
    deployments, binding = WorkloadReader(), Kubernetes("test", "shop", "orders")

    async def poll() -> bool:
        queries.clear()
        await deployments.poll({"orders": binding})
        return "events" in queries

    assert [await poll() for _ in range(3)] == [True] * 3
    monkeypatch.setattr(kubernetes, "NEW_FAILURE_S", 0.0)
    assert [await poll() for _ in range(3)] == [False] * 3
    monkeypatch.setattr(kubernetes, "CONTEXT_INTERVAL_S", 0.0)
    assert await poll()


async def test_the_event_loop_keeps_running_while_a_namespace_is_diagnosed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    loop, went_on = asyncio.get_running_loop(), Event()

    def judge(*_: object) -> dict[str, tuple[OrchestratorFinding, ...]]:
        loop.call_soon_threadsafe(went_on.set)
        assert went_on.wait(10.0), "nobody obeys orders meanwhile"
        return {"orders": ()}

    monkeypatch.setattr(kubernetes, "diagnose_namespace", judge)
    binding = Kubernetes("test", "shop", "orders")

    findings_by_service = await WorkloadReader()._read_findings(
        binding, '{"items": []}', {}, ail=False
    )

    assert findings_by_service == {"orders": ()}


async def test_one_failed_query_does_not_clear_existing_findings(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    answers = ['{"items": []}', ""]

    async def run(_argv: Sequence[str], _timeout_s: float) -> CompletedTool:
        if not answers[0]:
            raise StateUnavailableError("kubectl did not respond within 15 s")
        return CompletedTool(0, answers[0], "")

    monkeypatch.setattr(kubernetes.tools, "run", run)
    deployments, binding = WorkloadReader(), Kubernetes("test", "shop", "orders")
    await deployments._read_findings(binding, '{"items": []}', {}, ail=True)
    answers.pop(0)
    await deployments._read_findings(binding, '{"items": []}', {}, ail=True)
    assert all(deployments._around.values())
    monkeypatch.setattr(kubernetes, "CONTEXT_INTERVAL_S", 0.0)
    await deployments._read_findings(binding, '{"items": []}', {}, ail=True)
    assert not any(deployments._around.values())


async def test_a_workload_that_no_controller_has_observed_is_reported_with_the_reason(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    made = {"name": "orders", "uid": "a", "generation": 1}
    made["creationTimestamp"] = "2020-12-20T07:00:00Z"

    async def run(argv: Sequence[str], _timeout_s: float) -> CompletedTool:
        query = argv[argv.index("get") + 1]
        items = [NO_PODS | {"metadata": made}] if query.startswith("deployments,") else []
        return CompletedTool(0, json.dumps({"items": items}), "")

    monkeypatch.setattr(kubernetes.tools, "run", run)
    binding = Kubernetes("test", "shop", "orders")

    state = (await WorkloadReader().poll({"orders": binding}))["orders"]

    assert isinstance(state, ObservedState)
    assert [it.thing for it in state.findings] == ["Controllers"]


async def test_starting_pods_are_reported_before_their_failure_is_investigated(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    queries: list[str] = []
    wanted = 0

    async def run(argv: Sequence[str], _timeout_s: float) -> CompletedTool:
        queries.append(argv[argv.index("get") + 1])
        spec = NO_PODS["spec"] | {"replicas": wanted}
        items = [NO_PODS | {"spec": spec}] if queries[-1].startswith("deployments,") else []
        return CompletedTool(0, json.dumps({"items": items}), "")

    monkeypatch.setattr(kubernetes.tools, "run", run)
    deployments, binding = WorkloadReader(), Kubernetes("test", "shop", "orders")

    async def poll() -> tuple[OrchestratorPhase, bool]:
        queries.clear()
        seen = (await deployments.poll({"orders": binding}))["orders"]
        assert isinstance(seen, ObservedState)
        return seen.phase, "events" in queries

    await poll()
    wanted = 1
    assert await poll() == (OrchestratorPhase.STARTING, False)
    assert await poll() == (OrchestratorPhase.STARTING, True)
