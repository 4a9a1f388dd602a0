"""Lists the current parts of a service, so that they can be compared with another instance's. No I/O.

Each digest is that of the text which a masked diff would show. No secret enters a digest, so none
can be guessed from one, and secrets are not compared.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum

import msgspec

from engine.core.codec import digest_of
from engine.core.types import ChangeKind
from engine.observe.changes.diffs import MAX_VERSION_CHARS, showable_lines
from engine.observe.changes.masking import LineMasker, Redactor, mask_label
from engine.observe.changes.observer import ContentFormat, Part

MAX_ITEMS = 390
"""An answer has one line for each item, and at most 400 lines."""
MAX_MASKED_LINES = 4_000
"""A longer file is not compared, because masking it would take seconds."""
MAX_ITEM_NAME_CHARS = 160
DIGEST_CHARS = 10
_ASSIGNMENT = re.compile(r"\s*(?:export\s+)?([A-Za-z_][\w.-]*)\s*=")


class ItemKind(StrEnum):
    """What an item is, in the order in which differences are listed."""

    RELEASE = "release"
    VARIABLE = "variable"
    FILE = "file"
    PACKAGE = "package"


class Item(msgspec.Struct, frozen=True, array_like=True):
    """One release, variable, file or package of a service. Its texts are untrusted."""

    kind: ItemKind
    name: str
    digest: str
    """Empty if nothing of the content may be compared."""
    version: str = ""
    has_secret: bool = False
    """Whether some of the content was left out of the digest."""


class Inventory(msgspec.Struct, frozen=True):
    """The items of one service."""

    items: tuple[Item, ...]
    is_complete: bool = True


def list_items(parts: Iterable[Part], redact: Redactor) -> Inventory:
    """Return the items of a service's ``parts``. The definitions of one variable are one item."""
    found: dict[tuple[ItemKind, str], Item] = {}
    for part in sorted(parts, key=lambda it: it.key):
        for it in _items(part, redact):
            name = mask_label(it.name, redact, MAX_ITEM_NAME_CHARS)
            version = mask_label(it.version, redact, MAX_VERSION_CHARS)
            digest, has_secret = it.digest, it.has_secret
            if (other := found.get((it.kind, name))) is not None:
                digest, has_secret = _digest([other.digest, digest]), has_secret or other.has_secret
            found[it.kind, name] = Item(it.kind, name, digest, version, has_secret)
    items = sorted(found.values(), key=lambda it: (list(ItemKind).index(it.kind), it.name))
    return Inventory(tuple(items[:MAX_ITEMS]), len(items) <= MAX_ITEMS)


def _items(part: Part, redact: Redactor) -> Iterator[Item]:
    kinds = {ChangeKind.RELEASE: ItemKind.RELEASE, ChangeKind.PACKAGE: ItemKind.PACKAGE}
    kind, lines = kinds.get(part.kind, ItemKind.FILE), showable_lines(part)
    if part.kind is ChangeKind.SCHEMA:
        return  # It belongs to the data, and not to the instance.
    if lines is None and kind is ItemKind.RELEASE:  # A compiled program.
        yield Item(kind, part.name, _hex(part.content), part.version)
    elif lines is None or len(lines) > MAX_MASKED_LINES:
        yield Item(kind, part.name, "", has_secret=True)
    elif kind is ItemKind.PACKAGE and lines and all("==" in it for it in lines):
        for name, _, version in (it.partition("==") for it in lines):
            yield Item(kind, name, _digest([version]), version)
    elif part.format is ContentFormat.VARIABLES:
        yield from _variables(part, lines, LineMasker(part, (lines,), redact))
    else:
        masked = list(map(LineMasker(part, (lines,), redact).mask, lines))
        is_file = kind is ItemKind.FILE
        version = "" if is_file else part.version
        yield Item(kind, part.name, _digest(masked), version, is_file and _differ(lines, masked))


def _variables(part: Part, lines: Sequence[str], masker: LineMasker) -> Iterator[Item]:
    """Yield each variable. The name is taken from the masked line, since a line may continue a secret."""
    for line in (it for it in lines if it.strip() and not it.lstrip().startswith("#")):
        masked = masker.mask(line)
        if found := _ASSIGNMENT.match(masked):
            value = masked[found.end() :].strip().strip("'\"")
            has_secret = _differ([line], [masked])
            yield Item(ItemKind.VARIABLE, found[1], _digest([value]), has_secret=has_secret)
        else:
            yield Item(ItemKind.FILE, part.name, "", has_secret=True)


def _differ(lines: Sequence[str], masked: Sequence[str]) -> bool:
    return any(a.split() != b.split() for a, b in zip(lines, masked, strict=True))


def _digest(lines: Sequence[str]) -> str:
    return _hex("\n".join(lines).encode(errors="replace")) if any(lines) or not lines[1:] else ""


def _hex(content: bytes) -> str:
    return digest_of("inventory", content).hex()[:DIGEST_CHARS]
