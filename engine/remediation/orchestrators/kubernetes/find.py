"""Discovery of a cluster's workloads with the user's ``kubectl``."""

import asyncio
import re
import shutil
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

from engine.core.io.command_output import json_in
from engine.remediation.orchestrators.discovered import Found, Looked, counted
from engine.remediation.orchestrators.discovery_options import Context, Where
from engine.remediation.orchestrators.discovery_tools import Tool, json_of, missing
from engine.remediation.orchestrators.kubernetes import inventory as listed
from engine.remediation.orchestrators.kubernetes.addresses import has_node_ports
from engine.remediation.orchestrators.kubernetes.login import (
    home_of,
    objection_in,
    refusals_in,
    what_is_refused,
)
from engine.remediation.orchestrators.kubernetes.settings import (
    ConfigMaps,
    config_maps_in,
    uses_config_maps,
)
from engine.remediation.orchestrators.tool_query import Answer, Silent, ask

__all__ = ["kubernetes_context", "look_at_kubernetes", "no_cluster", "questions"]

KUBECTL = Tool(
    "kubernetes",
    "kubectl",
    Path("~/.kube/config").expanduser(),
    "kubernetes-client",
    "kubectl auth can-i list deployments",
    "kubectl cluster-info",
)


AT_ONCE = 4
"""Maximum number of concurrent requests to one cluster."""
MOST_NAMESPACES = 100
MOST_NAMES = 100
"""Maximum number of workloads whose permissions are checked individually."""
MOST_SAID = 3
_ONLY_LOOKS = "may look, and restart nothing"
_UNLISTED = "which namespaces there are it may not read"
_NAME_YOURS = "main.py connect --namespace NAME"
_IN_PARTS = re.compile(r"forbidden|it prints", re.IGNORECASE)
"""Errors after which reading one namespace at a time may still work: forbidden, or too much output."""


def questions(where: Where, tell: Callable[[Looked], None]) -> list[Awaitable[Looked]]:
    """Return the discovery queries: a single one for the selected context."""
    if where.context is None:
        tell(no_cluster())
        return []
    return [look_at_kubernetes(where.context, where.namespaces)]


def no_cluster() -> Looked:
    """Return the reason for skipping Kubernetes: ``kubectl`` is missing or has no context."""
    if shutil.which("kubectl") is None:
        return missing(KUBECTL)
    return Looked("kubernetes", False, "kubectl has no context: it leads to no cluster")


async def kubernetes_context(name: str = "") -> Context | None:
    """Read a context from the kubeconfig without contacting the server.

    Return None if ``kubectl`` or the context is missing.
    """
    chosen = ("--context", name) if name else ()
    try:
        answer = await ask("kubectl", *chosen, "config", "view", "--minify", "--output=json")
        found = json_in(answer.text)
    except (FileNotFoundError, Silent, ValueError):
        return None
    return listed.context_of({**found, **({"current-context": name} if name else {})})


async def look_at_kubernetes(context: Context, namespaces: Sequence[str] = ()) -> Looked:
    """Discover the workloads in ``namespaces``, or in all readable non-system namespaces."""
    cluster = Cluster(context)
    items, complaint = await cluster.everything(listed.KINDS, namespaces)
    left_out = set()
    if not namespaces:
        there = {it["metadata"].get("namespace", "") for it in items}
        left_out = {it for it in there if listed.is_of_the_cluster(it)} - {context.namespace}
        items = [it for it in items if it["metadata"].get("namespace", "") not in left_out]
    maps: ConfigMaps = {}
    if uses_config_maps({"items": items}):
        held, unread = await cluster.everything("configmaps", namespaces)
        maps, complaint = config_maps_in({"items": held}), f"{complaint}\n{unread}"
    if any(map(has_node_ports, items)):
        items += await cluster.nodes()
    services = listed.services({"items": items}, context, maps)
    if not services and complaint.strip():
        said, mend = objection_in(complaint, context)
        if cluster.looked_in:
            said, mend = f"{said} in {' or '.join(cluster.looked_in)}; {_UNLISTED}", _NAME_YOURS
        return Looked("kubernetes", False, f"{context.name}: {said}", mend)
    if not services:
        names = ", ".join(namespaces or cluster.looked_in) or "any namespace that you may read"
        said, mend = f"{context.account}: no service of yours in {names}", ""
        if cluster.looked_in:
            said, mend = f"{said}; {_UNLISTED}", _NAME_YOURS
        return Looked("kubernetes", True, said, mend)
    places = {str(it.resource["namespace"]) for it in services}
    may, mend = await cluster.rights(services)
    beside = f"; left out: {', '.join(sorted(left_out))}" if left_out else ""
    if cluster.unseen:
        beside += f"; {counted(cluster.unseen, 'namespace')} more: name yours with --namespace"
    if cluster.looked_in:
        beside += f"; {_UNLISTED}: name others with --namespace"
    # Ignore denials in namespaces where nothing was found, which belong to other teams.
    refused = [it for it in refusals_in(complaint) if it.place in places.union(namespaces)]
    if refused:
        said, mend = what_is_refused(refused, context)
        beside += f"; {said}"
    found = f"{counted(len(services), 'service')} in {counted(len(places), 'namespace')}"
    return Looked("kubernetes", True, f"{context.account}: {found}; {may}{beside}", mend, services)


class Cluster:
    """A ``kubectl`` client for one context, with a limit on concurrent requests."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._few = asyncio.Semaphore(AT_ONCE)
        self.unseen = 0
        """Number of namespaces that were skipped because there were too many."""
        self.looked_in: tuple[str, ...] = ()
        """The namespaces that were tried because the user is not permitted to list namespaces."""

    async def everything(
        self, kinds: str, namespaces: Sequence[str]
    ) -> tuple[list[dict[str, Any]], str]:
        """Return all readable objects of ``kinds``, and the error output of ``kubectl``."""
        found: list[dict[str, Any]] = []
        if not namespaces:
            found, complaint = await self._get(kinds, "--all-namespaces")
            if not _IN_PARTS.search(complaint):
                return found, complaint
            kinds = ",".join(dict.fromkeys(it.asked for it in refusals_in(complaint))) or kinds
            namespaces = await self._namespaces()
            self.unseen = max(0, len(namespaces) - MOST_NAMESPACES)
        places = [f"--namespace={it}" for it in namespaces[:MOST_NAMESPACES]]
        answers = await asyncio.gather(*(self._get(kinds, it) for it in places))
        found += [it for items, _ in answers for it in items]
        return found, "\n".join(said for _, said in answers)

    async def nodes(self) -> list[dict[str, Any]]:
        """Return the cluster's nodes, or an empty list if they cannot be read. They are optional."""
        return [it for it in (await self._get("nodes"))[0] if it.get("kind") == "Node"]

    async def rights(self, services: Iterable[Found]) -> tuple[str, str]:
        """Return a summary of the permissions on ``services``, and a command to get missing ones."""
        kinds: dict[tuple[str, str], list[str]] = defaultdict(list)
        for it in services:
            kind = str(it.resource.get("kind", "Deployment")).lower()
            if not it.job and kind != "replicationcontroller":
                place = str(it.resource["namespace"])
                kinds[f"{kind}s.apps", place].append(str(it.resource["deployment"]))
        all_of_them = await asyncio.gather(*(self._may_patch(*it) for it in kinds))
        # The user may have permission for some workloads by name, though not for the whole kind.
        rest = [
            (f"{kind}/{name}", place)
            for ((kind, place), names), may in zip(kinds.items(), all_of_them, strict=True)
            for name in names
            if not may
        ][:MOST_NAMES]
        named = await asyncio.gather(*(self._may_patch(*it) for it in rest))
        if all(named):
            return ("may look and restart" if kinds else "may look"), ""
        refused = [it for (it, _), may in zip(rest, named, strict=True) if not may]
        some = any(all_of_them) or any(named)
        short = ", ".join(it.partition("/")[2] for it in refused[:MOST_SAID])
        more = f" and {len(refused) - MOST_SAID} more" if len(refused) > MOST_SAID else ""
        nothing = f"may look and restart, but not {short}{more}" if some else _ONLY_LOOKS
        return nothing, "main.py connect --rights"

    async def _may_patch(self, what: str, namespace: str) -> bool:
        answer = await self._ask("auth", "can-i", "patch", what, f"--namespace={namespace}")
        return isinstance(answer, Answer) and answer.text.startswith("yes")

    async def _namespaces(self) -> list[str]:
        items, complaint = await self._get("namespaces")
        if not items and (refused := refusals_in(complaint)):
            own = home_of(refused[0].user)
            self.looked_in = tuple(dict.fromkeys(filter(None, (own, self._context.namespace))))
            return [*self.looked_in]
        names = (str(it["metadata"]["name"]) for it in items)
        wanted = [it for it in names if not listed.is_of_the_cluster(it)]
        return list(dict.fromkeys([self._context.namespace, *wanted]))

    async def _get(self, kinds: str, *where: str) -> tuple[list[dict[str, Any]], str]:
        answer = await self._ask("get", kinds, *where, "--output=json")
        if isinstance(answer, str):
            return [], answer
        found = json_of(answer.text)
        items = found.get("items") or [] if isinstance(found, dict) else []
        return items, answer.complaint if answer.code else ""

    async def _ask(self, *words: str) -> Answer | str:
        """Run ``kubectl`` and return its output, or an error message if it gave none."""
        where = ("--context", self._context.name, "--request-timeout=8s")
        async with self._few:
            try:
                return await ask("kubectl", *where, *words)
            except (Silent, FileNotFoundError) as error:
                return str(error)
