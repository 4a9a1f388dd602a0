"""The versions of the objects that the state reader has listed, shared with the change observer.

The observer queries a namespace only when these versions move, so it costs little while idle.
"""

import msgspec

from engine.integrations.kubernetes.binding import Kubernetes

ObjectKey = tuple[str, str]
"""An object's kind and name."""


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    uid: str = ""
    generation: int = 0
    resource_version: str = ""


class _Object(msgspec.Struct, frozen=True):
    kind: str = ""
    metadata: _Metadata = _Metadata()


class _List(msgspec.Struct, frozen=True):
    items: tuple[_Object, ...] = ()


class ListedVersions:
    """The last listed version of each object in one namespace. Any thread may read it."""

    def __init__(self) -> None:
        self._by_query: dict[str, dict[ObjectKey, str]] = {}
        self.invalidations = 0
        """How often a fresh reading was demanded."""

    def note(self, query: str, output: str) -> None:
        """Take the versions from the JSON output of the named ``kubectl get`` query."""
        try:
            items = msgspec.json.decode(output, type=_List).items
        except msgspec.DecodeError:
            return
        found = {(it.kind, it.metadata.name): _version(it) for it in items}
        self._by_query = {**self._by_query, query: found}

    def invalidate(self) -> None:
        """Make the observer's next reading query the cluster."""
        self.invalidations += 1

    def current(self) -> dict[ObjectKey, str]:
        """Return the version of each listed object."""
        versions: dict[ObjectKey, str] = {}
        for found in self._by_query.values():
            # Two queries may list one object, and either may be the newer one.
            versions |= {key: versions.get(key, "") + it for key, it in found.items()}
        return versions


_NAMESPACES: dict[tuple[str, ...], ListedVersions] = {}


def listed_versions(binding: Kubernetes) -> ListedVersions:
    """Return this process's record of the namespace of ``binding``."""
    return _NAMESPACES.setdefault(binding.kubectl, ListedVersions())


def _version(listed: _Object) -> str:
    """Prefer the generation, which a change of the status does not raise."""
    it = listed.metadata
    has_generation = it.generation and listed.kind != "Pod"
    return f"{it.uid} {it.generation if has_generation else it.resource_version}"
