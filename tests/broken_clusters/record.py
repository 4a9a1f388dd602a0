"""Inject each fault of ``faults`` into a cluster and save the ``kubectl`` output.

Run ``python -m tests.broken_clusters.record FOLDER pods|places|healthy [NAME...]`` against an idle
cluster that has the ``shop`` image. It adds fake nodes, deletes what it created, and takes a few
minutes. With ``pods`` you can name single faults, which are added to the existing snapshots.
"""

import json
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
from collections import defaultdict
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from tests.broken_clusters.faults import BY_NODES, BY_PLACEMENT, BY_PODS, Case, case
from tests.broken_clusters.healthy import HEALTHY
from tests.broken_clusters.shop import Thing, shop
from tests.broken_clusters.snapshots import Snapshot, read, write

AT_ONCE = 22
"""Number of namespaces recorded at the same time."""
CHANGED_AFTER_S = 25
CONTROLLER_TIMEOUT_S = 60
SECOND_SNAPSHOT_AFTER_S = 90
"""Time of the second snapshot. By then every failure has lasted more than a minute."""
KINDS = (
    *(f"apps/v1/{it}" for it in ("deployments", "replicasets", "statefulsets", "daemonsets")),
    *("batch/v1/jobs", "batch/v1beta1/cronjobs", "autoscaling/v1/horizontalpodautoscalers"),
    *("networking.k8s.io/v1/ingresses", "networking.k8s.io/v1/networkpolicies"),
    *("policy/v1beta1/poddisruptionbudgets", "rbac.authorization.k8s.io/v1/roles"),
    "rbac.authorization.k8s.io/v1/rolebindings",
    "admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
)
CORE = ("pods", "events", "services", "persistentvolumeclaims", "limitranges", "configmaps")
CORE += ("resourcequotas", "nodes", "replicationcontrollers")
HEALTHY_AT_S = (3, 12, 35, 45, 62, 110)
"""Snapshot times after the start. A change is applied after 30 seconds."""
CONTROL = "control"
WORKERS = ("node-2", "node-3")


def print_progress(*words: object) -> None:
    sys.stderr.write(f"{' '.join(map(str, words))}\n")


def kubectl(*argv: str) -> str:
    run = subprocess.run(["kubectl", *argv], capture_output=True, text=True)
    if run.returncode:
        print_progress(" ".join(argv), run.stderr.strip()[:300])
    return run.stdout


def moment() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class Api:
    """A direct client of the API server, because kubectl has a low request rate limit."""

    def __init__(self) -> None:
        config = json.loads(kubectl("config", "view", "--raw", "-o", "json"))
        self._server = config["clusters"][0]["cluster"]["server"]
        self._token = config["users"][0]["user"]["token"]

    def ask(self, method: str, path: str, given: object = None, kind: str = "json") -> Any:
        request = urllib.request.Request(
            f"{self._server}/{path}",
            json.dumps(given).encode() if given is not None else None,
            {"Authorization": f"Bearer {self._token}", "Content-Type": f"application/{kind}"},
            method=method,
        )
        trusting = ssl._create_unverified_context()
        try:
            with urllib.request.urlopen(request, context=trusting, timeout=20) as answer:
                return json.load(answer)
        except OSError as error:
            print_progress(method, path, error)
            return {}

    def apply(self, thing: Thing) -> None:
        version, kind = thing["apiVersion"], thing["kind"].lower()
        many = (
            f"{kind[:-1]}ies"
            if kind.endswith("y")
            else f"{kind}es"
            if kind.endswith("s")
            else f"{kind}s"
        )
        metadata = thing["metadata"]
        namespace_prefix = f"namespaces/{metadata['namespace']}/" if "namespace" in metadata else ""
        root = f"apis/{version}" if "/" in version else f"api/{version}"
        if kind == "service":  # A Service only gets its IP from a plain create.
            self.ask("POST", f"{root}/{namespace_prefix}{many}", thing)
            return
        path = f"{root}/{namespace_prefix}{many}/{metadata['name']}?fieldManager=record&force=true"
        self.ask("PATCH", path, thing, "apply-patch+yaml")


class Nodes(threading.Thread):
    """Fake nodes without machines, which report themselves and their pods as healthy."""

    def __init__(self, *names: str) -> None:
        super().__init__(daemon=True)
        self._names = names
        self._api = Api()
        for name in names:
            labels = {"kubernetes.io/hostname": name}
            spec: Thing = {}
            if name == CONTROL:
                role = "node-role.kubernetes.io/control-plane"
                labels[role] = ""
                spec = {"unschedulable": True, "taints": [{"key": role, "effect": "NoSchedule"}]}
            metadata = {"name": name, "labels": labels}
            self._ask("POST", "nodes", {"metadata": metadata, "spec": spec})

    def _ask(self, method: str, path: str, given: object = None) -> Any:
        return self._api.ask(method, f"api/v1/{path}", given)

    def run(self) -> None:
        while True:
            for name in self._names:
                it = self._ask("GET", f"nodes/{name}")
                it["status"] = self._status()
                self._ask("PUT", f"nodes/{name}/status", it)
            for _ in range(3):
                self._run_pods()
                time.sleep(1.5)

    def _status(self) -> Thing:
        has = {"cpu": "4", "memory": "16Gi", "pods": "110", "ephemeral-storage": "100Gi"}
        ready = {
            "type": "Ready",
            "status": "True",
            "reason": "KubeletReady",
            "lastHeartbeatTime": moment(),
        }
        return {"capacity": has, "allocatable": has, "conditions": [ready]}

    def _run_pods(self) -> None:
        for it in self._ask("GET", "pods").get("items", ()):
            path = f"namespaces/{it['metadata']['namespace']}/pods/{it['metadata']['name']}"
            if it["spec"].get("nodeName") not in self._names:
                continue
            if it["metadata"].get("deletionTimestamp"):
                self._ask("DELETE", path, {"gracePeriodSeconds": 0})
            elif it["status"]["phase"] == "Pending":
                self._ask("PUT", f"{path}/status", it | {"status": running(it)})


def running(pod: Thing) -> Thing:
    now = moment()
    types = ("Initialized", "Ready", "ContainersReady", "PodScheduled")
    state = {
        "ready": True,
        "started": True,
        "restartCount": 0,
        "state": {"running": {"startedAt": now}},
    }
    return {
        "phase": "Running",
        "conditions": [{"type": it, "status": "True", "lastTransitionTime": now} for it in types],
        "containerStatuses": [
            {"name": it["name"], "image": it["image"], "imageID": "", "lastState": {}} | state
            for it in pod["spec"]["containers"]
        ],
    }


def wait_for_controllers() -> None:
    """Wait for the default service account. Without running controllers no pods are created."""
    api, until_s = Api(), time.monotonic() + CONTROLLER_TIMEOUT_S
    while not api.ask("GET", "api/v1/namespaces/default/serviceaccounts").get("items"):
        if time.monotonic() > until_s:
            sys.exit("This cluster's controllers do not work: start it anew.")
        time.sleep(1)


def begin(cases: Mapping[str, Case]) -> None:
    apply(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": it, "labels": {"name": it}}}
        for it in map(namespace, cases)
    )
    apply(in_namespace(namespace(name), one) for name, it in cases.items() for one in it.things)


def change(cases: Mapping[str, Case]) -> None:
    """Apply the changes in order, because a limit must exist before the objects it limits."""
    for step_index in range(max(len(it.after) for it in cases.values())):
        apply(
            in_namespace(namespace(name), it.after[step_index])
            for name, it in cases.items()
            if step_index < len(it.after)
        )


def namespace(name: str) -> str:
    return f"case-{name}"


def in_namespace(name: str, thing: Thing) -> Thing:
    if thing["kind"].endswith("WebhookConfiguration"):
        return thing  # The object is cluster-scoped.
    return thing | {"metadata": thing["metadata"] | {"namespace": name}}


def apply(things: Iterable[Thing]) -> None:
    api = Api()
    for it in things:
        api.apply(it)


def take_snapshots(cases: Mapping[str, Case], suffix: str = "") -> list[Snapshot]:
    """Take a snapshot of all cases at once, in the format of ``kubectl get``."""
    api, now = Api(), moment()
    found: defaultdict[str, list[Thing]] = defaultdict(list)
    for path in (*(f"apis/{it}" for it in KINDS), *(f"api/v1/{it}" for it in CORE)):
        listing = api.ask("GET", path)
        kind = {"kind": listing["kind"].removesuffix("List"), "apiVersion": listing["apiVersion"]}
        for it in listing["items"]:
            found[it["metadata"].get("namespace", "")].append(kind | it)
    return [
        Snapshot(
            name + suffix, it.at_fault, now, as_shop(name, [*found[namespace(name)], *found[""]])
        )
        for name, it in cases.items()
    ]


def as_shop(name: str, items: list[Thing]) -> list[Thing]:
    return json.loads(json.dumps(items).replace(namespace(name), "shop"))


def broken(cases: Mapping[str, Case]) -> list[Snapshot]:
    found = []
    names = list(cases)
    for start in range(0, len(names), AT_ONCE):
        some = {it: cases[it] for it in names[start : start + AT_ONCE]}
        begin(some)
        time.sleep(CHANGED_AFTER_S)
        change(some)
        time.sleep(SECOND_SNAPSHOT_AFTER_S)
        found += take_snapshots(some)
        end(some)
        print_progress(moment(), len(found), "of", len(cases))
    return found


def healthy(cases: Mapping[str, Case]) -> list[Snapshot]:
    found = []
    began_s = time.monotonic()
    begin(cases)
    is_changed = False
    for at_s in HEALTHY_AT_S:
        if at_s > 30 and not is_changed:
            time.sleep(max(0.0, began_s + 30 - time.monotonic()))
            change(cases)
            is_changed = True
        time.sleep(max(0.0, began_s + at_s - time.monotonic()))
        found += take_snapshots(cases, f"-{at_s}")
        print_progress(moment(), len(found))
    end(cases)
    return found


def end(cases: Mapping[str, Case]) -> None:
    api, soon = Api(), {"gracePeriodSeconds": 1}
    api.ask("DELETE", "apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations")
    for name in map(namespace, cases):
        api.ask("DELETE", f"api/v1/namespaces/{name}")
        api.ask("DELETE", f"api/v1/namespaces/{name}/pods", soon)
    time.sleep(10)


def on_nodes() -> list[Snapshot]:
    """Record the node-level faults. No other case may run at the same time."""
    found = []
    for name, (at_fault, spec) in BY_NODES.items():
        for node in ("node-1", *WORKERS):
            kubectl("patch", "node", node, "-p", json.dumps({"spec": spec}))
        found += broken({name: case(at_fault, shop())})
        for node in ("node-1", *WORKERS):
            kubectl(
                "patch", "node", node, "-p", '{"spec": {"unschedulable": null, "taints": null}}'
            )
    return found


def main(directory: str, what: str, *names: str) -> None:
    file = Path(directory) / f"{what}.json.xz"
    wait_for_controllers()
    Nodes(CONTROL, *(WORKERS if what == "places" else ())).start()
    time.sleep(3)
    if what == "healthy":
        found = healthy(HEALTHY)
    elif what == "places":
        found = [*broken(BY_PLACEMENT), *on_nodes()]
    else:
        kept = read(file) if names else []
        found = [it for it in kept if it.name not in names]
        found += broken({it: BY_PODS[it] for it in names or BY_PODS})
    write(file, found)


if __name__ == "__main__":
    main(*sys.argv[1:])
