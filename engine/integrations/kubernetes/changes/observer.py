"""The observer of Kubernetes workloads, of the objects that they use and of their owners' revisions."""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import Any

from engine.core.installation import COMMAND
from engine.core.types import ChangeKind
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.changes import gitops, helm
from engine.integrations.kubernetes.changes.helm_releases import (
    DEPLOYED,
    Contents,
    Revision,
    release_part,
)
from engine.integrations.kubernetes.changes.objects import (
    RawObject,
    key_of,
    objects_in,
    pod_template,
    referenced,
)
from engine.integrations.kubernetes.changes.parts import (
    Known,
    PartKey,
    deployed_parts,
    removed_parts,
    service_parts,
    under_gitops,
    under_helm,
)
from engine.integrations.kubernetes.owners import HELM, TOOL_NAMES, owner_from_metadata
from engine.integrations.kubernetes.read import REQUEST_TIMEOUT_S
from engine.integrations.kubernetes.versions import ObjectKey, listed_versions
from engine.observe.changes.observer import ChangeOwner, Observer, Part, PartsReading
from engine.observe.checks.collector import CheckContext, CheckUnavailableError
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError

REFRESH_S = 60.0
"""Interval of the queries in a namespace with Secrets or owners, which the state reader does not list."""
IDLE_REFRESH_S = 600.0
RETRY_S = 10.0
"""Interval of the queries after a failure, and while a Helm command is running."""
_USED_KINDS = {
    "ConfigMap": "configmaps",
    "Service": "services",
    "Ingress": "ingresses.networking.k8s.io",
}
_FORBIDDEN = re.compile(r'cannot (?:list|get) resource "([a-z]{1,60})"')
_PERMISSIONS = f"{COMMAND} connect --print-permissions"


class NamespaceObserver(Observer):
    """Reads the monitored workloads of one namespace whenever the state reader has seen them change."""

    interval_s = 2.0

    def __init__(self, bindings: Mapping[str, Kubernetes]) -> None:
        """Observe the workloads in ``bindings``, which are all in one namespace."""
        self._bindings = bindings
        self._one = next(iter(bindings.values()))
        context = f" of {self._one.context}" if self._one.context else ""
        self.name = f"Kubernetes objects in {self._one.namespace}{context}"
        self._versions = listed_versions(self._one)
        self._watched: set[ObjectKey] = set()
        self._watched_kinds: Collection[str] = ()
        self._listed: Mapping[ObjectKey, str] = {}
        self._invalidations = 0
        self._due_s = 0.0
        self._error = ""
        self._unreadable: list[str] = []
        self._remedies: dict[str, str] = {}
        self._contents: dict[tuple[ChangeOwner, Revision], Contents] = {}

    def read(self, context: CheckContext, known: Known) -> PartsReading:
        """Query the cluster if anything has moved or a refresh is due. Otherwise report no part."""
        listed, invalidations = self._versions.current(), self._versions.invalidations
        has_moved = self._relevant(listed) != self._relevant(self._listed)
        if has_moved or invalidations != self._invalidations or time.monotonic() >= self._due_s:
            self._listed, self._invalidations = listed, invalidations
            self._error, self._due_s = "the last reading failed", time.monotonic() + RETRY_S
            query = _NamespaceQuery(self._bindings, known, self._contents)
            try:
                reading = asyncio.run(query.read())
            except StateUnavailableError as error:
                self._error = str(error)
            else:
                self._error, self._unreadable = "", list(reading.unreadable)
                self._remedies = reading.remedies
                self._watched, self._contents = query.watched, query.contents
                is_waiting = not all(it.is_loaded for it in reading.parts)
                self._watched_kinds = ("Service", "Ingress", *(["Pod"] if is_waiting else []))
                self._due_s = time.monotonic() + query.refresh_s
                return reading
        if self._error:
            raise CheckUnavailableError(self._error)
        return PartsReading(unreadable=tuple(self._unreadable), remedies=self._remedies)

    def _relevant(self, listed: Mapping[ObjectKey, str]) -> dict[ObjectKey, str]:
        kinds, watched = self._watched_kinds, self._watched
        return {key: it for key, it in listed.items() if key in watched or key[0] in kinds}


class _NamespaceQuery:
    """One reading of a namespace. Services that share a query share its result."""

    def __init__(
        self,
        bindings: Mapping[str, Kubernetes],
        known: Known,
        cached: Mapping[tuple[ChangeOwner, Revision], Contents],
    ) -> None:
        self._bindings, self._known, self._cached = bindings, known, cached
        self._one = next(iter(bindings.values()))
        self._objects: dict[ObjectKey, RawObject] = {}
        self._listed_kinds: set[str] = set()
        self._unreadable: list[str] = []
        self._remedies: dict[str, str] = {}
        self._queries: dict[object, asyncio.Future[Any]] = {}
        self.watched: set[ObjectKey] = {(it.kind, it.deployment) for it in bindings.values()}
        self.contents: dict[tuple[ChangeOwner, Revision], Contents] = {}
        self.refresh_s = IDLE_REFRESH_S

    async def read(self) -> PartsReading:
        """Read the objects, and then their owners, which record a revision before they apply it."""
        await self._read_objects()
        found = {
            service: self._objects[it.kind, it.deployment]
            for service, it in self._bindings.items()
            if (it.kind, it.deployment) in self._objects
        }
        used = {key for it in found.values() for key in referenced(pod_template(it).get("spec"))}
        self.watched |= used
        await self._read_secrets(sorted(name for kind, name in used if kind == "Secret"))
        parts = await asyncio.gather(*(self._parts(*it) for it in found.items()))
        removed: list[PartKey] = []
        for service in found:
            gone = removed_parts(service, self._objects, self._listed_kinds, self._known)
            # Only the Secrets that are still in use were queried.
            removed += (
                it
                for it in gone
                if not it[2].startswith("Secret ") or ("Secret", it[2].partition(" ")[2]) in used
            )
        return PartsReading(
            parts=tuple(it for own in parts for it in own),
            removed=tuple(removed),
            unreadable=tuple(dict.fromkeys(self._unreadable)),
            remedies=self._remedies,
        )

    async def _read_objects(self) -> None:
        kinds = {it.kind: f"{it.kind.lower()}s" for it in self._bindings.values()} | _USED_KINDS
        listed, forbidden = await _get(self._one.kubectl, ",".join(kinds.values()))
        self._objects = {key_of(it): it for it in listed}
        self._listed_kinds = {k for k, it in kinds.items() if it.partition(".")[0] not in forbidden}
        if forbidden:
            self._unreadable.append(
                f"Changes to {', '.join(forbidden)} in {self._one.namespace} cannot be seen without "
                "permission to list them."
            )
            self._remedies[self._unreadable[-1]] = f"See {_PERMISSIONS}."

    async def _read_secrets(self, names: Sequence[str]) -> None:
        if not names:
            return
        listed, forbidden = await _get(self._one.kubectl, "secrets", "--ignore-not-found", *names)
        self._objects |= {key_of(it): it for it in listed}
        if listed or not forbidden:
            self._refresh_within(REFRESH_S)
        if forbidden:
            self._unreadable.append(f"Changes to Secrets in {self._one.namespace} cannot be seen.")
            self._remedies[self._unreadable[-1]] = (
                "That needs permission to read their values, which is not granted by default."
            )
        else:
            self._listed_kinds.add("Secret")

    async def _parts(self, service: str, workload: RawObject) -> list[Part]:
        binding, owner = self._bindings[service], owner_from_metadata(workload["metadata"])
        parts = service_parts(service, binding, workload, self._objects, self._known)
        if not all(it.is_loaded for it in parts):
            # Pods are most of a namespace's data, and only they show whether a change is in use.
            pods, _ = await self._shared(("pods",), lambda: _get(self._one.kubectl, "pods"))
            objects = self._objects | {key_of(it): it for it in pods}
            parts = service_parts(service, binding, workload, objects, self._known)
        if owner is None:
            return parts
        self._refresh_within(REFRESH_S)
        try:
            if owner.tool == HELM:
                release = await self._release(service, owner, parts)
                return under_helm(parts, binding, owner, release, self._known)
            return under_gitops(parts, owner, await self._synced(owner, workload), self._known)
        except StateUnavailableError as error:
            tool = TOOL_NAMES[owner.tool]
            is_passing = "did not respond" in str(error) or "unreachable" in str(error)
            if is_passing and (service, ChangeKind.HELM, owner.name) in self._known:
                raise  # A change that is saved without its revision could not be rolled back.
            self._unreadable.append(
                f"The {tool} revisions of {owner.name} cannot be seen: {error}."
            )
            return under_helm(parts, binding, owner, None, {}) if owner.tool == HELM else parts

    async def _release(self, service: str, owner: ChangeOwner, parts: Sequence[Part]) -> Part:
        """Return the part for the Helm revision whose objects the cluster has."""
        binding, known = (
            self._bindings[service],
            self._known.get((service, ChangeKind.HELM, owner.name)),
        )
        namespace = owner.namespace
        releases = await self._shared(namespace, lambda: helm.newest_revisions(binding, namespace))
        if (revision := releases.get(owner.name)) is None:
            raise StateUnavailableError(f"helm lists no such release in {namespace}")
        is_new = (
            known is not None and known.owner and known.owner.revision != str(revision.revision)
        )
        if revision.is_pending or (is_new and revision.status == DEPLOYED):
            self._refresh_within(RETRY_S)  # Helm may have applied more since the objects were read.
        # An upgrade that waits for a hook, or that failed in one, has not applied its objects.
        if revision.status != DEPLOYED and not deployed_parts(parts, owner, self._known):
            if known is not None:
                return known
            earlier = (it for it in await helm.history(binding, owner) if it.status == DEPLOYED)
            revision = next(earlier, revision)
        key, number = (owner, revision), revision.revision
        if key in self._cached:
            self.contents[key] = self._cached[key]
        else:
            self.contents[key] = await self._shared(
                key, lambda: helm.contents(binding, owner, number)
            )
        return release_part(service, binding, owner, revision, self.contents[key], known)

    async def _synced(self, owner: ChangeOwner, workload: RawObject) -> gitops.Synced:
        kinds = gitops.owner_queries(workload)
        listed, forbidden = await self._shared(
            kinds, lambda: _get(self._one.anywhere, kinds, "--all-namespaces")
        )
        if forbidden:
            raise StateUnavailableError(
                f"no permission to list {', '.join(forbidden)} in all namespaces; see {_PERMISSIONS}"
            )
        if (found := gitops.synced(owner, workload, listed)) is None:
            raise StateUnavailableError(
                "this cluster does not have exactly one object of that name"
            )
        return found

    def _shared[Result](
        self, key: object, query: Callable[[], Awaitable[Result]]
    ) -> Awaitable[Result]:
        if key not in self._queries:
            self._queries[key] = asyncio.ensure_future(query())
        return self._queries[key]

    def _refresh_within(self, seconds: float) -> None:
        self.refresh_s = min(self.refresh_s, seconds)


def kubernetes_observers(bindings: Mapping[str, object]) -> list[NamespaceObserver]:
    """Return one observer for each namespace with monitored workloads."""
    namespaces: dict[tuple[str, ...], dict[str, Kubernetes]] = {}
    for service, it in bindings.items():
        if isinstance(it, Kubernetes):
            namespaces.setdefault(it.kubectl, {})[service] = it
    return [NamespaceObserver(it) for it in namespaces.values()]


async def _get(kubectl: Sequence[str], *what: str) -> tuple[list[RawObject], list[str]]:
    """Return the objects that ``kubectl get`` prints, and the resources that it may not read.

    Raises:
        StateUnavailableError: The query failed for another reason than a missing permission.
    """
    argv = (*kubectl, "get", "--show-managed-fields", "--output=json", *what)
    result = await tools.run(argv, REQUEST_TIMEOUT_S)
    errors = [it for it in result.errors.splitlines() if it.lower().startswith("error")]
    # After any other error, an object that is missing from the output would count as deleted.
    if result.code and not (errors and all(map(_FORBIDDEN.search, errors))):
        raise StateUnavailableError(f"kubectl: {result.why}")
    try:
        return objects_in(result.output), list(dict.fromkeys(_FORBIDDEN.findall(result.errors)))
    except ValueError:
        raise StateUnavailableError("the output of kubectl cannot be parsed") from None
