"""A real Kubernetes in namespaces of its own: API server, controllers, scheduler, and a node with real pods.

The folder that ``TEST_CLUSTER`` names brings it: ``setup.sh`` unpacks, ``with_cluster.sh`` runs a command beside it.
"""

import json
import os
import shutil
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
from tests.until import Patience

FOLDER = os.environ.get("TEST_CLUSTER", "")
IMAGES = ("local/app:1", "local/app:2")
BEGIN = 'printf "%s\\n" "$INIT" "$KUBECONFIG" >"$TOLD.new"; mv "$TOLD.new" "$TOLD"; exec cat'
"""Runs as long as its standard input is open."""
ENDS_AT_ONCE = "trap 'exit 0' TERM; "
"""A shell does not hear that it is to end; a pod would take half a minute for it."""
SERVES = "mkdir -p /www; echo ok >/www/index.html; httpd -p 8080 -h /www; while :; do sleep 1 & wait $!; done"
CONTROLLERS = "kube-controller-manager"
COMES_WITHIN_S = 300
CONTROLLED_WITHIN_S = 180
"""Both are a few seconds on a calm machine."""
Thing = dict[str, Any]


class Cluster:
    """One that runs, and ``kubectl`` for it."""

    def __init__(self, folder: Path, config: Path) -> None:
        self.folder = folder
        self.config = config
        self.started_anew: subprocess.Popen[bytes] | None = None

    def kubectl(self, *argv: str, given: object = None, may_fail: bool = False) -> str:
        """What it prints; ``given`` is its standard input, a text or things."""
        text = given if isinstance(given, str) else json.dumps(given)
        done = subprocess.run(
            [str(self.folder / "kubectl"), *argv],
            input=text,
            capture_output=True,
            text=True,
            check=False,
            env=os.environ | {"KUBECONFIG": str(self.config)},
        )
        said = done.stdout + done.stderr
        assert may_fail or not done.returncode, f"kubectl {' '.join(argv)}: {said}"
        return said.strip()

    def wait_for_controllers(self, init: str, tools: Path) -> None:
        """Until somebody does what is written into it: they give each namespace an account.

        On a busy machine they give up before there is an API server, and are started anew.
        """
        place, patience = self.config.parent, Patience(CONTROLLED_WITHIN_S)
        while not self.kubectl("get", "serviceaccounts", "--output=name", may_fail=True).startswith(
            "serviceaccount/"
        ):
            assert not patience.is_over(), "a cluster without controllers"
            if not self._processes(CONTROLLERS):
                self.started_anew = subprocess.Popen(
                    [
                        *("nsenter", "--target", init, "--mount", "--net", "--pid"),
                        *(str(tools / CONTROLLERS), f"--kubeconfig={self.config}"),
                        f"--service-account-private-key-file={place}/sa.key",
                        "--leader-elect=false",
                    ],
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                )
            time.sleep(1)

    def _processes(self, program: str) -> list[int]:
        """Those of its own that run ``program``."""
        own = {it: read(Path(f"/proc/{it}/cmdline")) for it in naming(str(self.config.parent))}
        return [
            it for it, words in own.items() if words.partition(b"\0")[0].endswith(program.encode())
        ]

    @contextmanager
    def without_api(self) -> Iterator[None]:
        """Have its API server stand still: nobody answers."""
        (server,) = self._processes("kube-apiserver")
        os.kill(server, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(server, signal.SIGCONT)

    def apply(self, namespace: str, *things: Thing) -> None:
        """Make or change ``things``."""
        listed = {"apiVersion": "v1", "kind": "List", "items": list(things)}
        self.kubectl("apply", f"--namespace={namespace}", "--filename=-", given=listed)

    def user(self, name: str, namespace: str, account: str) -> str:
        """A context of one who may do what a service account may, and nothing more."""
        config = json.loads(self.kubectl("config", "view", "--raw", "--output=json"))
        (admin,) = [it["user"] for it in config["users"] if it["name"] == "admin"]
        may = {**admin, "as": f"system:serviceaccount:{namespace}:{account}"}
        context = {"cluster": "test", "user": name, "namespace": namespace}
        config["users"].append({"name": name, "user": may})
        config["contexts"].append({"name": name, "context": context})
        self.config.write_text(json.dumps(config))
        return name


def current(folder: Path) -> Cluster:
    """The cluster to which the user's own ``kubectl`` leads."""
    found = shutil.which("kubectl")
    assert found, "not installed: kubectl"
    (folder / "kubectl").symlink_to(found)
    return Cluster(folder, Path(os.environ.get("KUBECONFIG", "~/.kube/config")).expanduser())


@contextmanager
def running_cluster(folder: Path) -> Iterator[Cluster]:
    """A cluster that ends with the context; ``kubectl`` in ``folder`` leads to it."""
    root = Path(os.environ.get("TEST_CLUSTER_ROOT", folder / "root"))
    if not (root / "bin" / "kubelet").exists():
        setup = [str(Path(FOLDER).resolve() / "setup.sh"), str(root)]
        subprocess.run(setup, check=True, stdout=sys.stderr)
    with _started(folder, root) as cluster:
        yield cluster


@contextmanager
def _started(folder: Path, root: Path) -> Iterator[Cluster]:
    told = folder / "told"
    told.unlink(missing_ok=True)
    images = " ".join(("local/pause:1", *IMAGES))
    with (folder / "said").open("wb") as said:
        running = subprocess.Popen(
            [str(Path(FOLDER).resolve() / "with_cluster.sh"), "sh", "-c", BEGIN],
            stdin=subprocess.PIPE,
            stdout=said,
            stderr=said,
            env=os.environ | {"ROOT": str(root), "TOLD": str(told), "IMAGES": images},
            preexec_fn=die_with_parent_hook(os.getpid()),
        )
        try:
            by_hand(
                lambda: told.exists() or running.poll() is not None, COMES_WITHIN_S, "no cluster"
            )
            assert told.exists(), (folder / "said").read_text()
            init, config = told.read_text().split()
            tool, real = folder / "kubectl", shutil.which("kubectl")
            assert real, "not installed: kubectl"
            tool.write_text(f'#!/bin/sh\nexec nsenter --target {init} --net {real} "$@"\n')
            tool.chmod(0o755)
            cluster = Cluster(folder, Path(config))
            try:
                cluster.wait_for_controllers(init, root / "bin")
                yield cluster
            finally:
                if cluster.started_anew is not None:  # What it runs ends with the cluster.
                    cluster.started_anew.kill()
                    cluster.started_anew.wait()
        finally:
            assert running.stdin is not None
            running.stdin.close()
            running.wait(60)


# --- what runs in it --------------------------------------------------------------------------------


def container(script: str = SERVES, image: str = IMAGES[0], **fields: object) -> Thing:
    """One that runs ``script`` in a shell."""
    command = ["sh", "-c", ENDS_AT_ONCE + script]
    return {"name": "app", "image": image, "command": command, **fields}


def workload(
    kind: str,
    name: str,
    first: Mapping[str, Any],
    *,
    replicas: int = 1,
    ends_within_s: int = 0,
    **spec: object,
) -> Thing:
    """A Deployment, StatefulSet or DaemonSet with one container; at 0 s its pods are gone at once."""
    labels = {"app": name}
    pods = {"containers": [dict(first)], "terminationGracePeriodSeconds": ends_within_s}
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
    """A probe that asks each second whether it may get requests."""
    return {"httpGet": {"path": "/", "port": port}, "periodSeconds": 1}
