"""The timeline panel: the incident's events in order, each with its evidence."""

from datetime import tzinfo
from functools import lru_cache

from controlroom.console.draw.text import (
    StyledLine,
    TextRole,
    TextSpan,
    cell_width,
    clean,
    clock,
    fit_to_width,
    wrapped,
)
from engine.stream.event_kinds import short_timeline
from engine.stream.labels import author_label, event_label, event_text
from engine.stream.state import UNVERIFIED_STATUS, TimelineEntry

WIDE = 74
"""Minimum width at which the event kind and the author get their own columns."""

_MARKS = {
    "opened": ("✖", TextRole.BROKEN),
    "corroborated": ("▲", TextRole.WARN),
    "warned": ("▲", TextRole.WARN),
    "diagnosed": ("◆", TextRole.ACCENT),
    "proposed": ("◇", TextRole.ACCENT),
    "approved": ("✓", TextRole.OK),
    "refused": ("✗", TextRole.BROKEN),
    "frozen": ("❄", TextRole.WARN),
    "thawed": ("●", TextRole.OK),
    "taken-over": ("■", TextRole.WARN),
    "handed over": ("■", TextRole.BROKEN),
    "observed": ("■", TextRole.WARN),
    "open": ("✖", TextRole.BROKEN),
    "asks": ("▲", TextRole.WARN),
    "attempt": ("▼", TextRole.WARN),
    "undoing": ("◀", TextRole.WARN),
    "noted": ("“", TextRole.PLAIN),
    "decided": ("■", TextRole.STRONG),
    "certificate": ("■", TextRole.STRONG),
    "certified": ("·", TextRole.DIM),
    "acted": ("▶", TextRole.ACCENT),
    "undo-requested": ("◀", TextRole.WARN),
    "undone": ("◀", TextRole.WARN),
    "worse": ("▼", TextRole.BROKEN),
    "recovered": ("●", TextRole.OK),
    "closed": ("●", TextRole.OK),
    "convicted": ("✖", TextRole.BROKEN),
}
_OPERATOR_KINDS = frozenset({"approved", "refused", "noted", "taken-over", "acknowledged"})
_VERDICTS = {
    "accept": ("✓", TextRole.OK),
    "reject": ("✗", TextRole.BROKEN),
    "abstain": ("–", TextRole.DIM),
}


def mark_of(entry: TimelineEntry) -> tuple[str, TextRole]:
    """Return the symbol and the text style for an entry of the incident's timeline."""
    if entry.kind == "closed" and entry.text == UNVERIFIED_STATUS:
        return "■", TextRole.WARN
    if entry.kind == "assessed":
        return _VERDICTS.get(entry.outcome, ("·", TextRole.DIM))
    return _MARKS.get(entry.kind, ("·", TextRole.DIM))


def timeline_lines(
    entries: tuple[TimelineEntry, ...], width: int, zone: tzinfo | None = None
) -> list[StyledLine]:
    """Render an incident's timeline as wrapped lines.

    All lines of one entry have the same key, so that the user selects them together.
    """
    lines: list[StyledLine] = []
    if not entries:
        return [StyledLine("", (TextSpan("no incident is open", TextRole.DIM),))]
    for entry in entries:
        lines += _entry_lines(entry, width, zone)
    return lines


def short_timeline_lines(
    entries: tuple[TimelineEntry, ...], width: int | None, zone: tzinfo | None = None
) -> list[StyledLine]:
    """Return one line for each event, without the steps of the consensus. None is any width."""
    lines = []
    for entry in short_timeline(entries):
        glyph, role = mark_of(entry)
        kind = clean(event_label(entry.kind))
        who = f"{entry.who}: " if entry.kind in _OPERATOR_KINDS else ""
        text = clean(f"{who}{event_text(entry)}".removesuffix(": "))
        lead = (
            TextSpan(f"{clock(entry.at_ms, zone)} ", TextRole.DIM),
            TextSpan(f"{glyph} {fit_to_width(kind, 12)} ", role),
        )
        if width is not None:
            text = fit_to_width(text, width - cell_width(lead))
        lines.append(StyledLine(key_of(entry), (*lead, TextSpan(text))))
    return lines


def key_of(entry: TimelineEntry) -> str:
    """Return a key that identifies a timeline entry and does not change when the list scrolls."""
    return f"{entry.sequence_number}.{entry.kind}.{entry.who}.{entry.text}"


def entry_text(entry: TimelineEntry, zone: tzinfo | None = None) -> str:
    """Return a timeline entry's full text on one line, for the clipboard and the detail view."""
    prefix = (
        f"{clock(entry.at_ms, zone)} #{entry.sequence_number} {event_label(entry.kind)} by "
        f"{author_label(entry.who)}"
    )
    return clean(f"{prefix}: {event_text(entry)}")


@lru_cache(maxsize=1024)
def _entry_lines(entry: TimelineEntry, width: int, zone: tzinfo | None) -> tuple[StyledLine, ...]:
    glyph, role = mark_of(entry)
    kind, who, text = event_label(entry.kind), author_label(entry.who), event_text(entry)
    kind, who, text = clean(kind), clean(who), clean(text)
    lead: tuple[TextSpan, ...] = (
        TextSpan(clock(entry.at_ms, zone) + " ", TextRole.DIM),
        TextSpan(glyph + " ", role),
    )
    if width >= WIDE:
        lead += (
            TextSpan(fit_to_width(kind, 13), role),
            TextSpan(fit_to_width(who, 16), TextRole.DIM),
        )
    else:
        prefix = f"{kind} by {who}" if who else kind
        text = f"{who}: {text}" if entry.kind == "assessed" else f"{prefix}: {text}"
    indent = sum(len(span.text) for span in lead)
    lines = wrapped(text, width - indent)
    key = key_of(entry)
    first = StyledLine(key, (*lead, TextSpan(lines[0], _text_role(entry, role))))
    rest = (StyledLine(key, (TextSpan(" " * indent + line, TextRole.PLAIN),)) for line in lines[1:])
    return (first, *rest)


def _text_role(entry: TimelineEntry, role: TextRole) -> TextRole:
    return (
        TextRole.STRONG
        if entry.kind in ("decided", "certificate", "closed")
        else (TextRole.DIM if role is TextRole.DIM else TextRole.PLAIN)
    )
