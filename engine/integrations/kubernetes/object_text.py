"""Describes Kubernetes objects and events as text, without configuration values. No I/O.

The values of environment variables, of ConfigMaps, of probes' headers and of annotations are left
out, because any of them may be a secret. Secrets are never read.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

KINDS = {
    "pods": "pods",
    "events": "events",
    "deployments": "deployments.apps",
    "replicasets": "replicasets.apps",
    "statefulsets": "statefulsets.apps",
    "daemonsets": "daemonsets.apps",
    "jobs": "jobs.batch",
    "cronjobs": "cronjobs.batch",
    "services": "services",
    "endpoints": "endpoints",
    "ingresses": "ingresses.networking.k8s.io",
    "networkpolicies": "networkpolicies.networking.k8s.io",
    "configmaps": "configmaps",
    "persistentvolumeclaims": "persistentvolumeclaims",
    "horizontalpodautoscalers": "horizontalpodautoscalers.autoscaling",
    "poddisruptionbudgets": "poddisruptionbudgets.policy",
    "resourcequotas": "resourcequotas",
    "limitranges": "limitranges",
    "roles": "roles.rbac.authorization.k8s.io",
    "rolebindings": "rolebindings.rbac.authorization.k8s.io",
    "nodes": "nodes",
}
"""The kinds that may be read, each with its name for ``kubectl get``."""
MAX_LISTED = 60
MAX_LINES = 250
MAX_DEPTH = 16
MAX_TEXT_CHARS = 2_000
HIDDEN = "<hidden>"
_DROPPED = frozenset(
    {"managedFields", "uid", "resourceVersion", "selfLink", "apiVersion", "images"}
    | {"containerID", "imageID", "lastProbeTime", "lastHeartbeatTime"}
)
_HIDDEN_MAPS = frozenset({"annotations", "data", "binaryData", "volumeAttributes", "options"})
_NAMED_VALUES = frozenset({"env", "httpHeaders"})
_SHOWN_ANNOTATIONS = frozenset(
    {"deployment.kubernetes.io/revision", "kubernetes.io/ingress.class"}
    | {"kubectl.kubernetes.io/restartedAt"}
)

KubernetesObject = Mapping[str, Any]


def list_objects(objects: Sequence[KubernetesObject]) -> Iterator[str]:
    """Yield one line for each object, with the unhealthy ones first."""
    rows = [(_problems(it), it) for it in objects]
    for problems, it in sorted(rows, key=lambda row: not row[0])[:MAX_LISTED]:
        metadata = _part(it, "metadata")
        facts = [*_facts(it), *problems, f"created {metadata.get('creationTimestamp')}"]
        yield f"{metadata.get('name')}: {'; '.join(facts)}"


def list_events(events: Sequence[KubernetesObject], name: str) -> Iterator[str]:
    """Yield the events of the objects whose name starts with ``name``: warnings first, newest first."""
    found = [it for it in events if str(_part(it, "involvedObject").get("name")).startswith(name)]
    found.sort(key=lambda it: (it.get("type") != "Normal", _event_time(it)), reverse=True)
    for it in found[:MAX_LISTED]:
        about = _part(it, "involvedObject")
        yield (
            f"{_event_time(it)} {it.get('type')} {it.get('reason')} {about.get('kind')}/"
            f"{about.get('name')} ({it.get('count') or 1} times): {_text(it.get('message'))}"
        )


def describe_object(found: KubernetesObject, *, log_lines: bool) -> Iterator[str]:
    """Yield an object's fields in the style of YAML, with its status first.

    Unless ``log_lines`` is true, termination messages are left out, because they can quote a log.
    """
    ordered = {"status": found.get("status"), **found}
    yield from _fields(ordered, "", 0, log_lines=log_lines)


def _fields(value: KubernetesObject, parent: str, depth: int, *, log_lines: bool) -> Iterator[str]:
    indent = "  " * depth
    for key, it in value.items():
        if key in _DROPPED or it is None or it == [] or depth > MAX_DEPTH:
            continue
        if (
            (parent in _HIDDEN_MAPS and key not in _SHOWN_ANNOTATIONS)
            or (parent in _NAMED_VALUES and key == "value")
            or (parent == "terminated" and key == "message" and not log_lines)
        ):
            yield f"{indent}{key}: {HIDDEN}"
        elif isinstance(it, dict) and it:
            yield f"{indent}{key}:"
            yield from _fields(it, key, depth + 1, log_lines=log_lines)
        elif isinstance(it, list) and all(isinstance(item, dict) for item in it):
            yield f"{indent}{key}:"
            for item in it:
                for index, line in enumerate(_fields(item, key, depth + 1, log_lines=log_lines)):
                    yield line if index else f"{indent}- {line.lstrip()}"
        elif key in ("command", "args") and isinstance(it, list):
            yield f"{indent}{key}: {_command(it, has_program=key == 'command')}"
        else:
            yield f"{indent}{key}: {_text(', '.join(map(str, it)) if isinstance(it, list) else it)}"


def _command(words: Sequence[object], *, has_program: bool) -> str:
    """Return a command's program and the names of its options. Any value may be a password."""

    def shown(index: int, word: str) -> str:
        if has_program and not index and " " not in word:
            return word
        name, equals, _ = word.partition("=")
        is_option = name.startswith("--") and name.lstrip("-").replace("-", "").isalnum()
        if is_option or (len(name) == 2 and name.startswith("-")):
            return f"{name}={HIDDEN}" if equals else name
        return HIDDEN

    return _text(" ".join(shown(index, str(it)) for index, it in enumerate(words)))


def _facts(found: KubernetesObject) -> Iterator[str]:
    spec, status = _part(found, "spec"), _part(found, "status")
    if "replicas" in spec:
        yield f"{status.get('readyReplicas', 0)} of {spec['replicas']} replicas ready"
    if containers := _items(status, "containerStatuses"):
        ready = sum(bool(it.get("ready")) for it in containers)
        restarts = sum(int(it.get("restartCount") or 0) for it in containers)
        yield f"{ready} of {len(containers)} containers ready, {restarts} restarts"
    for key in ("phase", "numberReady", "succeeded", "failed", "currentReplicas", "used", "hard"):
        if key in status:
            yield f"{key} {_text(status[key])}"
    for key in ("nodeName", "type", "selector", "podSelector", "ports", "schedule", "suspend"):
        if key in spec and (key != "selector" or "ports" in spec):
            yield f"{key} {_text(spec[key])}"
    if found.get("kind") == "Endpoints":
        count = sum(len(_items(it, "addresses")) for it in _items(found, "subsets"))
        yield f"{count} ready addresses"
    if keys := _part(found, "data"):
        yield f"keys {_text(', '.join(keys))}"


def _problems(found: KubernetesObject) -> list[str]:
    status, problems = _part(found, "status"), list[str]()
    for it in (*_items(status, "initContainerStatuses"), *_items(status, "containerStatuses")):
        for label, key in (("", "state"), ("last ", "lastState")):
            for state in ("waiting", "terminated"):
                detail = _part(_part(it, key), state)
                if detail and detail.get("reason") != "Completed":
                    code = f", exit code {detail['exitCode']}" if "exitCode" in detail else ""
                    problems.append(
                        f"{it.get('name')} {label}{state}: {detail.get('reason')}{code}"
                    )
    for it in _items(status, "conditions"):
        kind = str(it.get("type"))
        is_alarm = kind.endswith(("Pressure", "Failure", "Failed", "Unavailable", "Limited"))
        if (it.get("status") == "True") == is_alarm and it.get("reason") != "PodCompleted":
            problems.append(f"{kind}={it.get('status')} {it.get('reason') or ''}".rstrip())
    if _part(found, "spec").get("unschedulable"):
        problems.append("cordoned")
    return problems


def _event_time(event: KubernetesObject) -> str:
    created = _part(event, "metadata").get("creationTimestamp")
    return str(event.get("lastTimestamp") or event.get("eventTime") or created or "")


def _part(found: KubernetesObject, key: str) -> KubernetesObject:
    value = found.get(key)
    return value if isinstance(value, dict) else {}


def _items(found: KubernetesObject, key: str) -> list[KubernetesObject]:
    value = found.get(key)
    return [it for it in value if isinstance(it, dict)] if isinstance(value, list) else []


def _text(value: object) -> str:
    return " ".join(str(value)[:MAX_TEXT_CHARS].split())
