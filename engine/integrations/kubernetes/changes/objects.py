"""Turns a workload and the objects that it uses into parts, without what changes by itself. No I/O."""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from engine.core.types import ChangeKind
from engine.integrations.kubernetes.diagnosis.state import unix_ms
from engine.integrations.kubernetes.patches import OWN_FIELD_MANAGER
from engine.integrations.kubernetes.releases import RESTARTED
from engine.integrations.kubernetes.versions import ObjectKey
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.undo_risks import (
    MOUNTS,
    PERMISSIONS,
    POSSIBLE_MIGRATION,
    granting_options,
)

RawObject = Mapping[str, Any]
Objects = Mapping[ObjectKey, RawObject]
IMAGE = "image"
CHANGE_CAUSE = "kubernetes.io/change-cause"
_CONTENT_FIELDS = frozenset({"f:spec", "f:data", "f:binaryData"})
_NOISY_ANNOTATION = re.compile(
    rf"{re.escape(RESTARTED)}|kubectl\.kubernetes\.io/last-applied|meta\.helm\.sh/"
    r"|argocd\.argoproj\.io/|(.*\.)?reloader\.stakater\.com/last-|field\.cattle\.io/|cattle\.io/time"
    r"|cloud\.google\.com/neg-status|ingress\.kubernetes\.io/(backends|forwarding|target|url-map)"
)
"""Annotations that record a restart, or that controllers write."""
_ASSIGNED_FIELDS = frozenset(
    {"clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy", "healthCheckNodePort"}
)
"""The fields of a Service that the cluster assigns."""
_GRANTS_NOTHING = frozenset(
    {
        *(
            "image",
            "imagePullPolicy",
            "imagePullSecrets",
            "command",
            "args",
            "workingDir",
            "env",
            "envFrom",
        ),
        *("resources", "livenessProbe", "readinessProbe", "startupProbe", "lifecycle", "ports"),
        *("terminationGracePeriodSeconds", "terminationMessagePath", "terminationMessagePolicy"),
        *(
            "nodeSelector",
            "affinity",
            "tolerations",
            "topologySpreadConstraints",
            "priorityClassName",
        ),
        *("volumes", "volumeMounts", "selector", "sessionAffinity", "containers", "initContainers"),
    }
)
"""The fields of a pod, a container or a Service that give it no right and no client."""
_SCRATCH_VOLUMES = frozenset({"configMap", "secret", "projected", "downwardAPI", "emptyDir"})
_REFERENCES = {
    "configMap": "ConfigMap",
    "configMapRef": "ConfigMap",
    "configMapKeyRef": "ConfigMap",
    "secret": "Secret",
    "secretRef": "Secret",
    "secretKeyRef": "Secret",
}


def objects_in(output: str) -> list[RawObject]:
    """Return the objects in the JSON output of ``kubectl get``.

    Raises:
        DecodeError: The output cannot be parsed.
    """
    found = msgspec.json.decode(output, type=dict[str, Any]) if output.strip() else {"items": []}
    return list(found["items"] or ()) if "items" in found else [found]


def key_of(raw: RawObject) -> ObjectKey:
    """Return an object's kind and name."""
    return raw["kind"], raw["metadata"]["name"]


def field(raw: object, *path: str) -> Any:  # noqa: ANN401 - Objects of any kind.
    """Return the value at ``path`` in nested mappings, or None if it is missing."""
    for name in path:
        raw = raw.get(name) if isinstance(raw, Mapping) else None
    return raw


def pod_template(workload: RawObject) -> RawObject:
    """Return the pod template of a workload of any kind."""
    spec = field(workload, "spec", "jobTemplate", "spec") or workload.get("spec")
    return field(spec, "template") or {}


def containers_of(workload: RawObject) -> list[RawObject]:
    """Return a workload's containers, followed by its init containers."""
    spec = pod_template(workload).get("spec") or {}
    return [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]


def referenced(value: object) -> Iterator[ObjectKey]:
    """Yield the ConfigMaps and Secrets that a pod template, or a section of one, refers to."""
    if isinstance(value, list):
        for it in value:
            yield from referenced(it)
    elif isinstance(value, Mapping):
        for key, it in value.items():
            if key in _REFERENCES and (name := field(it, "name") or field(it, "secretName")):
                yield _REFERENCES[key], name
            yield from referenced(it)


def used_objects(workload: RawObject, objects: Objects) -> list[ObjectKey]:
    """Return a workload's ConfigMaps and Secrets, and the Services and Ingresses that lead to it."""
    template = pod_template(workload)
    services = [
        key
        for key, it in objects.items()
        if key[0] == "Service" and _selects(field(it, "spec", "selector"), template)
    ]
    ingresses = [
        key
        for key, it in objects.items()
        if key[0] == "Ingress" and any(("Service", name) in services for name in _backends(it))
    ]
    return list(dict.fromkeys((*referenced(template.get("spec")), *services, *ingresses)))


def workload_parts(service: str, workload: RawObject) -> list[Part]:
    """Return the images, the variables and the rest of the pod template of a workload."""
    containers = containers_of(workload)
    author, changed_ms = last_writer(workload)
    cause = field(workload, "metadata", "annotations", CHANGE_CAUSE)
    common = Part(
        service=service,
        kind=ChangeKind.KUBERNETES,
        name="template",
        content=_yaml(_plain_template(workload)),
        author=author,
        changed_ms=changed_ms,
        is_undo=author == OWN_FIELD_MANAGER,
        details=f"The change-cause annotation says: {cause}" if cause else "",
    )
    images = "".join(f"{it['name']}: {it.get('image', '')}\n" for it in containers)
    names = (str(it.get("image", "")).rpartition("/")[2] for it in containers)
    version = ", ".join(dict.fromkeys(re.sub(r"(@sha256:\w{12})\w+", r"\1", it) for it in names))
    replace, mounts = msgspec.structs.replace, _lasting_mounts(workload)
    may_migrate = any(not mount.get("readOnly") for mount, _ in mounts)
    return [
        replace(
            common,
            kind=ChangeKind.RELEASE,
            name=IMAGE,
            content=images.encode(),
            version=version,
            fingerprints={POSSIBLE_MIGRATION: images} if may_migrate else {},
        ),
        replace(
            common,
            name="environment",
            content="".join(_variables(containers)).encode(),
            format=ContentFormat.VARIABLES,
        ),
        replace(
            common,
            fingerprints={
                MOUNTS: digest_text(mounts) if mounts else "",
                PERMISSIONS: digest_text(_pod_permissions(workload)),
            },
        ),
    ]


def _lasting_mounts(workload: RawObject) -> list[tuple[RawObject, RawObject]]:
    """Return each mount that outlasts a pod, with its volume. A StatefulSet's claim has an empty one."""
    listed = field(pod_template(workload), "spec", "volumes") or ()
    volumes = {volume.get("name"): volume for volume in listed}
    found = []
    for container in containers_of(workload):
        for mount in container.get("volumeMounts") or ():
            volume = volumes.get(mount.get("name"), {})
            if _SCRATCH_VOLUMES.isdisjoint(volume):
                found.append((mount, volume))
    return found


def _pod_permissions(workload: RawObject) -> list[object]:
    template = pod_template(workload)
    found: list[object] = [_permissions(template.get("spec") or {})]
    for container in containers_of(workload):
        host_ports = [
            port["hostPort"] for port in container.get("ports") or () if "hostPort" in port
        ]
        command = (word for name in ("command", "args") for word in container.get(name) or ())
        found += (_permissions(container), host_ports, granting_options(map(str, command)))
    return found


def _permissions(spec: RawObject) -> RawObject:
    return {
        name: value
        for name, value in spec.items()
        if (value or value is False) and name not in _GRANTS_NOTHING
    }


def _exposure_digest(raw: RawObject) -> str:
    """Return a digest of who can reach the pods through a Service or an Ingress."""
    spec = {k: v for k, v in (raw.get("spec") or {}).items() if k not in _ASSIGNED_FIELDS}
    is_internal = spec.get("type", "ClusterIP") == "ClusterIP"
    ports = [] if is_internal else [port.get("port") for port in spec.get("ports") or ()]
    spec["rules"] = [
        (rule.get("host"), [path.get("path") for path in field(rule, "http", "paths") or ()])
        for rule in spec.get("rules") or ()
    ]
    return digest_text((_permissions(spec), ports, _annotations(raw)))


def object_part(service: str, raw: RawObject) -> Part:
    """Return the part for a ConfigMap, Secret, Service or Ingress. Of a Secret it has only a digest."""
    kind, name = key_of(raw)
    if kind == "Secret":
        content = digest_text(raw.get("data") or {}).encode()
    elif kind == "ConfigMap":
        content = "".join(_config_lines(raw)).encode()
    else:
        spec = {k: v for k, v in (raw.get("spec") or {}).items() if k not in _ASSIGNED_FIELDS}
        content = _yaml({"annotations": _annotations(raw), "spec": spec})
    author, changed_ms = last_writer(raw)
    return Part(
        service=service,
        kind=ChangeKind.KUBERNETES,
        name=f"{kind} {name}",
        content=content,
        format=ContentFormat.SECRET if kind == "Secret" else ContentFormat.TEXT,
        author=author,
        changed_ms=changed_ms,
        fingerprints={PERMISSIONS: _exposure_digest(raw)} if kind in ("Service", "Ingress") else {},
    )


def needs_restart(workload: RawObject, key: ObjectKey) -> bool:
    """Check whether a workload's containers read a ConfigMap or Secret only when they start."""
    containers = containers_of(workload)
    mounts = (mount for it in containers for mount in it.get("volumeMounts") or ())
    updated = {it.get("name") for it in mounts if not it.get("subPath")}
    spec = pod_template(workload).get("spec") or {}
    volumes = [it for it in spec.get("volumes") or () if it.get("name") in updated]
    return key in set(referenced(spec)) - set(referenced(volumes))


def last_start_ms(workload: RawObject, objects: Objects) -> int:
    """Return when a pod or container of a workload last started, or 0."""
    selector = field(pod_template(workload), "metadata", "labels")
    times = [""]
    for (kind, _), pod in objects.items():
        if kind == "Pod" and _selects(selector, pod):
            times.append(pod["metadata"].get("creationTimestamp") or "")
            for status in field(pod, "status", "containerStatuses") or ():
                states = (
                    it for key in ("state", "lastState") for it in status.get(key, {}).values()
                )
                times += (it.get("startedAt") or "" for it in states)
    return unix_ms(max(times))


def last_writer(raw: RawObject) -> tuple[str, int]:
    """Return the field manager that last changed an object's content, and the time in milliseconds."""
    writes = [
        (unix_ms(it.get("time") or ""), str(it.get("manager", "")))
        for it in field(raw, "metadata", "managedFields") or ()
        if not it.get("subresource") and _writes_content(it)
    ]
    created_ms = unix_ms(field(raw, "metadata", "creationTimestamp") or "")
    at_ms, manager = max(writes, default=(created_ms, ""))
    return manager, at_ms


def digest_text(value: object) -> str:
    """Return the SHA-256 digest of a JSON value."""
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()


def _writes_content(entry: RawObject) -> bool:
    fields = entry.get("fieldsV1") or {}
    only_scales = set(fields.get("f:spec") or ()) == {"f:replicas"}
    # A rollback that only removes fields leaves its manager with none of the template.
    is_ours = entry.get("manager") == OWN_FIELD_MANAGER and "f:metadata" in fields
    return is_ours or not (only_scales or _CONTENT_FIELDS.isdisjoint(fields))


def _selects(selector: Mapping[str, str] | None, pod: RawObject) -> bool:
    labels = field(pod, "metadata", "labels") or {}
    return bool(selector) and (selector or {}).items() <= labels.items()


def _backends(ingress: RawObject) -> Iterator[str]:
    yield field(ingress, "spec", "defaultBackend", "service", "name")
    for rule in field(ingress, "spec", "rules") or ():
        for path in field(rule, "http", "paths") or ():
            yield field(path, "backend", "service", "name")


def _annotations(raw: RawObject) -> dict[str, str]:
    found = field(raw, "metadata", "annotations") or {}
    return {key: it for key, it in found.items() if not _NOISY_ANNOTATION.match(key)}


def _plain_template(workload: RawObject) -> dict[str, Any]:
    template = pod_template(workload)
    spec = dict(template.get("spec") or {})
    for key in spec.keys() & {"containers", "initContainers"}:
        spec[key] = [_plain_container(it) for it in spec[key] or ()]
    found = {
        "annotations": _annotations(template),
        "labels": field(template, "metadata", "labels"),
        "schedule": field(workload, "spec", "schedule"),
        "spec": spec,
    }
    return {key: it for key, it in found.items() if it}


def _plain_container(container: RawObject) -> dict[str, Any]:
    found = {key: it for key, it in container.items() if key not in {"image", "env"}}
    if references := [it for it in container.get("env") or () if "valueFrom" in it]:
        found["env"] = references
    # On one line, the value that follows a flag such as --password is masked.
    return found | {key: json.dumps(found[key]) for key in ("command", "args") if found.get(key)}


def _variables(containers: list[RawObject]) -> Iterator[str]:
    for index, container in enumerate(containers):
        prefix = f"{container['name']}." if index else ""
        for it in sorted(container.get("env") or (), key=lambda it: it["name"]):
            if "valueFrom" not in it:
                value = str(it.get("value", "")).replace("\n", "\\n")
                yield f"{prefix}{it['name']}={value}\n"


def _config_lines(config_map: RawObject) -> Iterator[str]:
    """Yield a ConfigMap's entries. Files keep their lines, so that a diff can show and mask each."""
    for key, value in sorted((config_map.get("data") or {}).items()):
        if "\n" in value:
            yield f"{key}: |\n"
            yield from (f"  {line}\n" for line in value.splitlines())
        else:
            yield f"{key}: {value}\n"
    for key, value in sorted((config_map.get("binaryData") or {}).items()):
        yield f"{key}: binary data {digest_text(value)}\n"


def _yaml(value: object) -> bytes:
    import yaml

    text: str = yaml.safe_dump(value, width=1_000_000, allow_unicode=True)
    return text.encode()
