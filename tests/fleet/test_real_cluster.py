"""The executor, its permissions and a swarm on a real cluster (``TEST_CLUSTER`` or your own).

On your own cluster (``make test-kubernetes``) only the executor is tested, in a temporary namespace.
"""

import asyncio
import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog

from engine.core.clock import SystemClock
from engine.core.types import OutcomeKind
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.logs import follow
from engine.integrations.kubernetes.permissions import role_for
from engine.observe.platforms.permission import ACCOUNT
from engine.observe.telemetry.log_commands import CommandLog
from tests.fleet import cluster as clusters
from tests.fleet.cluster import Cluster, container, readiness, running_cluster, workload
from tests.fleet.cluster_shop import ClusterShop, api
from tests.fleet.executor_harness import ExecutorHarness, open_harness
from tests.helm import has_helm, rendered
from tests.until import until

NAMESPACE = "incident-commander-test"
OWN = os.environ.get("IMAGES", "registry.k8s.io/pause:3.9 registry.k8s.io/pause:3.10").split()
FAILS = "echo 'ERROR no column tariff'; sleep 1; exit 3"
AWAY_S = 10
"""Three times the delay after which a dead service opens an incident."""
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.programs("kubectl", "nsenter"),
    pytest.mark.skipif(
        not clusters.DIRECTORY and "TEST_KUBERNETES" not in os.environ,
        reason="TEST_CLUSTER names no folder with a cluster; for your own: make test-kubernetes",
    ),
]
needs_helm = pytest.mark.skipif(not has_helm(), reason="Helm's renderer is missing here: make venv")
needs_cluster = pytest.mark.skipif(not clusters.DIRECTORY, reason="needs TEST_CLUSTER")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield one cluster for all tests, which find ``kubectl`` as users do."""
    directory = tmp_path_factory.mktemp("cluster")
    if not clusters.DIRECTORY:
        yield clusters.current(directory)
        return
    with running_cluster(directory) as running, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{directory}:{os.environ['PATH']}")
        patch.setenv("KUBECONFIG", str(running.config))
        yield running


@pytest.fixture(scope="module")
def namespace(cluster: Cluster) -> Iterator[str]:
    """Yield a namespace with a two-pod Deployment of the first image."""
    images = clusters.IMAGES if clusters.DIRECTORY else OWN
    cluster.kubectl("create", "namespace", NAMESPACE)
    try:
        orders = workload("Deployment", "orders", {"name": "app", "image": images[0]}, replicas=2)
        cluster.apply(NAMESPACE, orders)
        rolled_out(cluster, "deployment/orders")
        yield NAMESPACE
    finally:
        cluster.kubectl("delete", "namespace", NAMESPACE, "--wait=false")


def rolled_out(cluster: Cluster, name: str) -> None:
    cluster.kubectl(f"--namespace={NAMESPACE}", "rollout", "status", name, "--timeout=300s")


@pytest.fixture
def harness(cluster: Cluster, namespace: str, tmp_path: Path) -> Iterator[ExecutorHarness]:
    context = cluster.kubectl("config", "current-context")
    with open_harness(tmp_path, {"orders": Kubernetes(context, namespace, "orders")}) as harness:
        yield harness


async def test_the_executor_restarts_rolls_back_and_undoes(
    harness: ExecutorHarness, cluster: Cluster
) -> None:
    first = await harness.run("orders")
    restarted = await harness.restart("orders")
    stale = await harness.restart("orders", first)
    assert restarted.outcome is OutcomeKind.DONE
    assert (stale.outcome, stale.reason) == (
        OutcomeKind.NOT_DONE,
        "the process instance has changed since the plan was made",
    )

    images = clusters.IMAGES if clusters.DIRECTORY else OWN
    image_path = "/spec/template/spec/containers/0/image"
    patch = json.dumps([{"op": "replace", "path": image_path, "value": images[1]}])
    patched = ("patch", "deployment", "orders", "--type=json", f"--patch={patch}")
    cluster.kubectl(f"--namespace={NAMESPACE}", *patched)
    rolled_out(cluster, "deployment/orders")
    bad = (await harness.run("orders")).release
    assert bad != first.release

    back = await harness.roll_back("orders", first.release)
    assert (back.outcome, (await harness.run("orders")).release) == (
        OutcomeKind.DONE,
        first.release,
    )
    undone = await harness.undo("orders", bad)
    assert (undone.outcome, (await harness.run("orders")).release) == (OutcomeKind.DONE, bad)


@needs_helm
def test_the_cluster_accepts_the_objects_of_the_chart(cluster: Cluster, namespace: str) -> None:
    settings = f"""
        [[service]]
        name = "orders"
        resource = {{ type = "kubernetes", context = "", namespace = "{namespace}", deployment = "orders" }}
    """
    values = {
        "settings": settings,
        "image": {"repository": "local/app", "tag": "1"},
        "telemetry": {"tlsSecret": "door"},
    }
    made = {
        "apiVersion": "v1",
        "kind": "List",
        "items": [*rendered(values, namespace=namespace).values()],
    }

    output = cluster.kubectl("apply", "--dry-run=server", "--filename=-", given=made)

    assert output.count("created (server dry run)") == len(made["items"])


@needs_cluster
async def test_the_printed_permissions_suffice_for_each_kind_and_allow_nothing_else(
    cluster: Cluster, namespace: str, tmp_path: Path
) -> None:
    kinds = ("Deployment", "StatefulSet", "DaemonSet")
    names = {kind: f"any-{kind.lower()}" for kind in kinds}
    healthy_container = container(f"echo begins; {clusters.SERVES}", readinessProbe=readiness())

    def put(verb: str, first: dict[str, object]) -> None:
        """Write with a verb that adds no annotations, so that some objects have none."""
        made = [workload(kind, name, first) for kind, name in names.items()]
        listed = {"apiVersion": "v1", "kind": "List", "items": made}
        cluster.kubectl(verb, f"--namespace={namespace}", "--filename=-", given=listed)

    put("create", healthy_container)
    for kind, name in names.items():
        rolled_out(cluster, f"{kind.lower()}/{name}")
    context = cluster.user("least", namespace, ACCOUNT)
    bound = {
        names[kind]: Kubernetes(context, namespace, names[kind], kind=kind)  # type: ignore[arg-type]
        for kind in kinds
    }
    cluster.kubectl("apply", "--filename=-", given=role_for(list(bound.values())))

    with structlog.testing.capture_logs() as logs, open_harness(tmp_path, bound) as harness:
        good = {name: await harness.run(name) for name in bound}
        done = await asyncio.gather(*map(harness.restart, bound))
        assert [it.outcome for it in done] == [OutcomeKind.DONE] * len(bound), done

        put("replace", container(FAILS))
        releases = {name: it.release for name, it in good.items()}
        await _all_fail(harness, releases)
        findings = {name: (await harness.status(name)).findings for name in bound}
        assert all(findings.values()), findings
        assert await _log_contains(harness, bound[names["StatefulSet"]], b"ERROR no column tariff")

        back = await asyncio.gather(
            *(harness.roll_back_now(name, release) for name, release in releases.items())
        )
        assert [it.outcome for it in back] == [OutcomeKind.DONE] * len(bound), back
        assert {name: (await harness.run(name)).release for name in bound} == releases
    assert not [it for it in logs if it["event"] == "cluster_unread"]

    where = (f"--namespace={namespace}", f"--context={context}", "auth", "can-i")
    for verb, what in (("patch", "deployment/orders"), ("delete", "pods"), ("get", "secrets")):
        assert cluster.kubectl(*where, verb, what, may_fail=True).startswith("no"), (verb, what)


async def _all_fail(harness: ExecutorHarness, good: dict[str, str]) -> None:
    """Wait until each service's newest release has exited at least once."""
    left = set(good)
    for _ in range(240):
        for name in tuple(left):
            status = await harness.reader.poll(name)
            process_instance = status.process_instance if status is not None else None
            if (
                status is not None
                and process_instance is not None
                and process_instance.release != good[name]
                and status.restarts
            ):
                left.discard(name)
        if not left:
            return
        await asyncio.sleep(0.5)
    raise AssertionError(f"{left} do not fail")


async def _log_contains(harness: ExecutorHarness, binding: Kubernetes, words: bytes) -> bool:
    """Check whether the failing pod's log contains ``words``."""
    pod = harness.reader.speaks(binding.deployment)
    assert pod
    _, argv = follow(binding, lambda: pod)
    log, lines = CommandLog(lambda _: argv(1), SystemClock()), list[bytes]()
    running = asyncio.create_task(log.run())
    try:
        await until(lambda: lines.extend(log.poll()) or words in b"\n".join(lines), 60)
    finally:
        running.cancel()
        await asyncio.wait([running])
    return True


@needs_cluster
def test_manual_changes_open_no_incident_and_a_bad_release_is_rolled_back(
    cluster: Cluster, tmp_path: Path
) -> None:
    shop = ClusterShop(cluster, tmp_path)
    shop.open()
    try:
        shop.watch("--mode", "auto")
        after = len(shop.read_output())
        shop.kubectl("rollout", "restart", "deployment/api")
        shop.kubectl("delete", "pods", "--selector=app=front", "--wait=false")
        shop.kubectl("scale", "deployment/front", "--replicas=0")
        shop.stays_silent(AWAY_S, after)
        shop.clear_away_the_ended("api")
        shop.wait_for_rollout("deployment/api")
        shop.kubectl("scale", "deployment/front", "--replicas=2")
        shop.wait_for_rollout("deployment/front")
        shop.stays_silent(8, after)

        cluster.apply(shop.namespace, api("new"))
        shop.wait_for(("api: starting after a deployment",), 60, after)
        shop.clear_away_the_ended("api")
        shop.wait_for(("  detected  ", "api"), 90, after)
        shop.wait_for(("proposed", "roll api back"), 60, after)
        shop.wait_for_rollout("deployment/api")
    finally:
        shop.close()
