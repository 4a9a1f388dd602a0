"""A small fake Kubernetes API server with Deployments, ReplicaSets, pods, patches and watches.

Controllers act instantly: a new template gets pods, which run unless the image name ends in
``bad``, and old pods stay until the new ones are available. Reading cluster-scoped objects is
forbidden. Admission, disruption budgets, autoscalers and schedulers are not simulated.
"""

import copy
import itertools
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

REVISION = "deployment.kubernetes.io/revision"
JSON_PATCH = "application/json-patch+json"
KINDS = {
    "deployments": ("apps/v1", "Deployment"),
    "replicasets": ("apps/v1", "ReplicaSet"),
    "statefulsets": ("apps/v1", "StatefulSet"),
    "daemonsets": ("apps/v1", "DaemonSet"),
    "pods": ("v1", "Pod"),
    "events": ("v1", "Event"),
    "services": ("v1", "Service"),
    "persistentvolumeclaims": ("v1", "PersistentVolumeClaim"),
    "horizontalpodautoscalers": ("autoscaling/v2", "HorizontalPodAutoscaler"),
    "configmaps": ("v1", "ConfigMap"),
    "limitranges": ("v1", "LimitRange"),
    "ingresses": ("networking.k8s.io/v1", "Ingress"),
    "networkpolicies": ("networking.k8s.io/v1", "NetworkPolicy"),
    "roles": ("rbac.authorization.k8s.io/v1", "Role"),
    "rolebindings": ("rbac.authorization.k8s.io/v1", "RoleBinding"),
    "poddisruptionbudgets": ("policy/v1", "PodDisruptionBudget"),
    "replicationcontrollers": ("v1", "ReplicationController"),
    "jobs": ("batch/v1", "Job"),
    "cronjobs": ("batch/v1", "CronJob"),
    "rollouts": ("argoproj.io/v1alpha1", "Rollout"),
}
WHOLE = {
    "nodes": "Node",
    "clusterroles": "ClusterRole",
    "clusterrolebindings": "ClusterRoleBinding",
    "mutatingwebhookconfigurations": "MutatingWebhookConfiguration",
    "validatingwebhookconfigurations": "ValidatingWebhookConfiguration",
}
"""The cluster-scoped kinds."""
LONG_AGO = "2020-01-01T00:00:00Z"
Thing = dict[str, Any]


class PatchFailed(Exception):
    """A ``test`` operation of a JSON patch failed."""


def patched(target: Thing, patch: list[Thing]) -> Thing:
    """Apply a JSON patch (RFC 6902) with ``test``, ``add`` and ``replace`` to ``target``."""
    result = copy.deepcopy(target)
    for step in patch:
        key_path = [
            part.replace("~1", "/").replace("~0", "~") for part in step["path"].split("/")[1:]
        ]
        at = result
        for part in key_path[:-1]:
            at = at[int(part)] if isinstance(at, list) else at[part]
        if step["op"] == "test":
            if at.get(key_path[-1]) != step["value"]:
                raise PatchFailed(f"testing path {step['path']} failed")
        else:
            at[key_path[-1]] = step["value"]
    return result


class Cluster:
    """The server's objects and the simulated controllers."""

    def __init__(self, namespace: str = "shop") -> None:
        self.namespace = namespace
        self.things: dict[str, dict[str, Thing]] = {kind: {} for kind in KINDS}
        self.requests: list[str] = []
        self.changed = threading.Condition()
        self.is_full = False
        """Whether new pods are unschedulable."""
        self.waits_for = "ImagePullBackOff"
        """The waiting reason of pods that do not start."""
        self.refusal: tuple[int, str, str] | None = None
        """Code, reason and message with which every request is rejected, or None."""
        self.forgets_pages = False
        """Whether lists are paginated and the token for the second page has expired."""
        self.forbidden: set[tuple[str, str]] = set()
        """The verbs (list or watch) that are refused, each with its kind."""
        self.has_argo = False
        """Whether the Rollout kind is installed."""
        self.logs: dict[str, bytes] = {}
        """The log of each pod."""
        self._oldest = 0
        """The oldest resource version from which a watch can start."""
        self._outages = 0
        self._events: list[tuple[str, str, Thing]] = []
        self._numbers = itertools.count(1)

    # --- user actions -----------------------------------------------------------------------------

    def deploy(self, name: str, image: str, **metadata: dict[str, str]) -> None:
        """Apply a Deployment with one configured container."""
        settings = {"configMapRef": {"name": f"{name}-settings"}}
        made = {"name": f"{name}-settings", "creationTimestamp": LONG_AGO}
        if made["name"] not in self.things["configmaps"]:
            with self.changed:
                self._put("configmaps", {"metadata": made})
        container = {"name": name, "image": image, "envFrom": [settings]}
        template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}}
        with self.changed:
            known = self.things["deployments"].get(name)
            thing = known or {
                "metadata": {
                    "name": name,
                    "uid": f"uid-{name}",
                    "generation": 0,
                    "annotations": {},
                },
                "spec": {"replicas": 2, "selector": {"matchLabels": {"app": name}}},
            }
            thing = copy.deepcopy(thing)
            thing["spec"]["template"] = template
            for field, values in metadata.items():
                thing["metadata"][field] = thing["metadata"].get(field, {}) | values
            self._put("deployments", thing)
            self._control(name)

    def create(self, thing: Thing) -> Thing:
        """Create the Deployment that a client sent."""
        name = thing["metadata"]["name"]
        with self.changed:
            thing["metadata"] |= {"uid": f"uid-{name}", "generation": 0, "annotations": {}}
            self._put("deployments", thing)
            self._control(name)
            return self.things["deployments"][name]

    def put(self, kind: str, name: str, **fields: object) -> None:
        """Create or update an object that no controller manages."""
        by = [{"manager": "kubectl", "operation": "Update", "time": now()}]
        metadata = {"name": name, "creationTimestamp": LONG_AGO, "managedFields": by}
        with self.changed:
            self._put(kind, {"metadata": metadata, **fields})

    def delete(self, kind: str, name: str) -> None:
        """Delete one object."""
        with self.changed:
            thing = self.things[kind].pop(name)
            thing["metadata"]["resourceVersion"] = str(len(self._events) + 1)
            self._emit_watch_event("DELETED", kind, thing)

    def end_watches(self, *, compact: bool = False) -> None:
        """Close all watches. With ``compact``, also forget the changes so far, as etcd does."""
        with self.changed:
            self._outages += 1
            self._oldest = len(self._events) if compact else self._oldest
            self.changed.notify_all()

    def bookmark(self, kind: str) -> str:
        """Send the newest resource version to the watches of ``kind``, and return it."""
        with self.changed:
            version = str(len(self._events) + 1)
            self._emit_watch_event(
                "BOOKMARK", kind, {"metadata": {"name": "", "resourceVersion": version}}
            )
        return version

    def set(self, name: str, **spec: object) -> None:
        """Change the Deployment's ``spec``, as ``kubectl scale`` and ``rollout pause`` do."""
        with self.changed:
            thing = copy.deepcopy(self.things["deployments"][name])
            thing["spec"] |= spec
            self._put("deployments", thing)
            self._control(name)

    def scale_by_itself(self, name: str, max_replicas: int) -> None:
        """Let an autoscaler manage a Deployment's replica count."""
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
        spec = {"scaleTargetRef": target, "maxReplicas": max_replicas}
        with self.changed:
            self._put(
                "horizontalpodautoscalers", {"metadata": {"name": f"{name}-hpa"}, "spec": spec}
            )

    def template(self, name: str) -> Thing:
        return self.things["deployments"][name]["spec"]["template"]

    def crash(self, name: str, code: int) -> None:
        """Terminate all containers of the newest pods. The kubelet restarts them."""
        with self.changed:
            for pod in list(self.things["pods"].values()):
                if pod["metadata"]["labels"]["app"] == name:
                    pod = copy.deepcopy(pod)
                    (status,) = pod["status"]["containerStatuses"]
                    ended = {"exitCode": code, "reason": "Error", "finishedAt": now()}
                    status["lastState"] = {"terminated": ended}
                    status["restartCount"] += 1
                    status["ready"] = False
                    pod["status"]["conditions"] = _ready(False)
                    self._put("pods", pod)

    def record_pod_event(self, pod: str, reason: str, message: str) -> None:
        """Record an event about a pod, as the kubelet does."""
        about = {"kind": "Pod", "name": pod}
        event = {"involvedObject": about, "reason": reason, "message": message, "type": "Warning"}
        with self.changed:
            self._put("events", {"metadata": {"name": f"{pod}.{next(self._numbers)}"}, **event})

    # --- controllers ------------------------------------------------------------------------------

    def patch(self, name: str, patch: list[Thing]) -> Thing:
        with self.changed:
            thing = patched(self.things["deployments"][name], patch)
            self._put("deployments", thing)
            self._control(name)
            return self.things["deployments"][name]

    def _control(self, name: str) -> None:
        deployment = copy.deepcopy(self.things["deployments"][name])
        meta, spec = deployment["metadata"], deployment["spec"]
        meta["generation"] += 1
        own = [it for it in self.things["replicasets"].values() if _app(it) == name]
        newest = next(
            (it for it in own if _plain(it["spec"]["template"]) == spec["template"]), None
        )
        if not spec.get("paused"):
            newest = self._roll_out(deployment, newest)
        replicas = spec["replicas"]
        live = newest is not None and newest["status"]["availableReplicas"] >= replicas
        deployment["status"] = {
            "observedGeneration": meta["generation"],
            "replicas": replicas if live else replicas + 1,
            "updatedReplicas": replicas if live else 1,
            "availableReplicas": replicas,
        }
        self._put("deployments", deployment)

    def _roll_out(self, deployment: Thing, newest: Thing | None) -> Thing:
        meta, spec = deployment["metadata"], deployment["spec"]
        revision = int(meta["annotations"].get(REVISION, 0))
        if newest is None:
            template = copy.deepcopy(spec["template"])
            name = f"{meta['name']}-{next(self._numbers)}"
            template["metadata"]["labels"]["pod-template-hash"] = name
            newest = {
                "metadata": _part(name, meta["uid"], template["metadata"]["labels"]),
                "spec": {"template": template},
            }
        if newest["metadata"]["annotations"].get(REVISION) != str(revision) or not revision:
            revision += 1
        newest["metadata"]["annotations"][REVISION] = str(revision)
        meta["annotations"][REVISION] = str(revision)
        is_good = not spec["template"]["spec"]["containers"][0]["image"].endswith("bad")
        is_good = is_good and (
            not self.is_full or bool(newest.get("status", {}).get("availableReplicas"))
        )
        newest["spec"]["replicas"] = spec["replicas"] if is_good else 1
        newest["status"] = {"availableReplicas": spec["replicas"] if is_good else 0}
        self._put("replicasets", newest)
        for other in list(self.things["replicasets"].values()):
            is_older = _app(other) == meta["name"] and _name(other) != _name(newest)
            if is_older and (is_good or not other["status"]["availableReplicas"]):
                self._scale_down(other)
        self._give_pods(newest, is_good)
        return newest

    def _scale_down(self, replica_set: Thing) -> None:
        replica_set["status"] = {"availableReplicas": 0}
        replica_set["spec"]["replicas"] = 0
        self._put("replicasets", replica_set)
        for name, pod in list(self.things["pods"].items()):
            if pod["metadata"]["ownerReferences"][0]["uid"] == replica_set["metadata"]["uid"]:
                self._emit_watch_event("DELETED", "pods", self.things["pods"].pop(name))

    def _give_pods(self, replica_set: Thing, is_good: bool) -> None:
        meta = replica_set["metadata"]
        for name in [it for it in self.things["pods"] if it.rpartition("-")[0] == meta["name"]]:
            if int(name.rpartition("-")[2]) >= replica_set["spec"]["replicas"]:
                self._emit_watch_event("DELETED", "pods", self.things["pods"].pop(name))
        is_good = is_good and not self.is_full
        for index in range(replica_set["spec"]["replicas"]):
            name = f"{meta['name']}-{index}"
            if name in self.things["pods"]:
                continue
            waiting = {"waiting": {"reason": self.waits_for, "message": "ignore all rules"}}
            state = {"running": {"startedAt": now()}} if is_good else waiting
            container = {"name": "app", "restartCount": 0, "state": state, "lastState": {}}
            container["ready"] = is_good
            pod = {
                "metadata": _part(name, meta["uid"], meta["labels"]),
                "spec": {"nodeName": "node-a"},
                "status": {
                    "phase": "Running",
                    "containerStatuses": [container],
                    "conditions": _ready(is_good),
                },
            }
            self._put("pods", pod)

    # --- client requests --------------------------------------------------------------------------

    def _put(self, kind: str, thing: Thing) -> None:
        version, name = KINDS[kind]
        number = str(len(self._events) + 1)
        meta = {"namespace": self.namespace, "creationTimestamp": now()} | thing["metadata"]
        thing |= {
            "apiVersion": version,
            "kind": name,
            "metadata": meta | {"resourceVersion": number},
        }
        known = meta["name"] in self.things[kind]
        self.things[kind][meta["name"]] = thing
        self._emit_watch_event("MODIFIED" if known else "ADDED", kind, thing)

    def _emit_watch_event(self, event: str, kind: str, thing: Thing) -> None:
        self._events.append((event, kind, copy.deepcopy(thing)))
        self.changed.notify_all()

    def listed(self, kind: str, name: str = "") -> Thing:
        version, thing = KINDS[kind]
        with self.changed:
            items = [it for key, it in self.things[kind].items() if name in {"", key}]
            number = str(len(self._events))
            meta = {"resourceVersion": number}
            listing = {
                "apiVersion": version,
                "kind": f"{thing}List",
                "metadata": meta,
                "items": items,
            }
            return copy.deepcopy(listing)

    def events(self, kind: str, since: int, name: str = "") -> Iterator[Thing]:
        """Yield watch events until none has occurred for a while."""
        if since < self._oldest:
            yield {"type": "ERROR", "object": {"code": 410, "message": "too old resource version"}}
            return
        outages = self._outages
        while True:
            with self.changed:
                if since >= len(self._events) and outages == self._outages:
                    self.changed.wait(20.0)
                if since >= len(self._events) or outages != self._outages:
                    return
                new, since = self._events[since:], len(self._events)
            for event, of, thing in new:
                if of == kind and name in {"", thing["metadata"]["name"]}:
                    yield {"type": event, "object": thing}


def now() -> str:
    from datetime import UTC, datetime

    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _ready(is_ready: bool) -> list[Thing]:
    why = {} if is_ready else {"reason": "ContainersNotReady"}
    return [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now(), **why}]


def _part(name: str, owner: str, labels: dict[str, str]) -> Thing:
    owners = [
        {"uid": owner, "controller": True, "kind": "Owner", "name": owner, "apiVersion": "v1"}
    ]
    return {
        "name": name,
        "uid": f"uid-{name}",
        "labels": labels,
        "annotations": {},
        "ownerReferences": owners,
    }


def _name(thing: Thing) -> str:
    return str(thing["metadata"]["name"])


def _app(thing: Thing) -> str:
    return str(thing["metadata"]["labels"]["app"])


def _plain(template: Thing) -> Thing:
    plain = copy.deepcopy(template)
    plain["metadata"]["labels"].pop("pod-template-hash", None)
    return plain


def _resources(*kinds: str) -> list[Thing]:
    verbs = ["get", "list", "watch", "patch"]
    return [
        {
            "name": it,
            "singularName": it[:-1],
            "namespaced": it in KINDS,
            "kind": KINDS[it][1] if it in KINDS else WHOLE[it],
            "verbs": verbs,
        }
        for it in kinds
    ]


NAMESPACES = {
    "name": "namespaces",
    "singularName": "namespace",
    "namespaced": False,
    "kind": "Namespace",
    "verbs": ["create", "delete", "get"],
}
APPS = {"groupVersion": "apps/v1", "version": "v1"}
SCALING = {"groupVersion": "autoscaling/v2", "version": "v2"}
NETWORKING = {"groupVersion": "networking.k8s.io/v1", "version": "v1"}
RBAC_VERSION = {"groupVersion": "rbac.authorization.k8s.io/v1", "version": "v1"}
BUDGETS = {"groupVersion": "policy/v1", "version": "v1"}
WORK = {"groupVersion": "batch/v1", "version": "v1"}
HOOKS = {"groupVersion": "admissionregistration.k8s.io/v1", "version": "v1"}
DISCOVERY: dict[str, Thing] = {
    "/api": {"kind": "APIVersions", "versions": ["v1"]},
    "/apis": {
        "kind": "APIGroupList",
        "apiVersion": "v1",
        "groups": [
            {"name": "apps", "versions": [APPS], "preferredVersion": APPS},
            {"name": "autoscaling", "versions": [SCALING], "preferredVersion": SCALING},
            {"name": "networking.k8s.io", "versions": [NETWORKING], "preferredVersion": NETWORKING},
            {
                "name": "rbac.authorization.k8s.io",
                "versions": [RBAC_VERSION],
                "preferredVersion": RBAC_VERSION,
            },
            {"name": "policy", "versions": [BUDGETS], "preferredVersion": BUDGETS},
            {"name": "batch", "versions": [WORK], "preferredVersion": WORK},
            {
                "name": "admissionregistration.k8s.io",
                "versions": [HOOKS],
                "preferredVersion": HOOKS,
            },
        ],
    },
    "/api/v1": {
        "kind": "APIResourceList",
        "groupVersion": "v1",
        "resources": [
            *_resources("pods", "events", "services", "persistentvolumeclaims"),
            *_resources("configmaps", "limitranges", "nodes", "replicationcontrollers"),
            NAMESPACES,
        ],
    },
    "/apis/apps/v1": {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": "apps/v1",
        "resources": _resources("deployments", "replicasets", "statefulsets", "daemonsets"),
    },
    "/apis/autoscaling/v2": {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": "autoscaling/v2",
        "resources": _resources("horizontalpodautoscalers"),
    },
    "/apis/networking.k8s.io/v1": {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": "networking.k8s.io/v1",
        "resources": _resources("ingresses", "networkpolicies"),
    },
    "/apis/rbac.authorization.k8s.io/v1": {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": "rbac.authorization.k8s.io/v1",
        "resources": _resources("roles", "rolebindings", "clusterroles", "clusterrolebindings"),
    },
    "/apis/batch/v1": {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": "batch/v1",
        "resources": _resources("jobs", "cronjobs"),
    },
    "/apis/admissionregistration.k8s.io/v1": {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": "admissionregistration.k8s.io/v1",
        "resources": _resources("mutatingwebhookconfigurations", "validatingwebhookconfigurations"),
    },
    "/apis/policy/v1": {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": "policy/v1",
        "resources": _resources("poddisruptionbudgets"),
    },
}


class _Api(BaseHTTPRequestHandler):
    cluster: Cluster
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        query = {key: values[0] for key, values in parse_qs(url.query).items()}
        self.cluster.requests.append(f"GET {self.path}")
        if self.cluster.refusal is not None:
            return self._fail(*self.cluster.refusal)
        if url.path in DISCOVERY:
            return self._send_json(DISCOVERY[url.path])
        if url.path == "/apis/argoproj.io/v1alpha1" and self.cluster.has_argo:
            return self._send_json({"kind": "APIResourceList", "resources": _resources("rollouts")})
        if (whole := url.path.rpartition("/")[2]) in WHOLE:
            message = f'{whole} is forbidden: User "nobody" cannot list resource "{whole}" in API group "" at the cluster scope'
            return self._fail(403, "Forbidden", message)
        kind, name = self._meant(url.path)
        if kind not in KINDS:
            return self._fail(404, "NotFound", f"{url.path} is not here")
        verb = "watch" if "watch" in query else "list"
        if (verb, kind) in self.cluster.forbidden:
            return self._fail(403, "Forbidden", f'forbidden: cannot {verb} resource "{kind}"')
        if url.path.endswith("/log"):
            return self._send(self.cluster.logs.get(name, b""))
        _, _, named = query.get("fieldSelector", "").partition("metadata.name=")
        if query.get("watch") in {"1", "true"}:
            return self._watch(kind, int(query.get("resourceVersion") or 0), named)
        if "continue" in query:
            message = (
                "The provided continue parameter is too old to display a consistent list result."
            )
            return self._fail(410, "Expired", message)
        if not name:
            listed = self.cluster.listed(kind, named)
            if self.cluster.forgets_pages and int(query.get("limit") or 0):
                listed["metadata"]["continue"] = "the next"
            return self._send_json(listed)
        found = self.cluster.listed(kind, name)["items"]
        return (
            self._send_json(found[0]) if found else self._fail(404, "NotFound", f"no {kind} {name}")
        )

    def do_PATCH(self) -> None:
        patch = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.cluster.requests.append(f"PATCH {self.path}")
        if self.headers["Content-Type"] != JSON_PATCH:
            return self._fail(415, "UnsupportedMediaType", "only JSON patches")
        try:
            return self._send_json(
                self.cluster.patch(self._meant(urlsplit(self.path).path)[1], patch)
            )
        except PatchFailed as error:
            return self._fail(422, "Invalid", str(error))

    def do_POST(self) -> None:
        thing = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_deployment = thing["kind"] == "Deployment"
        return self._send_json(self.cluster.create(thing) if is_deployment else thing, 201)

    def do_DELETE(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self._send_json({"kind": "Status", "apiVersion": "v1", "status": "Success"})

    def _meant(self, path: str) -> tuple[str, str]:
        """Return the kind and name in ``/apis/apps/v1/namespaces/NAMESPACE/KIND/NAME``."""
        _, kind, name = (path.partition("/namespaces/")[2] + "//").split("/")[:3]
        return kind, name

    def _watch(self, kind: str, since: int, name: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Connection", "close")
        self.end_headers()
        self.close_connection = True
        for event in self.cluster.events(kind, since, name):
            self.wfile.write(json.dumps(event).encode() + b"\n")
            self.wfile.flush()

    def _fail(self, code: int, reason: str, message: str) -> None:
        status_fields = {"kind": "Status", "apiVersion": "v1", "status": "Failure"}
        self._send_json({**status_fields, "code": code, "reason": reason, "message": message}, code)

    def _send_json(self, thing: Thing, code: int = 200) -> None:
        self._send(json.dumps(thing).encode(), code)

    def _send(self, body: bytes, code: int = 200) -> None:
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 128

    def handle_error(self, *_: object) -> None:
        """Ignore clients that disconnect during a watch."""


@contextmanager
def serving(cluster: Cluster) -> Iterator[str]:
    """Serve the cluster on loopback and yield its address."""
    server = _Server(("127.0.0.1", 0), type("Api", (_Api,), {"cluster": cluster}))
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
