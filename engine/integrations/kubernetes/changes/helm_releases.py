"""Helm releases: the part that stands for a revision, and whether a rollback is safe. No I/O."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.changes.objects import (
    RawObject,
    digest_text,
    field,
    key_of,
    pod_template,
)
from engine.integrations.kubernetes.owners import HELM, helm_rollback_line
from engine.observe.changes.observer import ChangeOwner, ContentFormat, Part

DEPLOYED = "deployed"
_WORKLOADS = ("Deployment ", "StatefulSet ", "DaemonSet ")
_MIGRATES = re.compile(
    r"migrat|alembic|flyway|liquibase|schema|\bdb[ :_-](up|prep|sync|push)", re.IGNORECASE
)


class Revision(msgspec.Struct, frozen=True):
    """One line of ``helm list`` or ``helm history``."""

    revision: int
    status: str
    chart: str = ""
    name: str = ""

    @property
    def is_pending(self) -> bool:
        """Whether a Helm command is still working on the revision, or was interrupted."""
        return self.status.startswith("pending") or self.status == "uninstalling"


class Contents(NamedTuple):
    """What one revision of a release deploys."""

    digests: Mapping[str, str]
    """The digest of each object, by kind and name."""
    migrations: tuple[str, ...]
    """The objects that run on an upgrade and may migrate a database."""


def revisions_in(output: str) -> list[Revision]:
    """Parse the JSON output of ``helm list`` or ``helm history``.

    Raises:
        DecodeError: The output cannot be parsed.
    """
    return msgspec.json.decode(output, type=list[Revision], strict=False)


def contents_of(manifest: str, hooks: str) -> Contents:
    """Summarize the output of ``helm get manifest`` and ``helm get hooks``.

    Raises:
        ValueError: The output is not YAML.
    """
    objects = {" ".join(key_of(it)): it for text in (manifest, hooks) for it in _documents(text)}
    return Contents(
        {title: digest_text(_without_labels(title, it)) for title, it in objects.items()},
        tuple(title for title, it in objects.items() if _may_migrate(it)),
    )


def _without_labels(title: str, document: RawObject) -> RawObject:
    """Leave out a Secret's metadata, so that a new chart version does not look like a rotation."""
    if not title.startswith("Secret "):
        return document
    return {key: it for key, it in document.items() if key != "metadata"}


def release_part(
    service: str,
    binding: Kubernetes,
    release: ChangeOwner,
    revision: Revision,
    contents: Contents,
    known: Part | None,
) -> Part:
    """Return the part for a revision. A rollback gives the content of the revision that it restores."""
    number = str(revision.revision)
    part = Part(
        service=service,
        kind=ChangeKind.HELM,
        name=release.name,
        content=json.dumps(contents.digests, sort_keys=True).encode(),
        format=ContentFormat.SECRET,  # A short password could be guessed from its object's digest.
        version=f"revision {number} ({revision.chart})",
        author=HELM,
        restore={HELM: release.name, "namespace": release.namespace, "revision": number},
        undo_command=helm_rollback_line(binding, release, number),
        owner=replace(release, revision=number),
    )
    if known is None or known.content == part.content:
        return part
    lines = [
        *(f"Changed in the release: {it}" for it in changed_objects(known, part)),
        *(f"{it} runs on an upgrade and may migrate a database." for it in contents.migrations),
    ]
    return replace(part, details="\n".join(lines), has_migration=bool(contents.migrations))


def changed_objects(first: Part, second: Part) -> list[str]:
    """Return the kind and name of each object that differs between two revisions' parts."""
    before, after = json.loads(first.content), json.loads(second.content)
    return sorted(it for it in {*before, *after} if before.get(it) != after.get(it))


def rollback_objection(
    binding: Kubernetes, current: Part, saved: Part, history: list[Revision]
) -> str:
    """Return why a release must not be rolled back to ``saved``, and the next step, or else ""."""
    name, seen, target = current.name, int(current.restore["revision"]), saved.restore["revision"]
    see = f"see helm history {name} --namespace {current.restore['namespace']}"
    newest = max(history, key=lambda it: it.revision, default=None)
    if newest is None or all(str(it.revision) != target for it in history):
        return f"Helm no longer has revision {target} of {name}; deploy that version again"
    if newest.revision != seen:
        return f"revision {newest.revision} of {name} appeared after the undo was planned; {see}"
    if newest.is_pending:
        return (
            f"the Helm release {name} is {newest.status}; wait for that command, or if it was "
            f"interrupted, run: {saved.undo_command}"
        )
    own = f"{binding.kind} {binding.deployment}"
    others = [
        it for it in changed_objects(current, saved) if it.startswith(_WORKLOADS) and it != own
    ]
    if others and seen - int(target) > 1:
        return f"a rollback of several revisions would also take back {others[0]}; {see}"
    return ""


def _documents(text: str) -> Iterator[RawObject]:
    import yaml

    try:
        # This loader leaves every scalar a string, so it accepts whatever Helm's parser accepted.
        loader = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
        found = list(yaml.load_all(text, Loader=loader))
    except yaml.YAMLError:
        raise ValueError("helm printed a manifest that is not YAML") from None
    return (it for it in found if field(it, "kind") and field(it, "metadata", "name"))


def _may_migrate(raw: RawObject) -> bool:
    """Count every job of an upgrade, because nothing shows what a job does."""
    hook = field(raw, "metadata", "annotations", "helm.sh/hook")
    if hook is not None:
        return raw["kind"] in {"Job", "Pod"} and "upgrade" in hook
    first = field(pod_template(raw), "spec", "initContainers") or ()
    commands = (f"{it.get('name')} {it.get('command')} {it.get('args')}" for it in first)
    return raw["kind"] == "Job" or any(
        _MIGRATES.search(re.sub(r"', '", " ", it)) for it in commands
    )
