"""An instance that monitors a Helm release, a plain workload and an Argo CD one on a real cluster."""

import asyncio
import json
import os
import subprocess
import time
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from engine.core.paths import DataPaths
from tests.fleet import cluster as clusters
from tests.fleet.cluster import IMAGES, container, readiness, running_cluster, workload
from tests.fleet.cluster_shop import ClusterShop
from tests.fleet.commands import by_hand, command
from tests.fleet.helm_chart import Team
from tests.fleet.test_operator import Console
from tests.programs import installed
from tests.until import until

FAILS = "echo 'ERROR no column tariff'; sleep 1; exit 3"
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.skipif(
        not clusters.DIRECTORY, reason="TEST_CLUSTER names no folder with a cluster"
    ),
    pytest.mark.programs("kubectl", "nsenter", "helm"),
]


def recreated(name: str, script: str = clusters.SERVES, image: str = IMAGES[0]) -> clusters.Thing:
    app = container(script, image, readinessProbe=readiness())
    made = workload("Deployment", name, app, strategy={"type": "Recreate"})
    if name == "synced":
        tracking = {"argocd.argoproj.io/tracking-id": f"store:apps/Deployment:shop/{name}"}
        made["metadata"]["annotations"] = tracking
    return made


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[ClusterShop, Team]]:
    directory = tmp_path_factory.mktemp("cluster")
    with running_cluster(directory) as cluster:
        helm = directory / "helm"
        entering = (directory / "kubectl").read_text()
        helm.write_text(entering.replace(installed("kubectl"), installed("helm")))
        helm.chmod(0o755)
        shop = ClusterShop(cluster, tmp_path_factory.mktemp("shop"))
        shop.open(recreated("plain"), recreated("synced"))
        team = Team(shop.directory, shop.namespace, str(helm), cluster.config)
        team.upgrade()
        shop.wait_for_rollout("deployment/web")
        try:
            shop.watch("--mode", "ask")
            yield shop, team
        finally:
            shop.close()


def run(shop: ClusterShop, *words: str) -> str:
    argv = command(*words, "--data-dir", str(shop.data_dir))
    return subprocess.run(argv, env=os.environ, capture_output=True, text=True, check=True).stdout


def newest_release(shop: ClusterShop, service: str) -> dict[str, object]:
    """Return the newest change to a service's image that was not an undo."""
    listed = run(shop, "change", "list", "--service", service, "--kind", "release", "--json")
    return next((it for it in json.loads(listed) if not it["is_undo"]), {})


async def approve(shop: ClusterShop, words: str) -> None:
    """Wait for a plan that mentions ``words``, and approve it."""
    console = Console(SimpleNamespace(paths=DataPaths(shop.data_dir)))
    link = asyncio.create_task(console.link.run())

    def waiting() -> list:
        rows = filter(None, (console.state.incident, *console.state.beside.values()))
        return [it for it in rows if it.status == "awaiting approval" and words in it.plan]

    try:
        await until(waiting, 150)
        await console.approve(waiting()[0])
    finally:
        link.cancel()
        await asyncio.wait([link])


def is_undone(shop: ClusterShop, service: str) -> bool:
    time.sleep(2)
    return bool(newest_release(shop, service).get("reverted_ms"))


async def test_a_bad_helm_upgrade_is_rolled_back_by_helm_after_approval(
    site: tuple[ClusterShop, Team],
) -> None:
    shop, team = site
    team.upgrade(image="local/app:missing")

    await approve(shop, "web")

    by_hand(lambda: is_undone(shop, "web"), 90, shop.read_output())
    change = newest_release(shop, "web")
    assert (change["verdict"], change["new_version"]) == ("unhealthy", "app:missing")
    assert team.history()[-1] == "Rollback to 1"
    team.upgrade(image=IMAGES[1])
    shop.wait_for_rollout("deployment/web")


async def test_a_plain_workload_is_rolled_back_and_one_of_argo_cd_is_left_alone(
    site: tuple[ClusterShop, Team],
) -> None:
    shop, _ = site
    shop.cluster.apply(
        shop.namespace, *(recreated(it, FAILS, IMAGES[1]) for it in ("plain", "synced"))
    )

    await approve(shop, "rollout undo deployment/plain")

    by_hand(lambda: is_undone(shop, "plain"), 90, shop.read_output())
    shop.wait_for(("Argo CD application", "store"), 90)
    assert "undo deployment/synced" not in shop.read_output()
    assert IMAGES[1] in shop.kubectl("get", "deployment/synced", "--output=wide")
