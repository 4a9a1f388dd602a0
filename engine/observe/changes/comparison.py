"""Compares the inventories of two instances of a service, and words the result. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.observe.changes.inventory import Inventory, Item, ItemKind

MAX_NAMED_DIFFERENCES, MAX_NAMED_SECRETS = 5, 3


class Difference(msgspec.Struct, frozen=True, kw_only=True):
    """An item that differs between an instance and its control."""

    kind: ItemKind
    name: str
    version: str | None
    """Empty if the item has no version, and None if the instance lacks the item."""
    control_version: str | None

    @property
    def text(self) -> str:
        """The difference in a few words, such as ``package libpq5 15.3 (there 15.4)``."""
        here, there = self.version, self.control_version
        subject = f"{self.kind} {self.name}"
        if here is None or there is None:
            return f"{subject} (only {'there' if here is None else 'here'})"
        if not (here and there) or here == there:
            return subject
        return f"{self.kind if self.kind is ItemKind.RELEASE else subject} {here} (there {there})"


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """How an instance differs from another one, its control."""

    differences: tuple[Difference, ...] = ()
    compared: tuple[ItemKind, ...] = ()
    """The kinds of which both instances have comparable items."""
    secrets: tuple[str, ...] = ()
    """The items that are equal except for content that may be secret, which is not compared."""
    not_compared: tuple[str, ...] = ()
    """What else could not be compared."""


def compare(instance: Inventory, control: Inventory) -> Comparison:
    """Compare two inventories. A kind that one of them lacks altogether may be unreadable there."""
    here, there = ({(it.kind, it.name): it for it in each.items} for each in (instance, control))
    known = [{it.kind for it in each.items if it.digest} for each in (instance, control)]
    is_complete = instance.is_complete and control.is_complete
    differences, secrets = list[Difference](), list[str]()
    for kind, name in sorted(here | there, key=lambda it: (list(ItemKind).index(it[0]), it[1])):
        own, other = here.get((kind, name)), there.get((kind, name))
        if own is None or other is None:
            is_different = is_complete and kind in known[0] & known[1]
        else:
            is_different = bool(own.digest and other.digest) and own.digest != other.digest
            secrets += [name] if not is_different and (own.has_secret or other.has_secret) else []
        if is_different:
            differences.append(
                Difference(
                    kind=kind, name=name, version=_version(own), control_version=_version(other)
                )
            )
    compared = tuple(it for it in ItemKind if it in known[0] & known[1])
    return Comparison(
        differences=tuple(differences),
        compared=compared,
        secrets=tuple(secrets),
        not_compared=(
            *(f"{it}s" for it in ItemKind if it not in compared),
            *(() if is_complete else ("further items, which are too many",)),
        ),
    )


def describe_comparison(found: Comparison, control: str) -> str:
    """Return a short text. ``control`` names the other instance, as in ``the instance on app2``."""
    if found.differences:
        named = _first([it.text for it in found.differences], MAX_NAMED_DIFFERENCES)
        text = f"Differs from {control}: {'; '.join(named)}."
    elif found.compared:
        text = f"Same as {control} in: {', '.join(f'{it}s' for it in found.compared)}."
    else:
        return f"Nothing could be compared with {control}."
    return f"{text} {describe_gaps(found, MAX_NAMED_SECRETS)}".rstrip()


def describe_gaps(found: Comparison, limit: int) -> str:
    """Return a sentence on what was not compared, with at most ``limit`` names, or ""."""
    secrets = ", ".join(_first(found.secrets, limit))
    gaps = (*found.not_compared, *([f"possible secrets in {secrets}"] if secrets else []))
    return f"Not compared: {'; '.join(gaps)}." if gaps else ""


def _first(texts: Sequence[str], limit: int) -> list[str]:
    return [*texts[:limit], *([f"{len(texts) - limit} more"] if texts[limit:] else [])]


def _version(item: Item | None) -> str | None:
    return None if item is None else item.version
