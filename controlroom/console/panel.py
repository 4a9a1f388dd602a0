"""The console's main widget, which displays pre-rendered lines and redraws only the changed rows.

Each line is converted to a Textual strip once and cached until the line, the width or the theme
changes. The widget keeps its own scroll offset, because Textual's virtual size would trigger a
layout of the whole screen for every added line.
"""

from collections.abc import Sequence
from typing import ClassVar

from rich.segment import Segment
from rich.style import Style
from textual import events
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.geometry import Region
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget

from controlroom.console.draw.text import StyledLine, TextRole, note_line
from controlroom.console.literal import literal


class Panel(Widget, can_focus=True):
    """A scrollable list of lines with a title.

    If ``follow`` is True, the panel keeps the newest line in view until the user scrolls up.
    If ``select_first`` is True, an item is always selected, at first the top one. The selection is
    the item's key, so it stays on the item when the rows move. If ``filterable`` is True, the user
    can type a text that the listed items must contain.
    """

    COMPONENT_CLASSES: ClassVar[set[str]] = {
        "panel--chosen",
        *(f"panel--{role.value}" for role in TextRole),
    }
    DEFAULT_CSS = """
    Panel {
        .panel--dim { color: $text-muted; }
        .panel--strong { text-style: bold; }
        .panel--accent { color: $text-accent; }
        .panel--head { color: $text-muted; text-style: italic; }
        .panel--ok { color: $text-success; }
        .panel--warn { color: $text-warning; }
        .panel--broken { color: $text-error; text-style: bold; }
        .panel--chosen { background: $primary-muted; text-style: bold; }
    }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "choose(-1)", "Up", show=False, id="panel.up"),
        Binding("down,j", "choose(1)", "Down", show=False, id="panel.down"),
        Binding("pageup,ctrl+u", "page(-1)", "Page up", show=False, id="panel.page-up"),
        Binding("pagedown,ctrl+d", "page(1)", "Page down", show=False, id="panel.page-down"),
        Binding("home,g", "end(-1)", "First", show=False, id="panel.first"),
        Binding("end,G", "end(1)", "Last", show=False, id="panel.last"),
        Binding("enter", "open", "Details", show=False, id="panel.open"),
    ]

    class Opened(Message):
        """Message posted when the user opens the selected item."""

        def __init__(self, panel: Panel) -> None:
            super().__init__()
            self.panel = panel

    def __init__(
        self,
        *,
        id: str,  # noqa: A002 -- as Textual names it
        title: str = "",
        follow: bool = False,
        choosing: bool = True,
        select_first: bool = False,
        filterable: bool = False,
    ) -> None:
        super().__init__(id=id)
        self._select_first = select_first
        self.filterable = filterable
        self._height: int | None = None
        self._drawn_title = title
        self._heading = title
        self._filter = ""
        self._all_lines: Sequence[StyledLine] = ()
        if title:
            self.border_title = title
        self._follow = follow
        self._following = follow
        self.can_focus = choosing
        self._head: StyledLine | None = None
        self._lines: Sequence[StyledLine] = ()
        self._top = 0
        self.chosen = ""
        self._strips: dict[tuple[StyledLine, int, bool], Strip] = {}
        self._styles: dict[str, Style] = {}

    # --- content ----------------------------------------------------------------------------------

    def show(self, lines: Sequence[StyledLine], head: StyledLine | None = None) -> None:
        """Display ``lines``. Unchanged rows are not redrawn."""
        old_head, old, old_top = self._head, self._lines, self._top
        old_chosen, self._all_lines = self.chosen, lines
        lines = _matching(lines, self._filter)
        self._head, self._lines = head, lines
        if self._select_first and not any(it.key and it.key == self.chosen for it in lines):
            self.chosen = next((line.key for line in lines if line.key), "")
        self._scroll_into_range()
        if old_head != head or old_top != self._top or old_chosen != self.chosen:
            self.refresh()
        elif old is not lines:
            self._refresh_changed(old, lines)
        self._draw_title()

    def select(self, key: str) -> None:
        """Select the item ``key``, and scroll to it if it is listed."""
        self.chosen = key
        self._bring_into_view()

    @property
    def filter(self) -> str:
        """The text that a listed item must contain, in any case. Empty if all items are listed."""
        return self._filter

    def set_filter(self, text: str) -> None:
        """List only the items that contain ``text``."""
        self._filter = text
        self.show(self._all_lines, self._head)

    def set_title(self, title: str) -> None:
        """Set the title, which is followed by the filter. An unchanged title is not redrawn."""
        self._heading = title
        self._draw_title()

    def set_height(self, height: int) -> None:
        """Set the height including the title. 0 hides the panel. An unchanged height costs nothing."""
        if height != self._height:
            self._height, self.display = height, height > 0
            self.styles.height = max(0, height)

    @property
    def rows_near_view(self) -> range:
        """The indexes of the lines that are visible, or that one key press can make visible."""
        return range(self._top - self._room, self._top + 2 * self._room)

    def render_str(self, text_content: str | Content) -> Content:
        """Render a title as literal text, so that brackets in a name are not parsed as markup."""
        return literal(text_content) if isinstance(text_content, str) else text_content

    @property
    def title(self) -> str:
        """The panel's title as plain text."""
        if self._heading:
            return f"{self._heading}  /{self._filter}" if self._filter else self._heading
        return Content.from_markup(self.border_title or "").plain

    @property
    def chosen_text(self) -> str:
        """The text of the selected item, or of all lines if nothing is selected."""
        lines = [line.text.rstrip() for line in self._lines if line.key == self.chosen]
        return "\n".join(lines or [line.text.rstrip() for line in self._lines])

    def _refresh_changed(self, old: Sequence[StyledLine], new: Sequence[StyledLine]) -> None:
        first = 0 if self._head is None else 1
        rows = range(self.size.height - first)
        changed = [
            row
            for row in rows
            if _at(old, row + self._top) is not _at(new, row + self._top)
            and _at(old, row + self._top) != _at(new, row + self._top)
        ]
        if changed:
            width = self.size.width
            self.refresh(*(Region(0, row + first, width, 1) for row in changed))

    def _draw_title(self) -> None:
        """Draw the title that ``set_title`` set, with the filter and the number of hidden lines."""
        below = len(self._lines) - self._top - self._room if self.size.height else 0
        hidden = f"↓ {below} more" if below > 0 else (f"↑ {self._top} more" if self._top else "")
        text = f"{self.title}  {hidden}".rstrip() if self._heading else ""
        if text != self._drawn_title:
            self.border_title = self._drawn_title = text

    @property
    def _room(self) -> int:
        return max(1, self.size.height - (self._head is not None))

    def _scroll_into_range(self) -> None:
        last = max(0, len(self._lines) - self._room)
        self._top = last if self._following else min(self._top, last)

    # --- drawing ----------------------------------------------------------------------------------

    def render_line(self, y: int) -> Strip:
        """Render the visible row ``y``."""
        width = self.size.width
        if self._head is not None:
            if y == 0:
                return self._strip(self._head, width, chosen=False)
            y -= 1
        line = _at(self._lines, y + self._top)
        if line is None:
            return Strip.blank(width, self._style("plain"))
        is_marked = self.has_focus or self._select_first
        chosen = is_marked and bool(line.key) and line.key == self.chosen
        return self._strip(line, width, chosen=chosen)

    def _strip(self, line: StyledLine, width: int, *, chosen: bool) -> Strip:
        known = self._strips.get((line, width, chosen))
        if known is not None:
            return known
        if len(self._strips) > 1024:
            self._strips.clear()
        mark = self._style("chosen") if chosen else Style.null()
        segments = [Segment(span.text, self._style(span.role.value) + mark) for span in line.spans]
        strip = Strip(segments).simplify().adjust_cell_length(width, self._style("plain") + mark)
        self._strips[line, width, chosen] = strip
        return strip

    def _style(self, name: str) -> Style:
        style = self._styles.get(name)
        if style is None:
            style = self.get_component_rich_style(f"panel--{name}", partial=name == "chosen")
            if name == "chosen" and self.app.no_color:
                style = Style(reverse=True)
            self._styles[name] = style
        return style

    def notify_style_update(self) -> None:
        """Clear the cached rendered lines and styles after a theme change."""
        super().notify_style_update()
        self._strips.clear()
        self._styles.clear()

    # --- scrolling and selection ------------------------------------------------------------------

    def on_resize(self, _event: events.Resize) -> None:
        """Clamp the scroll offset to the new size."""
        self._scroll_into_range()
        self._draw_title()

    def on_focus(self) -> None:
        """Redraw to highlight the selection."""
        self.refresh()

    def on_blur(self) -> None:
        """Redraw to remove the selection's highlight."""
        self.refresh()

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        event.stop()
        self._scroll(2)

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        event.stop()
        self._scroll(-2)

    def on_click(self, event: events.Click) -> None:
        """Select the clicked item. A double click opens it."""
        line = _at(self._lines, event.y - self.gutter.top - (self._head is not None) + self._top)
        if line is None or not line.key:
            return
        if line.key == self.chosen and event.chain > 1:
            self.post_message(self.Opened(self))
        self.chosen = line.key
        self.refresh()

    def action_choose(self, by: int) -> None:
        """Move the selection up or down."""
        keys = list(dict.fromkeys(line.key for line in self._lines if line.key))
        if not keys:
            self._scroll(by)
            return
        if self.chosen in keys:
            index = max(0, min(len(keys) - 1, keys.index(self.chosen) + by))
        else:
            index = len(keys) - 1 if self._following else 0
        self.chosen = keys[index]
        self._bring_into_view()

    def action_page(self, by: int) -> None:
        """Scroll by a page."""
        self._scroll(by * max(1, self._room - 1))

    def action_end(self, which: int) -> None:
        """Go to the first or the last line."""
        keys = [line.key for line in self._lines if line.key]
        if keys:
            self.chosen = keys[0 if which < 0 else -1]
        self._scroll(which * len(self._lines))

    def action_open(self) -> None:
        """Open the selected item."""
        self.post_message(self.Opened(self))

    def _bring_into_view(self) -> None:
        rows = [index for index, line in enumerate(self._lines) if line.key == self.chosen]
        if rows and rows[0] < self._top:
            self._scroll(rows[0] - self._top)
        elif rows and rows[-1] >= self._top + self._room:
            self._scroll(rows[-1] - self._top - self._room + 1)
        self.refresh()

    def _scroll(self, by: int) -> None:
        last = max(0, len(self._lines) - self._room)
        self._top = max(0, min(last, self._top + by))
        self._following = self._follow and self._top == last
        self._draw_title()
        self.refresh()


def _matching(lines: Sequence[StyledLine], text: str) -> Sequence[StyledLine]:
    """Return the lines that contain ``text``, each with the other lines of its item."""
    if not text:
        return lines
    text = text.casefold()
    keys = {it.key for it in lines if it.key and text in it.text.casefold()}
    found = [it for it in lines if it.key in keys or (not it.key and text in it.text.casefold())]
    return found or [note_line("nothing matches the filter")]


def _at(lines: Sequence[StyledLine], index: int) -> StyledLine | None:
    return lines[index] if 0 <= index < len(lines) else None
