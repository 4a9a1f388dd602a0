"""A size-limited store of the Kubernetes objects of one kind. No I/O."""

from collections.abc import Iterable
from typing import Any

import msgspec

MAX_OBJECTS = 10_000
"""Maximum number of objects of one kind in one namespace."""
MAX_BYTES = 48 << 20
"""Maximum size of those objects as JSON. A pod takes about 5 kB."""
MAX_EVENTS = 2_000
"""Events are only evidence, so the oldest make room for new ones."""


class StoreFullError(Exception):
    """A namespace has more objects of one kind than a store can hold."""


class ObjectStore:
    """The objects of one kind by name, each as JSON without the fields that nothing reads."""

    def __init__(self, kind: str) -> None:
        self.kind = kind
        self.objects: dict[str, bytes] = {}
        self._bytes = 0

    def put(self, raw: dict[str, Any]) -> None:
        """Add or replace an object that the API server sent.

        Raises:
            StoreFullError: The object does not fit.
        """
        name = raw["metadata"]["name"]
        data = msgspec.json.encode(_trimmed(raw, self.kind))
        if self.kind == "Event":
            self.remove(name)  # A repeated event becomes the newest.
            if len(self.objects) >= MAX_EVENTS:
                self.remove(next(iter(self.objects)))
        self._bytes += len(data) - len(self.objects.get(name, b""))
        self.objects[name] = data
        if len(self.objects) > MAX_OBJECTS or self._bytes > MAX_BYTES:
            self.remove(name)
            raise StoreFullError(f"more than {MAX_OBJECTS} objects or {MAX_BYTES >> 20} MiB")

    def remove(self, name: str) -> None:
        """Remove the named object, if the store has it."""
        self._bytes -= len(self.objects.pop(name, b""))


def list_text(stores: Iterable[ObjectStore]) -> str:
    """Return the objects in ``stores`` as the JSON list that ``kubectl get`` would print."""
    items = b",".join(data for it in stores for data in it.objects.values())
    return f'{{"items":[{items.decode()}]}}'


def _trimmed(raw: dict[str, Any], kind: str) -> dict[str, Any]:
    """Remove an object's bulky fields in place. Add its kind, which the items of a list lack."""
    raw["kind"] = kind
    raw.pop("binaryData", None)
    for manager in raw["metadata"].get("managedFields") or ():
        # Before Kubernetes 1.22, only the fields show that a manager wrote the status.
        if "f:status" in (manager.pop("fieldsV1", None) or ()):
            manager.setdefault("subresource", "status")
    if kind == "Node":
        (raw.get("status") or {}).pop("images", None)
    return raw
