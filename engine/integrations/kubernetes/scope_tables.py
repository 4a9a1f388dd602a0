"""The ``[[kubernetes]]`` tables of the settings file that ``connect`` writes. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

import msgspec
import tomlkit

from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.namespace_settings import MAX_NAMESPACES, KubernetesConfig
from engine.observe.platforms.discovered import DiscoveredService

_NAMESPACE = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")


def namespaces_to_watch(
    services: Iterable[DiscoveredService], more: Sequence[str] = ()
) -> list[KubernetesConfig]:
    """Return the ``[[kubernetes]]`` settings for the namespaces of ``services``, and for ``more``."""
    found: dict[str, dict[str, None]] = {}
    for it in services:
        with suppress(msgspec.ValidationError):
            binding = msgspec.convert(it.resource, Kubernetes)
            found.setdefault(binding.context, {})[binding.namespace] = None
    extra_namespaces = [it for it in more if _NAMESPACE.fullmatch(it)]
    return [
        KubernetesConfig(
            context, tuple(dict.fromkeys([*names, *extra_namespaces]))[:MAX_NAMESPACES]
        )
        for context, names in found.items()
    ]


def _tables(services: Sequence[DiscoveredService], more: Sequence[str]) -> Iterator[str]:
    for config in namespaces_to_watch(services, more):
        yield (
            "[[kubernetes]]          # new workloads in these namespaces are monitored, and "
            "deleted ones are dropped\n"
            + tomlkit.dumps({"context": config.context, "namespaces": config.namespaces})
            + 'exclude = []            # label selectors, such as "tier=test"\n'
            'mode = "observe"        # fixes for a new workload are only reported; "policy" '
            "applies [automation]"
        )


SCOPE_TABLES = _tables
