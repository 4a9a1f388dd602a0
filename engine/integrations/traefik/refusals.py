"""Reads from Traefik's log which routers, containers and providers it has refused. No I/O."""

import re

from engine.observe.walk.model import Refusal
from engine.observe.walk.refusals import RefusalFormat, json_fields

_TEXT_ERROR = re.compile(r'time="[^"]*" level=error |\S+ ERR (?:\S+\.go:\d+ > )?')
"""The start of an error of Traefik 2 or 3. A visitor's text in an access line is never there."""
_FIELD = re.compile(r'(?:^| )(\w+)=(?:"((?:\\.|[^"\\])*+)"?|(\S*))')
_ESCAPE = re.compile(r"\\(.)")
_CONTAINER_ID = re.compile(r"-([0-9a-f]{12})[0-9a-f]{52}\b")
_LOGIN = re.compile(r"(?<=User: ).+")
"""The entry of a middleware's users that is malformed, and so may have a plain password."""


def _fields(line: str) -> dict[str, str]:
    """Return the fields of an error in any of Traefik's formats, or nothing for another line."""
    if (start := _TEXT_ERROR.match(line)) is None:
        fields = json_fields(line)
        return fields if fields.get("level") == "error" else {}
    rest = line[start.end() :]
    first = _FIELD.search(rest)
    fields = {"message": rest[: first.start()] if first else rest}
    for name, in_quotes, bare in _FIELD.findall(rest):
        fields[name] = bare or _ESCAPE.sub(lambda it: " " if it[1] in "nrt" else it[1], in_quotes)
    return fields


def _parse(line: str) -> Refusal | None:
    fields = _fields(line)
    router, _, provider = fields.get("routerName", "").lower().partition("@")
    source = fields.get("providerName", "")
    # A router works without its certificate, and a shutdown cancels each provider.
    is_certificate = source.endswith("acme") or "certificateResolver" in fields
    if is_certificate or fields.get("error") == "context canceled" or not (router or source):
        return None
    reason = ": ".join(filter(None, map(fields.get, ("message", "msg", "error"))))
    containers = tuple(dict.fromkeys(_CONTAINER_ID.findall(line)))
    is_of_part = "middlewareName" in fields or "serviceName" in fields
    if not reason or (is_of_part and not (router or containers)):
        return None
    reason = _LOGIN.sub("<login>", " ".join(reason.split()))
    return Refusal(reason, provider or source, router, containers)


REFUSALS = RefusalFormat(_parse, no_route_page=b"404 page not found\n")
