"""Workloads, and the containers, variables and accounts in their templates."""

from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from tests.reported_clusters.objects import Thing, container, other, pod, service, workload
from tests.reported_clusters.parts.changes import marked


def run_by(name: str, **fields: Any) -> list[Thing]:
    """Return a pod's container with extra spec fields."""
    return [{"name": "app", "image": f"{name}:2"} | fields]


def with_limit(memory: str) -> Thing:
    """Return the resources of a container with only a limit, which also becomes its request."""
    return {"limits": {"memory": memory}, "requests": {"memory": memory}}


def pod_specs(made: list[Thing]) -> Iterator[Thing]:
    """Yield the pod specs of the pods and of their controllers' templates."""
    for thing in made:
        if thing["kind"] == "Pod":
            yield thing["spec"]
        elif "template" in thing.get("spec", {}):
            thing["spec"] = deepcopy(thing["spec"])
            yield thing["spec"]["template"]["spec"]
        elif thing["kind"] == "CronJob":
            thing["spec"] = deepcopy(thing["spec"])
            yield thing["spec"]["jobTemplate"]["spec"]["template"]["spec"]


def with_container_fields(made: list[Thing], **container_fields: Any) -> list[Thing]:
    """Add fields to the container of the workload's pods."""
    for spec in pod_specs(made):
        first, *rest = spec.get("containers", [{"name": "app"}])
        spec["containers"] = [first | container_fields, *rest]
    return made


def placed(made: list[Thing], **spec_fields: Any) -> list[Thing]:
    """Add fields to the workload's pod spec."""
    for spec in pod_specs(made):
        spec |= spec_fields
    return made


def existing(named: tuple[str, ...]) -> list[Thing]:
    return [thing for it in named for thing in other(*it.split())]


def reads(made: list[Thing], *named: str) -> list[Thing]:
    """Add variables from objects such as ``Secret site`` to the workload, and those objects."""
    sources = {"Secret": "secretRef", "ConfigMap": "configMapRef"}
    pairs = [it.split() for it in named]
    with_container_fields(made, envFrom=[{sources[kind]: {"name": name}} for kind, name in pairs])
    return made + existing(named)


def acts_as(made: list[Thing], account: str) -> list[Thing]:
    """Run the workload under its own service account, and add that account."""
    return placed(made, serviceAccountName=account) + other("ServiceAccount", account)


def configured(made: list[Thing], name: str, **data: str) -> list[Thing]:
    """Put ``data`` into the ConfigMap ``name``."""
    for thing in made:
        if (thing["kind"], thing["metadata"]["name"]) == ("ConfigMap", name):
            thing["data"] = data
    return made


def from_object(kind: str, name: str) -> Thing:
    """Return a pod volume from a Secret or ConfigMap."""
    if kind == "Secret":
        return {"name": name, "secret": {"secretName": name}}
    return {"name": name, "configMap": {"name": name}}


def by_default(things: list[Thing]) -> list[Thing]:
    """Make the workload use the namespace's default service account."""
    for thing in things:
        if thing["kind"] == "Pod":
            thing["spec"] = thing["spec"] | {"serviceAccountName": "default"}
    return things + other("ServiceAccount", "default")


def from_node(**paths: str) -> list[Thing]:
    """Return hostPath volumes."""
    return [{"name": name, "hostPath": {"path": path}} for name, path in paths.items()]


def mounted(**paths: str) -> list[Thing]:
    """Return a container's volume mounts."""
    return [{"name": name.replace("_", "-"), "mountPath": path} for name, path in paths.items()]


def collector(*pods: Thing, **paths: str) -> list[Thing]:
    """Return a log collector that runs on each node."""
    made = with_container_fields(
        workload("collector", *pods, kind="DaemonSet"),
        resources={"limits": {"memory": "200Mi"}, "requests": {"cpu": "100m", "memory": "200Mi"}},
        volumeMounts=mounted(logs="/var/log", containers="/var/lib/docker/containers", **paths),
    )
    volumes = from_node(logs="/var/log", containers="/var/lib/docker/containers")
    return by_default(placed(made, volumes=volumes))


def login(*variables: str, of: str) -> list[Thing]:
    """Return container variables, each from a key of the Secret ``of``."""
    return [
        {
            "name": it.upper().replace("-", "_"),
            "valueFrom": {"secretKeyRef": {"name": of, "key": it}},
        }
        for it in variables
    ]


def named(**values: str) -> Thing:
    """Return container variables with these values."""
    return {"env": [{"name": name, "value": value} for name, value in values.items()]}


def equipped(
    things: list[Thing], *beside: Thing, runs: Thing | None = None, **spec: Any
) -> list[Thing]:
    """Add containers, volumes and other spec fields to the workload's template and pods."""
    first = {"name": "app"} | things[0]["spec"]["template"]["spec"]["containers"][0]
    pod_spec = {"containers": [first | (runs or {}), *beside]} | spec
    for thing in things:
        if thing["kind"] == "Pod":
            thing["spec"] = thing["spec"] | deepcopy(pod_spec)
        elif "template" in thing.get("spec", {}):
            thing["spec"] = deepcopy(thing["spec"])
            thing["spec"]["template"]["spec"] |= deepcopy(pod_spec)
    return things


def healthy(*names: str, kind: str = "Deployment", pods: int = 1) -> list[Thing]:
    """Return workloads whose pods are all running."""
    return [
        thing
        for name in names
        for thing in workload(name, *(pod(container()) for _ in range(pods)), kind=kind)
    ]


def variable(name: str, source: str, of: str, key: str) -> Thing:
    """Return a variable from an object's key. ``source`` is ``secretKeyRef`` or ``configMapKeyRef``."""
    return {"name": name, "valueFrom": {source: {"name": of, "key": key}}}


def overdue(things: list[Thing]) -> list[Thing]:
    """Mark the Deployment as having exceeded its progress deadline."""
    name = things[0]["metadata"]["name"]
    late = {
        "type": "Progressing",
        "status": "False",
        "reason": "ProgressDeadlineExceeded",
        "message": f'ReplicaSet "{name}-2" has timed out progressing.',
    }
    things[0]["status"] = {"conditions": [late]}
    return things


def registry_login(name: str) -> list[Thing]:
    return other("Secret", name, type="kubernetes.io/dockerconfigjson")


def completed(name: str) -> list[Thing]:
    """Return a completed Job."""
    done = pod(container(ended=(0, "Completed")), status={"phase": "Succeeded"})
    return workload(name, done, kind="Job")


def reading(image: str, source: str, name: str) -> list[Thing]:
    """Return a container that gets its variables from a ``secretRef`` or ``configMapRef``."""
    return [{"name": "app", "image": image, "envFrom": [{source: {"name": name}}]}]


def newly(made: list[Thing], **container_fields: Any) -> list[Thing]:
    """Add container fields to the Deployment's new release only."""
    old = f"{made[0]['metadata']['name']}-1"
    with_container_fields(
        [it for it in made if not it["metadata"]["name"].startswith(old)], **container_fields
    )
    return made


def probed(path: str, port: int | str, **timing: int) -> Thing:
    return {"httpGet": {"path": path, "port": port}} | timing


def detailed(
    things: list[Thing], *names: str, template: Thing | None = None, **fields: object
) -> list[Thing]:
    """Add container or pod fields to the named templates, or to all of them."""
    for thing in things:
        if "template" not in thing.get("spec", {}) or (
            names and thing["metadata"]["name"] not in names
        ):
            continue
        thing["spec"] = deepcopy(thing["spec"])
        made = thing["spec"]["template"]["spec"]
        made["containers"][0] |= fields
        made |= template or {}
    return things


def replaces(
    things: list[Thing], surge: int | str = "25%", unavailable: int | str = "25%"
) -> list[Thing]:
    """Return a Deployment with a rolling update strategy and its limits."""
    how = {"maxSurge": surge, "maxUnavailable": unavailable}
    things[0]["spec"] = things[0]["spec"] | {
        "strategy": {"type": "RollingUpdate", "rollingUpdate": how}
    }
    return things


def scheduled(
    name: str, run: str, *pods: Thing, events: tuple[Thing, ...] = (), **fields: object
) -> list[Thing]:
    """Return a CronJob with one run."""
    job = detailed(workload(run, *pods, kind="Job", events=events), **fields)
    owner = {"kind": "CronJob", "name": name, "uid": f"CronJob/{name}"}
    made = {"spec": {"template": job[0]["spec"]["template"]}}
    cron = other("CronJob", name, spec={"schedule": "0 * * * *", "jobTemplate": made}, status={})
    return cron + marked(job, ownerReferences=[owner])


def ported(name: str, port: int, addresses: int) -> list[Thing]:
    """Return a Service whose port equals its target port."""
    found = service(name, {"app": name}, addresses)
    found[0]["spec"]["ports"] = [{"port": port, "targetPort": port}]
    for subset in found[1]["subsets"]:
        subset["ports"] = [{"port": port}]
    return found


def stopped(name: str) -> list[Thing]:
    """Return a Deployment that is scaled to zero."""
    made = workload(name)
    for it in made:
        it["spec"]["replicas"] = 0
    return made
