"""Discovery of a cluster's workloads with the user's ``kubectl``."""

import asyncio
import re
import shutil
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

from engine.core.installation import COMMAND
from engine.core.io.command_output import parse_json_output
from engine.core.quantities import pluralize
from engine.integrations.kubernetes import inventory
from engine.integrations.kubernetes.addresses import has_node_ports
from engine.integrations.kubernetes.login import (
    account_namespace,
    describe_denials,
    explain_kubectl_error,
    parse_denials,
)
from engine.integrations.kubernetes.settings import (
    ConfigMaps,
    config_maps_in,
    uses_config_maps,
)
from engine.observe.platforms.discovered import DiscoveredService, DiscoveryResult
from engine.observe.platforms.discovery_options import DiscoveryOptions, KubeContext
from engine.observe.platforms.discovery_tools import (
    DiscoveryTool,
    missing,
    parse_json_or_none,
)
from engine.observe.platforms.tool_query import ToolOutput, ToolQueryError, query_tool

KUBECTL = DiscoveryTool(
    "kubernetes",
    "kubectl",
    Path("~/.kube/config").expanduser(),
    "kubernetes-client",
    "kubectl auth can-i list deployments",
    "kubectl cluster-info",
)


MAX_CONCURRENT_REQUESTS = 4
"""Maximum number of concurrent requests to one cluster."""
MAX_NAMESPACES = 100
MAX_NAMES = 100
"""Maximum number of workloads whose permissions are checked individually."""
MAX_NAMES_SHOWN = 3
_READ_ONLY_NOTE = "read-only access"
_UNLISTED = "no permission to list namespaces"
_NAMESPACE_HINT = f"{COMMAND} connect --namespace NAME"
_RETRY_PER_NAMESPACE = re.compile(r"forbidden|the output is too large", re.IGNORECASE)
"""Errors after which reading one namespace at a time may still work: forbidden, or too much output."""


def questions(
    where: DiscoveryOptions, on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return the discovery queries: a single one for the selected context."""
    if where.context is None:
        on_result(no_cluster())
        return []
    return [discover_workloads(where.context, where.namespaces)]


def no_cluster() -> DiscoveryResult:
    """Return the reason for skipping Kubernetes: ``kubectl`` is missing or has no context."""
    if shutil.which("kubectl") is None:
        return missing(KUBECTL)
    return DiscoveryResult("kubernetes", False, "kubectl has no current context")


async def kubernetes_context(name: str = "") -> KubeContext | None:
    """Read a context from the kubeconfig without contacting the server.

    Return None if ``kubectl`` or the context is missing.
    """
    chosen = ("--context", name) if name else ()
    try:
        answer = await query_tool("kubectl", *chosen, "config", "view", "--minify", "--output=json")
        found = parse_json_output(answer.text)
    except FileNotFoundError, ToolQueryError, ValueError:
        return None
    return inventory.context_of({**found, **({"current-context": name} if name else {})})


async def discover_workloads(
    context: KubeContext, namespaces: Sequence[str] = ()
) -> DiscoveryResult:
    """Discover the workloads in ``namespaces``, or in all readable non-system namespaces."""
    cluster = ClusterDiscoveryClient(context)
    items, stderr = await cluster.everything(inventory.KINDS, namespaces)
    if items:
        rollouts, unread = await cluster.everything(inventory.ROLLOUTS, namespaces)
        items += [it for it in rollouts if it.get("kind") == "Rollout"]
        stderr += f"\n{unread}" if parse_denials(unread) else ""
    left_out = set()
    if not namespaces:
        there = {it["metadata"].get("namespace", "") for it in items}
        left_out = {it for it in there if inventory.is_system_namespace(it)} - {context.namespace}
        items = [it for it in items if it["metadata"].get("namespace", "") not in left_out]
    maps: ConfigMaps = {}
    if uses_config_maps({"items": items}):
        held, unread = await cluster.everything("configmaps", namespaces)
        maps, stderr = config_maps_in({"items": held}), f"{stderr}\n{unread}"
    if any(map(has_node_ports, items)):
        items += await cluster.nodes()
    services = inventory.services({"items": items}, context, maps)
    if not services and stderr.strip():
        problem, hint = explain_kubectl_error(stderr, context)
        if cluster.searched_namespaces:
            problem, hint = (
                f"{problem} in {' or '.join(cluster.searched_namespaces)}; {_UNLISTED}",
                _NAMESPACE_HINT,
            )
        return DiscoveryResult("kubernetes", False, f"{context.name}: {problem}", hint)
    if not services:
        names = (
            ", ".join(namespaces or cluster.searched_namespaces)
            or "any namespace that you can read"
        )
        problem, hint = f"{context.account}: no services found in {names}", ""
        if cluster.searched_namespaces:
            problem, hint = f"{problem}; {_UNLISTED}", _NAMESPACE_HINT
        return DiscoveryResult("kubernetes", True, problem, hint)
    service_namespaces = {str(it.resource["namespace"]) for it in services}
    permissions, hint = await cluster.permissions(services)
    beside = f"; skipped: {', '.join(sorted(left_out))}" if left_out else ""
    if cluster.unseen:
        beside += (
            f"; {pluralize(cluster.unseen, 'namespace')} not searched: select yours with "
            "--namespace"
        )
    if cluster.searched_namespaces:
        beside += f"; {_UNLISTED}: add others with --namespace"
    # Ignore denials in namespaces where nothing was found, which belong to other teams.
    refused = [
        it for it in parse_denials(stderr) if it.namespace in service_namespaces.union(namespaces)
    ]
    if refused:
        problem, hint = describe_denials(refused, context)
        beside += f"; {problem}"
    found = f"{pluralize(len(services), 'service')} in {pluralize(len(service_namespaces), 'namespace')}"
    return DiscoveryResult(
        "kubernetes", True, f"{context.account}: {found}; {permissions}{beside}", hint, services
    )


class ClusterDiscoveryClient:
    """A ``kubectl`` client for one context, with a limit on concurrent requests."""

    def __init__(self, context: KubeContext) -> None:
        self._context = context
        self._few = asyncio.Semaphore(MAX_CONCURRENT_REQUESTS)
        self.unseen = 0
        """Number of namespaces that were skipped because there were too many."""
        self.searched_namespaces: tuple[str, ...] = ()
        """The namespaces that were tried because the user is not permitted to list namespaces."""

    async def everything(
        self, kinds: str, namespaces: Sequence[str]
    ) -> tuple[list[dict[str, Any]], str]:
        """Return all readable objects of ``kinds``, and the error output of ``kubectl``."""
        found: list[dict[str, Any]] = []
        if not namespaces:
            found, stderr = await self._get(kinds, "--all-namespaces")
            if not _RETRY_PER_NAMESPACE.search(stderr):
                return found, stderr
            kinds = (
                ",".join(dict.fromkeys(it.kubectl_kind for it in parse_denials(stderr))) or kinds
            )
            namespaces = await self._namespaces()
            self.unseen = max(0, len(namespaces) - MAX_NAMESPACES)
        namespace_flags = [f"--namespace={it}" for it in namespaces[:MAX_NAMESPACES]]
        answers = await asyncio.gather(*(self._get(kinds, it) for it in namespace_flags))
        found += [it for items, _ in answers for it in items]
        return found, "\n".join(error_output for _, error_output in answers)

    async def nodes(self) -> list[dict[str, Any]]:
        """Return the cluster's nodes, or an empty list if they cannot be read. They are optional."""
        return [it for it in (await self._get("nodes"))[0] if it.get("kind") == "Node"]

    async def permissions(self, services: Iterable[DiscoveredService]) -> tuple[str, str]:
        """Return a summary of the permissions on ``services``, and a command to get missing ones."""
        kinds: dict[tuple[str, str], list[str]] = defaultdict(list)
        for it in services:
            kind = str(it.resource.get("kind", "Deployment")).lower()
            if not it.job and kind not in {"replicationcontroller", "rollout"}:
                namespace = str(it.resource["namespace"])
                kinds[f"{kind}s.apps", namespace].append(str(it.resource["deployment"]))
        all_of_them = await asyncio.gather(*(self._may_patch(*it) for it in kinds))
        # The user may have permission for some workloads by name, though not for the whole kind.
        rest = [
            (f"{kind}/{name}", namespace)
            for ((kind, namespace), names), is_allowed in zip(
                kinds.items(), all_of_them, strict=True
            )
            for name in names
            if not is_allowed
        ][:MAX_NAMES]
        named = await asyncio.gather(*(self._may_patch(*it) for it in rest))
        if all(named):
            return ("can read and restart" if kinds else "can read"), ""
        refused = [it for (it, _), is_allowed in zip(rest, named, strict=True) if not is_allowed]
        some = any(all_of_them) or any(named)
        short = ", ".join(it.partition("/")[2] for it in refused[:MAX_NAMES_SHOWN])
        more = (
            f" and {len(refused) - MAX_NAMES_SHOWN} more" if len(refused) > MAX_NAMES_SHOWN else ""
        )
        nothing = (
            f"can read and restart, but cannot restart {short}{more}" if some else _READ_ONLY_NOTE
        )
        return nothing, f"{COMMAND} connect --print-permissions"

    async def _may_patch(self, what: str, namespace: str) -> bool:
        answer = await self._ask("auth", "can-i", "patch", what, f"--namespace={namespace}")
        return isinstance(answer, ToolOutput) and answer.text.startswith("yes")

    async def _namespaces(self) -> list[str]:
        items, stderr = await self._get("namespaces")
        if not items and (refused := parse_denials(stderr)):
            own = account_namespace(refused[0].user)
            self.searched_namespaces = tuple(
                dict.fromkeys(filter(None, (own, self._context.namespace)))
            )
            return [*self.searched_namespaces]
        names = (str(it["metadata"]["name"]) for it in items)
        wanted = [it for it in names if not inventory.is_system_namespace(it)]
        return list(dict.fromkeys([self._context.namespace, *wanted]))

    async def _get(self, kinds: str, *where: str) -> tuple[list[dict[str, Any]], str]:
        answer = await self._ask("get", kinds, *where, "--output=json")
        if isinstance(answer, str):
            return [], answer
        found = parse_json_or_none(answer.text)
        items = found.get("items") or [] if isinstance(found, dict) else []
        return items, answer.stderr if answer.code else ""

    async def _ask(self, *words: str) -> ToolOutput | str:
        """Run ``kubectl`` and return its output, or an error message if it gave none."""
        where = ("--context", self._context.name, "--request-timeout=8s")
        async with self._few:
            try:
                return await query_tool("kubectl", *where, *words)
            except (ToolQueryError, FileNotFoundError) as error:
                return str(error)
