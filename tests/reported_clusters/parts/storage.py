"""Claims and volumes, and workloads that mount them."""

from typing import Any

from tests.reported_clusters.objects import Thing, claim, make_event, other
from tests.reported_clusters.parts.changes import filled
from tests.reported_clusters.parts.workloads import existing, from_object, pod_specs


def mounts(made: list[Thing], *named: str) -> list[Thing]:
    """Add volumes from objects such as ``ConfigMap site`` to the workload, and those objects."""
    for spec in pod_specs(made):
        volumes = [from_object(*it.split()) for it in named]
        spec["volumes"] = [*spec.get("volumes", []), *volumes]
    return made + existing(named)


def keeps(made: list[Thing], claim_name: str) -> list[Thing]:
    """Add a claim as a volume of the workload's pods."""
    for spec in pod_specs(made):
        spec["volumes"] = [*spec.get("volumes", []), claim(claim_name)]
    return made


def volume_of(name: str, **source: Thing) -> list[Thing]:
    """Return the volume of the claim ``name``."""
    spec: Thing = {"claimRef": {"kind": "PersistentVolumeClaim", "name": name}} | source
    return other("PersistentVolume", f"pv-{name}", spec=spec, status={"phase": "Bound"})


def bound(name: str) -> list[Thing]:
    """Return a bound claim."""
    return other(
        "PersistentVolumeClaim",
        name,
        spec={"volumeName": f"pv-{name}"},
        status={"phase": "Bound"},
    )


def pending(name: str, reason: str, message: str) -> list[Thing]:
    """Return a pending claim."""
    event = make_event(reason, message)
    return other("PersistentVolumeClaim", name, event, status={"phase": "Pending"})


def stores(things: list[Thing], name: str = "data") -> list[Thing]:
    """Give each pod of the StatefulSet its own claim."""
    filled(things, "spec", volumeClaimTemplates=[{"metadata": {"name": name}}])
    for thing in things:
        if thing["kind"] == "Pod":
            own = {"claimName": f"{name}-{thing['metadata']['name']}"}
            volume = {"name": name, "persistentVolumeClaim": own}
            thing["spec"]["volumes"] = [*thing["spec"]["volumes"], volume]
    return things


def volume(name: str, **spec: Any) -> list[Thing]:
    """Return the volume of the claim ``name``."""
    claimed = {"claimRef": {"kind": "PersistentVolumeClaim", "name": name, "namespace": "shop"}}
    return other("PersistentVolume", f"pv-{name}", spec=claimed | spec, status={"phase": "Bound"})


def for_one_node(name: str) -> list[Thing]:
    """Return a claim with a ReadWriteOnce volume."""
    found = bound(name)
    found[0]["spec"]["accessModes"] = ["ReadWriteOnce"]
    return found
