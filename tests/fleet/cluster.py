"""A real Kubernetes cluster in its own Linux namespaces, with one node that runs real pods.

It has an API server, controllers and a scheduler. The directory in ``TEST_CLUSTER`` provides it:
``setup.sh`` unpacks it, and ``with_cluster.sh`` runs a command next to it.
"""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.commands import by_hand
from tests.processes import naming, read
from tests.programs import MACHINE_PATH, installed
from tests.until import StallTolerantTimeout

DIRECTORY = os.environ.get("TEST_CLUSTER", "")
IMAGES = ("local/app:1", "local/app:2")
BEGIN = 'printf "%s\\n" "$INIT" "$KUBECONFIG" >"$TOLD.new"; mv "$TOLD.new" "$TOLD"; exec cat'
"""A script that runs until its standard input closes."""
ENDS_AT_ONCE = "trap 'exit 0' TERM; "
"""Script prefix that handles SIGTERM. Without it a pod takes 30 seconds to stop."""
SERVES = "mkdir -p /www; echo ok >/www/index.html; httpd -p 8080 -h /www; while :; do sleep 1 & wait $!; done"
CONTROLLERS = "kube-controller-manager"
STARTUP_TIMEOUT_S = 300
CONTROLLER_TIMEOUT_S = 180
"""Timeout for the controllers. This and the start take a few seconds on an idle machine."""
Thing = dict[str, Any]


class Cluster:
    """A running cluster and its ``kubectl``."""

    def __init__(self, directory: Path, config: Path) -> None:
        self.directory = directory
        self.config = config
        self.restarted_process: subprocess.Popen[bytes] | None = None

    def kubectl(self, *argv: str, given: object = None, may_fail: bool = False) -> str:
        """Run ``kubectl`` and return its output. ``given`` is its input, as text or objects."""
        text = given if isinstance(given, str) else json.dumps(given)
        done = subprocess.run(
            [str(self.directory / "kubectl"), *argv],
            input=text,
            capture_output=True,
            text=True,
            check=False,
            env=os.environ | {"KUBECONFIG": str(self.config)},
        )
        output = done.stdout + done.stderr
        assert may_fail or not done.returncode, f"kubectl {' '.join(argv)}: {output}"
        return output.strip()

    def wait_for_controllers(self, init: str, tools: Path) -> None:
        """Wait until the controllers create the default service account.

        On a busy machine they exit before the API server is up, and are restarted.
        """
        directory, timeout = self.config.parent, StallTolerantTimeout(CONTROLLER_TIMEOUT_S)
        while not self.kubectl("get", "serviceaccounts", "--output=name", may_fail=True).startswith(
            "serviceaccount/"
        ):
            assert not timeout.is_over(), "a cluster without controllers"
            if not self._processes(CONTROLLERS):
                self.restarted_process = subprocess.Popen(
                    [
                        *("nsenter", "--target", init, "--mount", "--net", "--pid"),
                        *(str(tools / CONTROLLERS), f"--kubeconfig={self.config}"),
                        f"--service-account-private-key-file={directory}/sa.key",
                        "--leader-elect=false",
                    ],
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                )
            time.sleep(1)

    def _processes(self, program: str) -> list[int]:
        """Return the PIDs of this cluster's processes that run ``program``."""
        own = {it: read(Path(f"/proc/{it}/cmdline")) for it in naming(str(self.config.parent))}
        return [
            it for it, words in own.items() if words.partition(b"\0")[0].endswith(program.encode())
        ]

    @contextmanager
    def without_api(self) -> Iterator[None]:
        """Suspend the API server, so that requests get no response."""
        (server,) = self._processes("kube-apiserver")
        os.kill(server, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(server, signal.SIGCONT)

    def apply(self, namespace: str, *things: Thing) -> None:
        """Create or update ``things``."""
        listed = {"apiVersion": "v1", "kind": "List", "items": list(things)}
        self.kubectl("apply", f"--namespace={namespace}", "--filename=-", given=listed)

    def user(self, name: str, namespace: str, account: str) -> str:
        """Create a context that has exactly the permissions of a service account."""
        config = json.loads(self.kubectl("config", "view", "--raw", "--output=json"))
        (admin,) = [it["user"] for it in config["users"] if it["name"] == "admin"]
        user = {**admin, "as": f"system:serviceaccount:{namespace}:{account}"}
        context = {"cluster": "test", "user": name, "namespace": namespace}
        config["users"].append({"name": name, "user": user})
        config["contexts"].append({"name": name, "context": context})
        self.config.write_text(json.dumps(config))
        return name


def current(directory: Path) -> Cluster:
    """Return the cluster of the user's own ``kubectl`` configuration."""
    (directory / "kubectl").symlink_to(installed("kubectl"))
    return Cluster(directory, Path(os.environ.get("KUBECONFIG", "~/.kube/config")).expanduser())


@contextmanager
def running_cluster(directory: Path) -> Iterator[Cluster]:
    """Run a cluster during the context, with a ``kubectl`` for it in ``directory``."""
    root = Path(os.environ.get("TEST_CLUSTER_ROOT", directory / "root"))
    if not (root / "bin" / "kubelet").exists():
        setup = [str(Path(DIRECTORY).resolve() / "setup.sh"), str(root)]
        subprocess.run(
            setup, check=True, stdout=sys.stderr, env=os.environ | {"PATH": MACHINE_PATH}
        )
    with _started(directory, root) as cluster:
        yield cluster


@contextmanager
def _started(directory: Path, root: Path) -> Iterator[Cluster]:
    info_file = directory / "told"
    info_file.unlink(missing_ok=True)
    images = " ".join(("local/pause:1", *IMAGES))
    with (directory / "said").open("wb") as log_file:
        running = subprocess.Popen(
            [str(Path(DIRECTORY).resolve() / "with_cluster.sh"), "sh", "-c", BEGIN],
            stdin=subprocess.PIPE,
            stdout=log_file,
            stderr=log_file,
            env=os.environ
            | {"ROOT": str(root), "TOLD": str(info_file), "IMAGES": images, "PATH": MACHINE_PATH},
            preexec_fn=die_with_parent_hook(os.getpid()),
        )
        try:
            by_hand(
                lambda: info_file.exists() or running.poll() is not None,
                STARTUP_TIMEOUT_S,
                "no cluster",
            )
            assert info_file.exists(), (directory / "said").read_text()
            init, config = info_file.read_text().split()
            tool, real = directory / "kubectl", installed("kubectl")
            tool.write_text(f'#!/bin/sh\nexec nsenter --target {init} --net {real} "$@"\n')
            tool.chmod(0o755)
            cluster = Cluster(directory, Path(config))
            try:
                cluster.wait_for_controllers(init, root / "bin")
                yield cluster
            finally:
                if cluster.restarted_process is not None:  # Its processes exit with the cluster.
                    cluster.restarted_process.kill()
                    cluster.restarted_process.wait()
        finally:
            assert running.stdin is not None
            running.stdin.close()
            running.wait(60)


# --- workloads ------------------------------------------------------------------------------------


def container(script: str = SERVES, image: str = IMAGES[0], **fields: object) -> Thing:
    """Return a container that runs ``script`` in a shell."""
    command = ["sh", "-c", ENDS_AT_ONCE + script]
    return {"name": "app", "image": image, "command": command, **fields}


def workload(
    kind: str,
    name: str,
    first: Mapping[str, Any],
    *,
    replicas: int = 1,
    grace_period_s: int = 0,
    **spec: object,
) -> Thing:
    """Return a one-container Deployment, StatefulSet or DaemonSet. At 0 s its pods stop at once."""
    labels = {"app": name}
    pods = {"containers": [dict(first)], "terminationGracePeriodSeconds": grace_period_s}
    number = {} if kind == "DaemonSet" else {"replicas": replicas}
    more = {"serviceName": name} if kind == "StatefulSet" else {}
    template = {"metadata": {"labels": labels}, "spec": pods}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": template,
            **number,
            **more,
            **spec,
        },
    }


def readiness(port: int = 8080) -> Thing:
    """Return a readiness probe that runs every second."""
    return {"httpGet": {"path": "/", "port": port}, "periodSeconds": 1}
