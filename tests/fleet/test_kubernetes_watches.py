"""Watches through the real ``kubectl proxy``, against a fake API server."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from engine.config import workload_changes
from engine.config.loader import EngineSettings, binding_digest, prepare, with_bindings
from engine.consensus.cluster.watched_workloads import WorkloadAmendments, with_workloads
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.types import AddedWorkload, Operation, ServiceName, WorkloadsChanged
from engine.integrations.kubernetes import object_store
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.namespace_settings import KubernetesConfig
from engine.integrations.kubernetes.read import WorkloadReader
from engine.integrations.kubernetes.watch import api, collection
from engine.integrations.kubernetes.watch.mapping import ClusterMapper
from engine.integrations.kubernetes.watch.namespace import (
    NamespaceCache,
    namespace_cache,
)
from engine.integrations.kubernetes.watch.pod_logs import pod_log_opener
from engine.observe.fleet.findings import OrchestratorFinding
from engine.observe.fleet.manifest import Manifest, ServiceSpec, Slo, read_manifest
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.topology.model import Service, SystemMap
from engine.remediation.resources.reader import ServiceStateReader
from engine.server.actuator.executors import open_executor
from engine.server.delivery.change_delivery import ChangeSender
from engine.server.discovery import workload_discovery
from tests.fleet.executor_harness import open_harness
from tests.fleet.kubernetes_double import Cluster, serving
from tests.until import until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.timeout(120),
    pytest.mark.programs("kubectl"),
]
ORDERS = Kubernetes("test", "shop", "orders")


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    cluster = Cluster()
    cluster.deploy("orders", "orders:1")
    monkeypatch.setattr(collection, "RECHECK_S", 0.5)
    monkeypatch.setattr(api, "API_LIST_TTL_S", 0.5)
    with serving(cluster) as address:
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "double", "cluster": {"server": address}}],
            "users": [{"name": "nobody", "user": {}}],
            "contexts": [{"name": "test", "context": {"cluster": "double", "user": "nobody"}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        monkeypatch.setenv("KUBECACHEDIR", str(tmp_path / "cache"))
        yield cluster


@pytest.fixture
async def cache(cluster: Cluster) -> AsyncIterator[NamespaceCache]:
    with namespace_cache(ORDERS) as cache:
        await cache.require(["deployments", "pods"])
        await until(lambda: requests(cluster, "deployments", watch=True), 60)
        yield cache


@pytest.fixture
async def reader(cluster: Cluster, tmp_path: Path) -> AsyncIterator[ServiceStateReader]:
    with open_harness(tmp_path, {"orders": ORDERS}) as harness:
        reading = asyncio.create_task(harness.reader.run())
        await until(lambda: harness.reader.status.services, 60)
        yield harness.reader
        reading.cancel()
        await asyncio.wait([reading])


def requests(cluster: Cluster, kind: str, *, watch: bool) -> list[str]:
    return [it for it in cluster.requests if f"/{kind}?" in it and ("watch=true" in it) == watch]


def names(cache: NamespaceCache, kind: str = "deployments") -> set[str]:
    return set(cache.collections[kind].store.objects)


async def test_a_watch_resumes_from_its_bookmark_and_lists_again_only_after_410(
    cluster: Cluster, cache: NamespaceCache
) -> None:
    cluster.deploy("coupons", "coupons:1")
    await until(lambda: "coupons" in names(cache), 60)

    def has_resumed_from_a_bookmark() -> bool:
        marks.append(cluster.bookmark("deployments"))
        if len(marks) % 10 == 0:
            cluster.end_watches()
        newest = requests(cluster, "deployments", watch=True)[-1]
        return any(f"resourceVersion={it}&" in newest for it in marks)

    marks: list[str] = []
    await until(has_resumed_from_a_bookmark, 60)
    assert len(requests(cluster, "deployments", watch=False)) == 1

    with cluster.changed:  # No watch sees this deletion.
        cluster.delete("deployments", "coupons")
        cluster.end_watches(compact=True)
    await until(lambda: names(cache) == {"orders"}, 60)
    assert len(requests(cluster, "deployments", watch=False)) == 2


async def test_a_broken_watch_means_no_status_until_the_server_is_back(
    cluster: Cluster, reader: ServiceStateReader
) -> None:
    cluster.refusal = (401, "Unauthorized", "Unauthorized")
    cluster.end_watches()
    await until(lambda: "the login has expired" in reader.status.unread.get("orders", ""), 60)
    assert not reader.status.services

    cluster.crash("orders", 137)
    cluster.refusal = None
    await until(lambda: [it.restarts for it in reader.status.services] == [1], 60)


async def test_an_account_without_watch_is_polled_and_a_forbidden_kind_is_reported(
    cluster: Cluster, reader: ServiceStateReader
) -> None:
    cluster.forbidden = {("watch", "replicasets"), ("watch", "services"), ("list", "services")}
    cluster.end_watches()
    await until(lambda: reader.status.partly.startswith("cannot see services in shop"), 60)

    cluster.deploy("orders", "orders:2")
    await until(lambda: reader.status.services[0].changes[-1].release.startswith("2@"), 60)
    cluster.forbidden = set()
    await until(lambda: not reader.status.partly, 60)


async def test_forbidden_ingresses_are_reported_once_and_by_the_map(
    cluster: Cluster, cache: NamespaceCache
) -> None:
    cluster.forbidden = {("list", "ingresses"), ("watch", "ingresses")}
    cluster.end_watches()
    await until(lambda: cache.collections["ingresses"].is_forbidden, 60)

    result = ClusterMapper().snapshot({"orders": ORDERS})(SystemMap(services=(Service("orders"),)))

    (gap,) = result.unavailable
    assert gap.error.startswith("no permission to list Ingresses in shop.")
    assert not cache.describe_gaps()
    assert result.system_map is not None
    assert result.system_map.is_partial
    assert [bool(it.pod) for it in result.system_map.services[0].instances] == [True, True]


async def test_the_state_before_an_action_is_listed_and_not_taken_from_the_watch(
    cluster: Cluster, reader: ServiceStateReader
) -> None:
    for pod in cluster.things["pods"].values():  # No watch reports this edit.
        pod["status"]["containerStatuses"][0]["restartCount"] = 7

    status = await reader.poll("orders")

    assert status is not None
    assert status.restarts == 7


async def test_too_many_objects_are_an_error_and_not_a_partial_list(
    cluster: Cluster, cache: NamespaceCache, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(object_store, "MAX_OBJECTS", 3)
    cluster.deploy("coupons", "coupons:1")

    await until(lambda: "too many pods" in cache.describe_gaps(), 60)
    assert not names(cache, "pods")


async def test_logs_use_the_shared_connection_which_rejects_secrets(
    cluster: Cluster, cache: NamespaceCache
) -> None:
    pod = min(cluster.things["pods"])
    cluster.logs[pod] = b"first\nlast"

    async with pod_log_opener(ORDERS, lambda: pod)(1_700_000_000) as log:
        chunks = [await log.read(1_024) for _ in range(3)]

    assert chunks == [b"first\n", b"last\n", b""]
    assert "container=app" in requests(cluster, "log", watch=False)[0]
    with pytest.raises(api.ApiError, match="Forbidden"):
        await cache.api.get("/api/v1/namespaces/shop/secrets", {})
    assert not any("secrets" in it for it in cluster.requests)


@pytest.mark.parametrize("namespace", ["proxy", "secrets"])
async def test_a_namespace_may_be_named_like_a_rejected_path(
    cluster: Cluster, cache: NamespaceCache, namespace: str
) -> None:
    with suppress(api.ApiError):  # The fake server has only one namespace.
        await cache.api.get(f"/api/v1/namespaces/{namespace}/pods", {})

    assert any(f"/namespaces/{namespace}/pods" in it for it in cluster.requests)


async def test_the_changes_of_a_discovered_workload_are_recorded(
    cluster: Cluster, tmp_path: Path
) -> None:
    cluster.deploy("coupons", "coupons:1")
    file, paths = tmp_path / "shop.toml", DataPaths(tmp_path / "data")
    file.write_text(
        '[[kubernetes]]\ncontext = "test"\nnamespaces = ["shop"]\n[[service]]\nname = "orders"\n'
        'resource = { type = "kubernetes", context = "test", namespace = "shop", deployment = "orders" }\n'
    )
    paths.actuator.mkdir(parents=True)
    prepare(file, paths)
    listed, sender = read_manifest(paths.manifest), ChangeSender()
    bound = binding_digest(Kubernetes("test", "shop", "coupons"))
    added = AddedWorkload(
        ServiceName("coupons"), "shop/Deployment/coupons", bound, listed.watch[0].bound
    )
    fleet = with_workloads(listed, WorkloadAmendments((added,)))

    async with open_executor(paths, SystemClock(), changes=sender, fleet=fleet):
        recorder = sender.recorder
        assert recorder is not None
        await until(lambda: recorder.report.states, 60)

        assert {it.service for it in recorder.report.states} == {"orders", "coupons"}


async def test_a_new_reader_still_knows_when_a_service_was_deleted(
    cluster: Cluster, cache: NamespaceCache
) -> None:
    async def findings() -> Sequence[OrchestratorFinding]:
        reader = WorkloadReader()
        reader.cache = cache
        state = (await reader.poll({"orders": ORDERS}))["orders"]
        assert isinstance(state, ObservedState)
        return state.findings

    cluster.put("services", "orders", spec={"selector": {"app": "orders"}})
    cluster.put("ingresses", "orders", spec={"defaultBackend": {"service": {"name": "orders"}}})
    await until(lambda: names(cache, "services") and names(cache, "ingresses"), 60)
    await findings()
    deleted_ms = SystemClock().unix_ms()
    cluster.delete("services", "orders")
    await until(lambda: not names(cache, "services"), 60)

    (finding,) = await findings()

    assert finding.since_ms >= deleted_ms


async def test_a_rollout_is_reported_after_its_kind_is_installed(
    cluster: Cluster, cache: NamespaceCache, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(workload_changes, "ADD_AFTER_S", 0.0)
    monkeypatch.setattr(workload_discovery, "COMPARE_INTERVAL_S", 0.1)
    settings = EngineSettings(
        resources={"orders": ORDERS}, kubernetes=(KubernetesConfig("test", ("shop",)),)
    )
    orders = ServiceSpec(ServiceName("orders"), "http", "1")
    fleet = with_bindings(Manifest("shop", Slo("users", 990, 1, 1), (orders,)), settings)
    reports: list[Operation] = []

    async def submit(operations: Sequence[Operation]) -> int:
        reports.extend(operations)
        return 1

    async with workload_discovery.WorkloadDiscovery().running(settings, fleet, submit):
        cluster.put("rollouts", "canary", spec={"template": cluster.template("orders")})
        cluster.has_argo = True
        await until(lambda: reports, 60)

    (report,) = reports
    assert isinstance(report, WorkloadsChanged)
    assert [it.workload for it in report.added] == ["shop/Rollout/canary"]
