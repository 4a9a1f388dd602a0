"""Answers the diagnostic query for the objects of a monitored namespace."""

import asyncio
from collections.abc import Sequence
from itertools import islice
from typing import Any

import msgspec

from engine.core.redaction import redact_configuration
from engine.integrations.kubernetes import object_text
from engine.integrations.kubernetes.binding import Kubernetes
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.stream.queries import Diagnostics, KubernetesQuery, QueryFailed

KUBECTL_TIMEOUT_S = 15.0


class _ObjectList(msgspec.Struct):
    items: list[dict[str, Any]] = []


async def _answer(query: KubernetesQuery, bindings: Sequence[object]) -> Diagnostics:
    """List the queried objects. No text of the query becomes an argument of ``kubectl``."""
    if query.kind not in object_text.KINDS:
        raise QueryFailed(f"this kind cannot be read; use one of: {', '.join(object_text.KINDS)}")
    binding = _binding_of(bindings, query.namespace)
    command = (*binding.kubectl, "get", object_text.KINDS[query.kind], "--output=json")
    try:
        printed = await tools.tool_stdout(command, KUBECTL_TIMEOUT_S)
    except StateUnavailableError as error:
        raise QueryFailed(f"{query.kind} cannot be listed: {error}") from None
    # A large namespace takes seconds, and the actuator must stay responsive.
    return await asyncio.to_thread(_describe_objects, printed, query, binding.namespace)


def _describe_objects(printed: str, query: KubernetesQuery, namespace: str) -> Diagnostics:
    objects = msgspec.json.decode(printed, type=_ObjectList).items
    names = [str(it.get("metadata", {}).get("name")) for it in objects]
    limit = object_text.MAX_LISTED
    if query.kind == "events":
        found = object_text.list_events(objects, query.name)
    elif query.name in names:
        one, limit = objects[names.index(query.name)], object_text.MAX_LINES
        found = object_text.describe_object(one, log_lines=query.log_lines)
    else:
        matching = [it for it, name in zip(objects, names, strict=True) if query.name in name]
        found = object_text.list_objects(matching)
    lines = [redact_configuration(it) for it in islice(found, limit)]
    if not lines:
        named = " with this name" if query.name and objects else ""
        lines = [f"There are no {query.kind}{named}."]
    missing = (f"Only the first {limit} lines are shown.",) if len(lines) == limit else ()
    where = "the cluster" if query.kind == "nodes" else f"namespace {namespace}"
    return Diagnostics((f"{query.kind} of {where}:", *lines), missing)


def _binding_of(bindings: Sequence[object], namespace: str) -> Kubernetes:
    """Return a workload of the monitored namespace that a query names, or of the only one."""
    found = {(it.context, it.namespace): it for it in bindings if isinstance(it, Kubernetes)}
    if not found:
        raise QueryFailed("no monitored service runs in Kubernetes")
    has_clusters = len({context for context, _ in found}) > 1
    by_name = {"/".join(key) if has_clusters else key[1]: it for key, it in found.items()}
    if namespace in by_name or (not namespace and len(by_name) == 1):
        return by_name[namespace or next(iter(by_name))]
    raise QueryFailed(f"set namespace to a monitored one: {', '.join(by_name)}")


OBJECT_QUERY = _answer
