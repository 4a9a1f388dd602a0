"""Which objects a part of a ``spec`` names, by the API's own conventions for that (pure).

A field ``secretName`` has the name of a Secret, ``issuerRef`` that of an Issuer and ``backendRefs`` those of several
Services. So kinds that nobody here has heard of are read, too.
"""

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

MAX_DEPTH = 12
"""Of an Ingress or the like that is looked into."""
_FIELD = re.compile(r"([a-z][A-Za-z]{1,60}?)(?:Key)?(Name|Refs?)")
_KINDS = {
    "Claim": "PersistentVolumeClaim",
    "Volume": "PersistentVolume",
    "Backend": "Service",
    "Parent": "Gateway",
}
"""Where the field has another word than the kind."""
_CALLED = ("service", "services", "destination")
"""Fields that hold the name of a Service, or its host, beside a port."""
_AWAITED = "dependsOn"
"""The field of what waits for others of its own kind."""


class Pointer(NamedTuple):
    """What an object names."""

    kind: str
    """Empty for its own."""
    name: str
    port: int | str | None = None
    namespace: str = ""
    """Empty for its own."""


def pointers_in(value: object, depth: int = 0) -> Iterator[Pointer]:
    """Each object that a part of a ``spec`` names."""
    if depth > MAX_DEPTH:
        return
    if isinstance(value, list | tuple):
        for it in value:
            yield from pointers_in(it, depth + 1)
    if not isinstance(value, Mapping):
        return
    for key, held in value.items():
        field = _FIELD.fullmatch(key)
        if field and isinstance(held, str):
            port = value.get("servicePort") if field[1] == "service" else None
            yield Pointer(_kind(field[1]), held, port)
        elif field or key in _CALLED or key == _AWAITED:
            kind = _kind(field[1]) if field else "Service" * (key != _AWAITED)
            for one in held if isinstance(held, list | tuple) else [held]:
                yield from _referred_to(one, kind)
        yield from pointers_in(held, depth + 1)


def _kind(stem: str) -> str:
    kind = stem[0].upper() + stem[1:]
    return _KINDS.get(kind, kind)


def _referred_to(value: object, kind: str) -> Iterator[Pointer]:
    if not isinstance(value, Mapping):
        return
    host = str(value.get("host") or "").split(".")
    name = value.get("name") or host[0]
    if isinstance(name, str) and name:
        namespace = str(value.get("namespace") or "".join(host[1:2]))
        yield Pointer(str(value.get("kind") or kind), name, _port(value.get("port")), namespace)


def _port(port: object) -> int | str | None:
    found = (port.get("number") or port.get("name")) if isinstance(port, Mapping) else port
    return found if isinstance(found, int | str) else None
