"""Combines a workload's objects with what its owner reports into a service's parts. No I/O."""

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.changes.gitops import Synced, with_previous
from engine.integrations.kubernetes.changes.objects import (
    Objects,
    RawObject,
    field,
    last_start_ms,
    needs_restart,
    object_part,
    used_objects,
    workload_parts,
)
from engine.integrations.kubernetes.diagnosis.state import REVISION
from engine.integrations.kubernetes.owners import (
    HELM,
    helm_rollback_line,
    owner_from_metadata,
)
from engine.integrations.kubernetes.versions import ObjectKey
from engine.observe.changes.observer import ChangeOwner, Part

PartKey = tuple[str, ChangeKind, str]
Known = Mapping[PartKey, Part]
NEEDS_RESTART = "restart"
"""The key in ``Part.restore`` of an object that containers may read only when they start."""


def tracked_objects(
    service: str, workload: RawObject, objects: Objects, known: Known
) -> list[ObjectKey]:
    """Return the objects that a workload uses, and the Services and Ingresses that led to it before.

    A wrong selector disconnects a Service from the workload, and that change must still be seen.
    """
    earlier = (key for key in _known_objects(service, known) if key[0] in {"Service", "Ingress"})
    return list(dict.fromkeys((*used_objects(workload, objects), *earlier)))


def service_parts(
    service: str, binding: Kubernetes, workload: RawObject, objects: Objects, known: Known
) -> list[Part]:
    """Return the parts of a workload and of the objects that it uses, each with the name of its owner."""
    owner = owner_from_metadata(workload["metadata"])
    undo = "" if owner is not None or binding.is_left_alone else _undo_line(binding, workload)
    parts = [
        replace(it, owner=owner, undo_command=undo) for it in workload_parts(service, workload)
    ]
    for key in tracked_objects(service, workload, objects, known):
        if key not in objects:
            continue
        part = object_part(service, objects[key])
        before = known.get(part.key)
        is_new = before is not None and (before.content != part.content or not before.is_loaded)
        is_waiting = (
            is_new
            and needs_restart(workload, key)
            and last_start_ms(workload, objects) < part.changed_ms
        )
        own = owner_from_metadata(objects[key]["metadata"])
        parts.append(replace(part, owner=own, is_loaded=not is_waiting))
    return parts


def removed_parts(
    service: str, objects: Objects, listed_kinds: Collection[str], known: Known
) -> list[PartKey]:
    """Return the known objects of a service that no longer exist."""
    return [
        (service, ChangeKind.KUBERNETES, " ".join(key))
        for key in _known_objects(service, known)
        if key[0] in listed_kinds and key not in objects
    ]


def deployed_parts(parts: Sequence[Part], owner: ChangeOwner, known: Known) -> list[Part]:
    """Return the parts that ``owner`` has changed since the last reading."""
    return [
        it
        for it in parts
        if it.owner == owner
        and it.key in known
        and known[it.key].content != it.content
        and not _is_manual(it)
    ]


def under_helm(
    parts: Sequence[Part],
    binding: Kubernetes,
    owner: ChangeOwner,
    release: Part | None,
    known: Known,
) -> list[Part]:
    """Make the parts of a Helm release restorable. ``release`` is None if Helm cannot be queried."""
    if release is None:
        undo = helm_rollback_line(binding, owner)
        return [replace(it, undo_command=undo) if it.owner == owner else it for it in parts]
    if binding.is_left_alone:
        release = replace(release, restore={})
    found = []
    for part in parts:
        restore = {HELM: owner.name} if release.restore else {}
        if restore and part.name.startswith(("ConfigMap ", "Secret ")):
            restore[NEEDS_RESTART] = "1"
        owned = replace(
            part, owner=release.owner, undo_command=release.undo_command, restore=restore
        )
        found.append(owned if part.owner == owner else part)
    deployed = deployed_parts(parts, owner, known)
    changed_ms = min((it.changed_ms for it in deployed), default=0)
    is_loaded = any(it.is_loaded for it in deployed) or all(it.is_loaded for it in parts)
    return [*found, replace(release, changed_ms=changed_ms, is_loaded=is_loaded)]


def under_gitops(
    parts: Sequence[Part], owner: ChangeOwner, synced: Synced, known: Known
) -> list[Part]:
    """Add the repository and commit to the parts that Argo CD or Flux owns, and a part for the revision."""
    service, kind = parts[0].service, ChangeKind(owner.tool)
    before = known.get((service, kind, owner.name))
    source = with_previous(synced.owner, before.owner if before else None)
    deployed = deployed_parts(parts, owner, known)
    revision = Part(
        service=service,
        kind=kind,
        name=owner.name,
        content=f"revision: {synced.version}\n".encode(),
        version=synced.version,
        author=synced.author,
        changed_ms=min((it.changed_ms for it in deployed), default=0),
        owner=source,
    )
    if before is not None and not deployed and not synced.is_specific:
        revision = replace(before, owner=source)
    # No commit is to blame for an edit in the cluster.
    uncommitted = replace(source, revision="", previous="")
    owned = (
        replace(it, owner=uncommitted if _is_manual(it) else source) if it.owner == owner else it
        for it in parts
    )
    return [*owned, revision]


def _undo_line(binding: Kubernetes, workload: RawObject) -> str:
    """Return the command that returns a workload without an owner to its current template."""
    revision = str(field(workload, "metadata", "annotations", REVISION))
    generation = field(workload, "metadata", "generation")
    is_known = (
        revision.isdecimal() and field(workload, "status", "observedGeneration") == generation
    )
    return binding.undo_line + (f" --to-revision={revision}" if is_known else "")


def _is_manual(part: Part) -> bool:
    return part.author.startswith("kubectl")


def _known_objects(service: str, known: Known) -> list[ObjectKey]:
    names = (key[2] for key in known if key[:2] == (service, ChangeKind.KUBERNETES))
    return [(kind, name) for kind, _, name in (it.partition(" ") for it in names)]
