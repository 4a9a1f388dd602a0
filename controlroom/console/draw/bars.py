"""Text rendering of the tab bar and of the key hints."""

from collections.abc import Sequence
from typing import NamedTuple

from controlroom.console.draw.text import StyledLine, TextRole, TextSpan, cell_width


class KeyHint(NamedTuple):
    """A key and what it does."""

    key: str
    label: str


def tab_bar(tabs: Sequence[KeyHint], active: int, width: int) -> StyledLine:
    """Return the tab bar, with three spans for each tab and the active tab in brackets.

    If the terminal is narrow, the labels of the other tabs are shortened.
    """
    spans: list[TextSpan] = []
    for gap, label_length in (("  ", None), ("", None), ("", 3), ("", 0)):
        spans = []
        for index, tab in enumerate(tabs):
            before = gap if index else ""
            if index == active:
                spans += [
                    TextSpan(f"{before}[", TextRole.ACCENT),
                    TextSpan(f"{tab.key} ", TextRole.ACCENT),
                    TextSpan(f"{tab.label}]", TextRole.STRONG),
                ]
            else:
                spans += [
                    TextSpan(before if index == active + 1 else f"{before} "),
                    TextSpan(f"{tab.key} ", TextRole.ACCENT),
                    TextSpan(tab.label[:label_length], TextRole.DIM),
                ]
        if cell_width(spans) <= width:
            break
    return StyledLine("", tuple(spans))


def tab_at(bar: StyledLine, x: int) -> int | None:
    """Return the index of the tab in column ``x`` of the tab bar, or None."""
    ends = range(3, len(bar.spans) + 1, 3)
    return next((index for index, end in enumerate(ends) if x < cell_width(bar.spans[:end])), None)


def hint_line(hints: Sequence[KeyHint], always: Sequence[KeyHint], width: int) -> StyledLine:
    """Return as many of ``hints`` as fit, and ``always`` at the right edge."""
    right = [span for hint in always for span in _hint_spans(hint)]
    left: list[TextSpan] = []
    for hint in hints:
        if cell_width([*left, *_hint_spans(hint), *right]) > width:
            break
        left += _hint_spans(hint)
    return StyledLine("", (*left, TextSpan(" " * (width - cell_width([*left, *right]))), *right))


def _hint_spans(hint: KeyHint) -> tuple[TextSpan, TextSpan]:
    return TextSpan(f" {hint.key} ", TextRole.ACCENT), TextSpan(f"{hint.label} ")
