"""Finds the repository and the commit that Argo CD or Flux has deployed to a workload. No I/O."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.integrations.kubernetes.changes.objects import RawObject, field
from engine.integrations.kubernetes.owners import (
    ARGO_CD,
    FLUX_HELM_RELEASE,
    FLUX_KUSTOMIZATION,
    owner_from_metadata,
)
from engine.observe.changes.observer import ChangeOwner

APPLICATIONS = "applications.argoproj.io"
KUSTOMIZATIONS = f"kustomizations.{FLUX_KUSTOMIZATION}"
HELM_RELEASES = f"helmreleases.{FLUX_HELM_RELEASE}"
GIT_REPOSITORIES = "gitrepositories.source.toolkit.fluxcd.io"
_COMMIT = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")


class Synced(NamedTuple):
    """What a GitOps tool has deployed, or is deploying."""

    owner: ChangeOwner
    version: str
    """A short name of the deployed commits and chart versions."""
    author: str = ""
    is_specific: bool = False
    """Whether a new version means that objects were deployed. Flux reports every commit of a repository."""


def owner_queries(workload: RawObject) -> str:
    """Return the kinds for ``kubectl get`` that describe the GitOps owner of a workload."""
    owner = owner_from_metadata(workload["metadata"])
    if owner is not None and owner.tool == ARGO_CD:
        return APPLICATIONS
    charts = (HELM_RELEASES,) if _has_helm_release(workload) else ()
    return ",".join((*charts, KUSTOMIZATIONS, GIT_REPOSITORIES))


def synced(owner: ChangeOwner, workload: RawObject, listed: Sequence[RawObject]) -> Synced | None:
    """Return what ``owner`` has deployed, or None if ``listed`` lacks its object."""
    if owner.tool == ARGO_CD:
        return _application(owner, listed)
    if _has_helm_release(workload):
        return _helm_release(owner, listed)
    return _kustomization(owner, listed)


def with_previous(owner: ChangeOwner, known: ChangeOwner | None) -> ChangeOwner:
    """Add the commit that was deployed before, from the last reading, unless the tool records it."""
    if owner.previous or known is None or known.repository != owner.repository:
        return owner
    is_same = known.revision == owner.revision
    return replace(owner, previous=known.previous if is_same else known.revision)


def _has_helm_release(workload: RawObject) -> bool:
    return bool(field(workload, "metadata", "labels", f"{FLUX_HELM_RELEASE}/name"))


def _find(listed: Sequence[RawObject], kind: str, name: str, namespace: str) -> RawObject | None:
    found = [
        it
        for it in listed
        if (it["kind"], it["metadata"]["name"]) == (kind, name)
        and namespace in {"", it["metadata"].get("namespace")}
    ]
    return found[0] if len(found) == 1 else None


def _application(
    owner: ChangeOwner, listed: Sequence[RawObject], *, follows_parent: bool = True
) -> Synced | None:
    app = _find(listed, "Application", owner.name, owner.namespace)
    if app is None:
        return None
    owner = replace(owner, namespace=app["metadata"].get("namespace", ""))
    # status.sync has the commit that Argo CD compares with, which it may never have deployed.
    state, history = field(app, "status", "operationState"), field(app, "status", "history") or []
    operation = field(state, "operation", "sync")
    records = [*history[-1:]]
    if not field(operation, "dryRun"):
        records = [field(state, "syncResult"), operation, *records]
    revisions = next(filter(None, map(_revisions, records)), [])
    earlier = next((it for it in map(_revisions, reversed(history)) if it != revisions), [])
    sources = field(app, "spec", "sources") or [field(app, "spec", "source") or {}]
    commits = [
        (source, revision, earlier[index] if len(earlier) == len(revisions) else "")
        for index, (source, revision) in enumerate(zip(sources, revisions, strict=False))
        if not source.get("chart") and _COMMIT.fullmatch(revision)
    ]
    moved = [it for it in commits if it[1] != it[2]]
    parent = owner_from_metadata(app["metadata"]) if follows_parent else None
    if moved or (commits and not earlier):
        source, revision, previous = (moved or commits)[0]
        owner = replace(
            owner,
            repository=_without_credentials(source.get("repoURL", "")),
            path=source.get("path", ""),
            revision=revision,
            previous=previous if _COMMIT.fullmatch(previous) else "",
            branch=source.get("targetRevision", ""),
        )
    elif parent is not None and parent.tool == ARGO_CD:
        # A chart's version and values are in the repository of the application that declares this one.
        declared = _application(parent, listed, follows_parent=False)
        owner = _with_source(owner, declared.owner) if declared else owner
    return Synced(
        owner,
        ", ".join(it[:12] if _COMMIT.fullmatch(it) else it for it in revisions),
        field(state, "operation", "initiatedBy", "username") or "",
        is_specific=field(state, "phase") == "Succeeded",
    )


def _revisions(record: RawObject | None) -> list[str]:
    return list(field(record, "revisions") or filter(None, [field(record, "revision")]))


def _kustomization(owner: ChangeOwner, listed: Sequence[RawObject]) -> Synced | None:
    found = _find(listed, "Kustomization", owner.name, owner.namespace)
    if found is None:
        return None
    # The applied revision stays behind while the health checks of a bad commit fail.
    revision = field(found, "status", "lastAttemptedRevision")
    revision = revision or field(found, "status", "lastAppliedRevision") or ""
    reference, path = field(found, "spec", "sourceRef"), field(found, "spec", "path") or ""
    owner = _from_git(owner, reference, path, revision, listed)
    return Synced(owner, owner.revision[:12] or revision)


def _helm_release(owner: ChangeOwner, listed: Sequence[RawObject]) -> Synced | None:
    found = _find(listed, "HelmRelease", owner.name, owner.namespace)
    if found is None:
        return None
    chart = field(found, "spec", "chart", "spec")
    from_chart = _from_git(
        owner, field(chart, "sourceRef"), field(chart, "chart") or "", "", listed
    )
    parent = owner_from_metadata(found["metadata"])
    declared = _kustomization(parent, listed) if parent is not None else None
    owner = from_chart
    if declared is not None and declared.owner.repository:
        owner = _with_source(owner, declared.owner)
        if from_chart.repository == owner.repository:
            owner = replace(owner, path="")  # The chart or its values may have changed.
        elif from_chart.repository:
            owner = replace(owner, revision="")  # The change may come from either repository.
    newest = max(field(found, "status", "history") or [{}], key=lambda it: it.get("version", 0))
    version = field(found, "status", "lastAttemptedRevision") or newest.get("chartVersion", "")
    values = field(found, "status", "lastAttemptedConfigDigest") or newest.get("configDigest", "")
    # A few digits tell versions apart, and are too few to confirm a guessed password.
    return Synced(owner, f"chart {version}, values {values[-4:]}".removesuffix(", values "))


def _from_git(
    owner: ChangeOwner,
    reference: RawObject | None,
    path: str,
    revision: str,
    listed: Sequence[RawObject],
) -> ChangeOwner:
    """Add the repository and commit of a Flux source. ``revision`` looks like ``main@sha1:COMMIT``."""
    if reference is None or reference.get("kind") != "GitRepository":
        return owner
    namespace = reference.get("namespace") or owner.namespace
    source = _find(listed, "GitRepository", reference.get("name", ""), namespace)
    revision = revision or field(source, "status", "artifact", "revision") or ""
    commit = re.split(r"[:/]", revision)[-1]
    followed = field(source, "spec", "ref") or {}
    names = (followed.get(it) for it in ("commit", "name", "semver", "tag", "branch"))
    return replace(
        owner,
        repository=_without_credentials(field(source, "spec", "url") or ""),
        path=path.removeprefix("./"),
        revision=commit if _COMMIT.fullmatch(commit) else "",
        branch=next(filter(None, names), ""),
    )


def _with_source(owner: ChangeOwner, source: ChangeOwner) -> ChangeOwner:
    return replace(source, tool=owner.tool, name=owner.name, namespace=owner.namespace)


def _without_credentials(url: str) -> str:
    url = re.sub(r"^(https?://).*@", r"\1", url.partition("?")[0])
    return re.sub(r"^(\w+://[^:/@]*):.*@", r"\1@", url)
