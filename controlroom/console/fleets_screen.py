"""The fleet list screen, worst fleet first, and the screen of a fleet opened from that list."""

from collections.abc import Callable
from datetime import tzinfo
from typing import TYPE_CHECKING, ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Container
from textual.message import Message
from textual.screen import Screen
from textual.widgets import Footer

from controlroom.console.closing import ClosesOnce
from controlroom.console.draw.fleets import fleets_lines, fleets_top, other_fleets_line
from controlroom.console.main_screen import MainScreen
from controlroom.console.panel import Panel
from engine.core.installation import COMMAND

if TYPE_CHECKING:
    from controlroom.console.draw.text import StyledLine
    from controlroom.shared.fleet_poller import FleetPoller
    from controlroom.shared.fleets import FleetRow
    from controlroom.shared.store import ScreenStore


_INSET = 2
CANNOT_REMOVE_MESSAGE = (
    f"only a stopped instance can be removed here; to remove a remote engine, run {COMMAND} "
    "access forget NAME"
)


class FleetsScreen(Screen[None]):
    """Screen with one line per fleet, from which the user opens a fleet."""

    AUTO_FOCUS = "#fleets"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("enter", "open", "Open", id="fleets.open"),
        Binding("x", "forget", "Remove stopped fleet", show=False, id="fleets.leave-out"),
    ]

    class Wanted(Message):
        """Message posted when the user opens a fleet."""

        def __init__(self, key: str) -> None:
            super().__init__()
            self.key = key

    def __init__(self, watch: FleetPoller, unix_ms: Callable[[], int], zone: tzinfo | None) -> None:
        super().__init__()
        self._watch = watch
        self._unix_ms = unix_ms
        self._zone = zone
        self._painted: tuple[list[FleetRow], int] | None = None
        self._top = Panel(id="top", choosing=False)
        self._list = Panel(id="fleets")
        self._offered = ""
        """Key of the worst fleet, which stays selected until the user selects another one."""

    def compose(self) -> ComposeResult:
        """Lay out the status counts, the fleet list and the key hints."""
        yield self._top
        yield Container(self._list, id="overview")
        yield Footer(compact=True)

    def on_mount(self) -> None:
        """Set the list's title."""
        self._list.border_title = "most urgent first; enter opens a fleet"

    def paint(self) -> None:
        """Draw the status of all fleets. Returns early if nothing has changed."""
        rows, width = self._watch.rows(), self.size.width
        if self._painted == (rows, width):
            return
        self._painted = (rows, width)
        if rows and self._list.chosen == self._offered:
            self._list.chosen = self._offered = rows[0].key
        self._top.show([fleets_top(rows, self._watch.left_out, width)])
        head, lines = fleets_lines(rows, width - _INSET, self._unix_ms(), self._zone)
        self._list.show(lines, head)

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Open the selected fleet."""
        message.stop()
        self.action_open()

    def action_open(self) -> None:
        """Ask the app to open the selected fleet."""
        if self._list.chosen:
            self.post_message(self.Wanted(self._list.chosen))

    def action_forget(self) -> None:
        """Remove the selected fleet from the list if its instance has stopped."""
        if self._watch.forget(self._list.chosen):
            self._offered = self._list.chosen = ""
        else:
            self.notify(CANNOT_REMOVE_MESSAGE, severity="warning")


class FleetScreen(ClosesOnce[None], MainScreen):
    """The views of one fleet, with an extra line that summarizes the other fleets."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,f", "leave", "All fleets", id="fleets.back"),
    ]

    def __init__(self, key: str, name: str, watch: FleetPoller, zone: tzinfo | None) -> None:
        super().__init__(zone)
        self._key = key
        self._called = name
        self._watch = watch

    def banners(self, store: ScreenStore, now_ns: int, width: int) -> list[StyledLine]:
        """Return the banners, headed by this fleet's name and any other fleet that needs attention."""
        others = [row for row in self._watch.rows() if row.key != self._key]
        return [
            other_fleets_line(self._called, others, width),
            *super().banners(store, now_ns, width),
        ]

    def action_leave(self) -> None:
        """Clear the filter if there is one, or else return to the fleet list."""
        if not self.clear_filter():
            self.dismiss()
