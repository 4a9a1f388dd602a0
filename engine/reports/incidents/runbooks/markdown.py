"""Extraction of the title, services and fault kind from a Markdown runbook. No I/O."""

import re
from collections.abc import Iterable, Sequence
from itertools import pairwise
from pathlib import PurePosixPath

from engine.core.codec import Malformed
from engine.core.io.toml_files import parse_toml
from engine.core.types import FaultKind
from engine.reports.incidents.runbooks.entry import SearchEntry, SearchEntrySource

MAX_TITLE = 200
MAX_HEADING = 1_000
"""Number of characters of a line searched for a heading.

With markup, a heading may be longer than a title.
"""
_FRONT = re.compile(
    r"\A\s*(?P<mark>---|\+\+\+)[ \t]*\n(?P<head>.*?)\n(?P=mark)[ \t]*(?:\n|\Z)", re.DOTALL
)
_FIELD = re.compile(r"(?P<name>[A-Za-z][\w .-]{0,40}?)[ \t]*:(?:[ \t]+(?P<value>.*))?")
_ENTRY_START = re.compile(r"\n(?=[^\s\]#-])")
_BLOCK_SCALAR = re.compile(r"[>|][-+1-9]{0,2}(?:[ \t]+#.*)?")
_HEADING = re.compile(r" {0,3}#{1,6}[ \t]+(?P<text>.+)")
_HTML_HEADING = re.compile(r"<h1[^>]*>(?P<text>.*?)</h1>", re.IGNORECASE | re.DOTALL)
_UNDERLINE = re.compile(r" {0,3}(?:=+|-{3,})[ \t]*")
_FENCE = re.compile(r" {0,3}(?P<mark>`{3,}|~{3,})")
_MARKUP = re.compile(r"!?\[(?P<text>[^\]]*)\]\([^)]*\)|<[^>]+>|[*`]+|(?<!\w)_+|_+(?!\w)")
_WORD_BOUNDARIES = re.compile(r"[-_.+\s]+|(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")
_SERVICES = ("service", "services", "component", "components", "app", "application")


def parse_runbook(
    path: str, text: str, services: Sequence[str] = (), at_ms: int = 0
) -> SearchEntry:
    """Parse the Markdown ``text`` of the file ``path``. ``services`` are the fleet's services."""
    fields, body = _front_matter(text)
    body = _without_comments(body)
    name = PurePosixPath(path)
    written = next(filter(None, (" ".join(fields.get("title", ())), _heading(body))), "")
    title = _strip_markup(written[:MAX_HEADING])[:MAX_TITLE] or split_identifier(name.stem) or path
    about = [it for field in _SERVICES for it in fields.get(field, ())]
    kind = next((it.lower() for it in fields.get("kind", ())), "")
    return SearchEntry(
        source=SearchEntrySource.RUNBOOK,
        key=path,
        title=title,
        text=body.strip(),
        services=tuple(
            _canonical_service_names(about, services)
            or _services_mentioned(services, [*name.parts, title])
        ),
        kind=kind if kind in tuple(FaultKind) else "",
        at_ms=at_ms,
        # A runbook file is often named after its alert.
        also=" ".join(
            (name.stem, split_identifier(path.removesuffix(name.suffix)), *fields.get("tags", ()))
        ),
    )


def _without_comments(text: str) -> str:
    """Remove HTML comments from ``text``. An unterminated ``<!--`` is left as it is."""
    parts, position = [], 0
    while (start := text.find("<!--", position)) >= 0 and (end := text.find("-->", start + 4)) >= 0:
        parts.append(text[position:start])
        position = end + 3
    return " ".join([*parts, text[position:]])


def split_identifier(name: str) -> str:
    """Split a name such as ``KubePodCrashLooping`` or ``kube_pod-crash`` into words."""
    return " ".join(filter(None, _WORD_BOUNDARIES.split(name)))


def _canonical_service_names(written: Iterable[str], services: Sequence[str]) -> list[str]:
    """Map service names to the fleet's spelling. Unknown names are unchanged."""
    known = {_key(it): it for it in services}
    return list(dict.fromkeys(known.get(_key(it), it) for it in written))


def _services_mentioned(services: Sequence[str], parts: Iterable[str]) -> list[str]:
    """Return the services whose names occur as whole words in a path or title."""
    normalized_parts = [f" {split_identifier(it).lower()} " for it in parts]
    return [
        it
        for it in services
        if any(f" {split_identifier(it).lower()} " in part for part in normalized_parts)
    ]


def _key(name: str) -> str:
    return split_identifier(name).lower()


# --- front matter ----------------------------------------------------------------------------------


def _front_matter(text: str) -> tuple[dict[str, list[str]], str]:
    """Split ``text`` into its YAML (``---``) or TOML (``+++``) front matter fields and the body."""
    found = _FRONT.match(text)
    if found is None:
        return {}, text
    fields = _toml(found["head"]) if found["mark"] == "+++" else _yaml(found["head"])
    if not fields:
        return {}, text  # These are two horizontal rules around prose, not front matter.
    return fields, text[found.end() :]


def _toml(head: str) -> dict[str, list[str]]:
    try:
        values = parse_toml(head)
    except Malformed:
        return {}
    return {
        name.lower(): [str(it) for it in (value if isinstance(value, list) else [value])]
        for name, value in values.items()
        if not isinstance(value, dict)
    }


def _yaml(head: str) -> dict[str, list[str]]:
    """Parse the subset of YAML used in front matter: scalar fields and lists of scalars."""
    fields: dict[str, list[str]] = {}
    for entry in _ENTRY_START.split(head):
        first, *rest = entry.split("\n")
        if field := _FIELD.fullmatch(first.rstrip()):
            fields[field["name"].lower()] = _yaml_values((field["value"] or "").strip(), rest)
    return fields


def _yaml_values(first: str, rest: Sequence[str]) -> list[str]:
    """Return the values of one YAML front matter field, given the text after its colon and its later lines."""
    lines = [it.strip() for it in rest if it.strip()]
    if _BLOCK_SCALAR.fullmatch(first):
        return [" ".join(lines)] if lines else []
    lines = [it for it in (first, *lines) if it and not it.startswith("#")]
    if lines and lines[0].startswith("- "):
        return [_unquoted(it[2:]) for it in lines if it.startswith("- ")]
    value = " ".join(lines)
    inner = value[1:-1].split(",") if value[:1] == "[" and value[-1:] == "]" else [value]
    return [it for it in map(_unquoted, inner) if it]


def _unquoted(value: str) -> str:
    value = value.strip()
    if len(value) > 1 and value[0] == value[-1] and value[0] in "\"'":
        escaped = "''" if value[0] == "'" else '\\"'
        return value[1:-1].replace(escaped, value[0])
    return value.split(" #")[0].strip()


# --- headings --------------------------------------------------------------------------------------


def _heading(body: str) -> str:
    """Return the first heading (``#``, underlined or HTML) outside code blocks."""
    fence = ""
    for line, following in pairwise([*body.split("\n"), ""]):
        mark = _FENCE.match(line)
        if fence:
            fence = "" if mark is not None and mark["mark"].startswith(fence) else fence
            continue
        if mark is not None:
            fence = mark["mark"]
            continue
        found = _HEADING.fullmatch(line)
        if found is not None:
            text = found["text"].rstrip(" \t")
            before = text.rstrip("#")
            # Trailing hash signs belong to the heading unless whitespace precedes them, as in "C#".
            return before.rstrip(" \t") if before[-1:] in {"", " ", "\t"} else text
        found = _HTML_HEADING.search(line[:MAX_HEADING])
        if found is not None:
            return found["text"]
        if line.strip() and _UNDERLINE.fullmatch(following):
            return line.strip()
    return ""


def _strip_markup(text: str) -> str:
    """Remove the Markdown and HTML markup from a title."""
    return " ".join(_MARKUP.sub(lambda it: it["text"] or "", text).split())
