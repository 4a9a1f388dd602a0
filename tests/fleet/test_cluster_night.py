"""Common pod failures in a real cluster: each cause is named, or its release is rolled back."""

import json
from collections.abc import Callable, Iterator

import msgspec
import pytest

from tests.fleet import cluster as clusters
from tests.fleet.cluster import Thing, container, readiness, running_cluster, workload
from tests.fleet.cluster_shop import ClusterShop

TIMEOUT_S = 90
"""Timeout for a busy machine. An idle one needs about a minute at most."""
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.slow,
    pytest.mark.night,
    pytest.mark.timeout(600),
    pytest.mark.programs("kubectl", "nsenter"),
    pytest.mark.skipif(
        not clusters.DIRECTORY, reason="TEST_CLUSTER names no folder with a cluster"
    ),
]
HEALTHY_CONTAINER = container(readinessProbe=readiness())


def deployed(name: str, first: Thing) -> Thing:
    """Return a one-pod service, so that a failing replacement pod affects users at once."""
    return workload("Deployment", name, first, strategy={"type": "Recreate"})


def gets(**fields: object) -> Callable[[ClusterShop, str], None]:
    """Return a fault that releases a container with different ``fields``."""
    return lambda shop, name: shop.cluster.apply(
        shop.namespace, deployed(name, {**HEALTHY_CONTAINER, **fields})
    )


def fill_quota(shop: ClusterShop, name: str) -> None:
    """Exhaust the pod quota and delete a pod."""
    shop.kubectl("create", "quota", "few", "--hard=pods=1")
    shop.kubectl("delete", "pods", f"--selector=app={name}", "--wait=false")


def mislead(shop: ClusterShop, name: str) -> None:
    """Give the Service a selector that matches no pods."""
    patch = json.dumps({"spec": {"selector": {"app": "nobody"}}})
    shop.kubectl("patch", "service", name, f"--patch={patch}")


def hang(shop: ClusterShop, name: str) -> None:
    stop = "kill -STOP $(busybox pidof httpd)"
    shop.kubectl("exec", f"deployment/{name}", "--", "sh", "-c", stop)


def restart(shop: ClusterShop, name: str) -> None:
    shop.kubectl("rollout", "restart", f"deployment/{name}")


class Fault(msgspec.Struct, frozen=True):
    """A fault and the object that must be named as its cause."""

    breaks: Callable[[ClusterShop, str], None]
    names: str
    fix: Callable[[ClusterShop, str], object] = gets()


def _key(kind: str, name: str) -> list[Thing]:
    return [{"name": "VALUE", "valueFrom": {f"{kind}KeyRef": {"name": name, "key": "none"}}}]


ASKS_NOBODY = {"httpGet": {"path": "/", "port": 9}, "periodSeconds": 1, "failureThreshold": 2}
FAULTS = {
    "image": Fault(gets(image="local/none:1"), "Deployment image"),
    "crash": Fault(gets(command=["sh", "-c", "sleep 1; exit 3"]), "Deployment crash"),
    "config": Fault(gets(env=_key("configMap", "settings")), "ConfigMap settings"),
    "secret": Fault(gets(env=_key("secret", "keys")), "Secret keys"),
    "liveness": Fault(gets(livenessProbe=ASKS_NOBODY), "Deployment liveness"),
    "readiness": Fault(gets(readinessProbe=ASKS_NOBODY), "Deployment readiness"),
    "memory": Fault(gets(resources={"requests": {"memory": "900Gi"}}), "Deployment memory"),
    "selector": Fault(
        mislead, "Service selector", lambda shop, _: shop.kubectl("delete", "service", "selector")
    ),
    "hang": Fault(hang, "Deployment hang", restart),
    "quota": Fault(
        fill_quota, "ResourceQuota few", lambda shop, _: shop.kubectl("delete", "quota", "few")
    ),
}


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterShop]:
    """Yield a shop with one service for each fault."""
    directory = tmp_path_factory.mktemp("night")
    with running_cluster(directory) as cluster:
        shop = ClusterShop(cluster, directory)
        shop.open(*(deployed(name, HEALTHY_CONTAINER) for name in FAULTS))
        shop.kubectl("expose", "deployment/selector", "--port=80", "--target-port=8080")
        shop.kubectl("create", "secret", "generic", "keys", "--from-literal=other=1")
        try:
            shop.watch("--mode", "auto")
            yield shop
        finally:
            shop.close()


@pytest.mark.parametrize("name", FAULTS)
def test_the_faulty_object_is_named(name: str, shop: ClusterShop) -> None:
    fault, after = FAULTS[name], len(shop.read_output())
    fault.breaks(shop, name)
    try:
        taken_back = ("proposed", f"roll {name} back")
        shop.wait_for((name, fault.names), TIMEOUT_S, after, either=taken_back)
    finally:
        fault.fix(shop, name)


def test_an_unresponsive_cluster_is_reported_and_no_service_is_blamed(
    shop: ClusterShop,
) -> None:
    shop.wait_until_calm(120)
    after = len(shop.read_output())
    with shop.cluster.without_api():
        shop.wait_for(("status of processes", "cannot read the cluster's state"), 60, after)
        shop.stays_silent(30, after)
    shop.stays_silent(15, after)
