"""A shop in a cluster, monitored by ``main.py connect`` with only kubectl and no request data."""

import json
import os
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.cluster import SERVES, Cluster, Thing, container, readiness, workload
from tests.fleet.commands import by_hand, command, environment
from tests.until import StallTolerantTimeout

NAMESPACE = "shop"


def api(mode: str = "") -> Thing:
    """Return a Deployment whose pod exits if it has a mode. That variable selects no data store."""
    fails = "[ -z \"$MODE\" ] || { echo 'ERROR no column tariff'; sleep 1; exit 3; }; "
    variables = [{"name": "MODE", "value": mode}] if mode else []
    first = container(fails + SERVES, readinessProbe=readiness(), env=variables)
    return workload("Deployment", "api", first, grace_period_s=2, strategy={"type": "Recreate"})


WORKLOADS = (
    workload("Deployment", "front", container(readinessProbe=readiness()), replicas=2),
    api(),
    workload("StatefulSet", "db", container(readinessProbe=readiness())),
    workload("DaemonSet", "agent", container()),
)
READY_TIMEOUT_S = 90
CALM_S = 10


class ClusterShop:
    """The workloads and the instance that monitors them."""

    def __init__(self, cluster: Cluster, directory: Path, namespace: str = NAMESPACE) -> None:
        self.cluster = cluster
        self.directory = directory
        self.namespace = namespace
        self._processes: list[subprocess.Popen[bytes]] = []
        self._environment = environment(directory / "state") | {
            "PATH": f"{cluster.directory}:{os.environ['PATH']}",
            "KUBECONFIG": str(cluster.config),
        }

    def open(self, *workloads: Thing) -> None:
        """Start the shop, or the given ``workloads``, and wait until all of it serves."""
        workloads = workloads or WORKLOADS
        self.cluster.kubectl("create", "namespace", self.namespace)
        self.cluster.apply(self.namespace, *workloads)
        for it in workloads:
            self.wait_for_rollout(f"{it['kind'].lower()}/{it['metadata']['name']}")

    def watch(self, *words: str, context: str = "test") -> None:
        """Run ``connect`` on the shop, as a user with a kubeconfig would."""
        file = self.directory / "shop.toml"
        self.cluster.kubectl("config", "set-context", context, f"--namespace={self.namespace}")
        discovery_args = ("--only", "kubernetes", "--context", context, *words)
        connect = command("connect", str(file), "--yes", *discovery_args)
        done = subprocess.run(
            [*connect, "--no-start"],
            env=self._environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert not done.returncode, done.stdout + done.stderr
        kept = [it for it in file.read_text().splitlines(True) if "earns_trust" not in it]
        file.write_text("".join(kept))
        self._run("connect", connect)
        by_hand(
            lambda: "data directory " in self.read_output("connect"),
            90,
            self.read_output("connect"),
        )
        self._run("story", command("console", "--plain", "--data-dir", str(self.data_dir)))
        self.wait_for(("ready",), READY_TIMEOUT_S)

    def close(self) -> None:
        """Stop the instance and leave the workloads running."""
        for process in reversed(self._processes):
            assert process.stdin is not None
            process.stdin.close()
            process.terminate()
            process.wait(60)

    @property
    def data_dir(self) -> Path:
        return self.directory / "state/incident-commander/shop"

    def _run(self, name: str, words: Sequence[str]) -> None:
        with (self.directory / f"{name}.said").open("wb") as log_file:
            self._processes.append(
                subprocess.Popen(
                    words,
                    env=self._environment,
                    stdin=subprocess.PIPE,
                    stdout=log_file,
                    stderr=log_file,
                    preexec_fn=die_with_parent_hook(os.getpid()),
                )
            )

    # --- observations and user actions ------------------------------------------------------------

    def read_output(self, name: str = "story") -> str:
        return (self.directory / f"{name}.said").read_text(errors="replace")

    def wait_for(
        self,
        words: tuple[str, ...],
        timeout_s: float,
        after: int = 0,
        either: tuple[str, ...] | None = None,
    ) -> str:
        """Wait for the first timeline line that has all ``words`` or all of ``either``."""
        wanted = (words, either or words)

        def found() -> str:
            lines = self.read_output()[after:].splitlines()
            return next(
                (it for it in lines if any(all(word in it for word in them) for them in wanted)), ""
            )

        by_hand(
            found,
            timeout_s,
            f"{words} in {self.read_output()[after:]}\n{self.read_output('connect')[-2000:]}",
        )
        return found()

    def kubectl(self, *words: str, may_fail: bool = False) -> str:
        return self.cluster.kubectl(f"--namespace={self.namespace}", *words, may_fail=may_fail)

    def wait_for_rollout(self, workload: str) -> None:
        self.kubectl("rollout", "status", workload, "--timeout=120s")

    def clear_away_the_ended(self, app: str) -> None:
        """Delete the terminating pods of ``app`` once they exit. The kubelet can take a minute."""

        def going() -> list[Thing]:
            pods = json.loads(self.kubectl("get", "pods", f"--selector=app={app}", "--output=json"))
            return [it for it in pods["items"] if "deletionTimestamp" in it["metadata"]]

        timeout = StallTolerantTimeout(60)
        while pods := going():
            assert not timeout.is_over(), pods
            for it in pods:
                containers = it["status"].get("containerStatuses", ())
                if not any("running" in one["state"] for one in containers):
                    name = it["metadata"]["name"]
                    self.kubectl("delete", "pod", name, "--force", "--ignore-not-found")
            time.sleep(1)

    def stays_silent(self, for_s: float, after: int) -> None:
        """Assert that no incident is opened."""
        time.sleep(for_s)
        assert "  detected  " not in self.read_output()[after:], self.read_output()[after:]

    def wait_until_calm(self, timeout_s: float) -> None:
        """Wait until there has been no output for a while, so earlier failures are over."""
        timeout, output = StallTolerantTimeout(timeout_s), ""
        while output != self.read_output():
            assert not timeout.is_over(), self.read_output()
            output = self.read_output()
            time.sleep(CALM_S)
