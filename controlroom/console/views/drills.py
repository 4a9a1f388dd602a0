"""The Drills view: start an experiment, and watch the times for detection, diagnosis and recovery."""

from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType

from controlroom.console.draw.drills import experiment_lines, no_drills_lines, progress_lines
from controlroom.console.draw.paragraphs import pending_lines
from controlroom.console.panel import Panel
from controlroom.console.view import View, ViewContext
from controlroom.console.views.parts import is_replay
from controlroom.shared import drills
from engine.stream.state import ScreenState


class DrillsView(View):
    """The times of the running or most recent drill, above the experiments that can be started."""

    NAME = "drills"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("b", "start", "Start the drill", id="drills.start"),
    ]

    def __init__(self, context: ViewContext) -> None:
        super().__init__(context)
        self._progress = Panel(id="drill", choosing=False)
        self._list = Panel(id="experiments", select_first=True, filterable=True)
        self._listed: object = None

    def compose(self) -> ComposeResult:
        """Lay out the drill's times above the experiments."""
        yield self._progress
        yield self._list

    def paint(self, state: ScreenState) -> None:
        """Draw the drill's times and the experiments."""
        row, offers, width = state.drill, drills.all_drills(state), self._list.size.width
        has_progress = row is not None and (offers or row.running or row.last)
        lines = progress_lines(row, state.at_ms, width, self.context.zone) if row else []
        title = "drill" if row and row.running else "last drill"
        self._progress.set_title("drills" if row and len(row.finished or ()) > 1 else title)
        self._progress.show(lines)
        self._progress.set_height(min(len(lines) + 1, self.size.height - 3) if has_progress else 0)
        blocker = drills.drill_blocker(state) if offers else ""
        self._list.set_title(
            f"experiments  (none can start: {blocker})" if blocker else "experiments"
        )
        is_empty = self.context.store.is_empty
        if (offers, width, is_empty) != self._listed:
            self._listed = (offers, width, is_empty)
            nothing = pending_lines("", width) if is_empty else no_drills_lines(width)
            self._list.show(experiment_lines(offers, width) or nothing)

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Start the experiment that the user opened."""
        if self.check_action("start", ()):
            message.stop()
            self.action_start()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Hide the start key in a replay and on a fleet without drills."""
        has_drills = bool(drills.all_drills(self.context.store.live))
        return action != "start" or (has_drills and not is_replay(self))

    def action_start(self) -> None:
        """Ask for confirmation, and then start the selected experiment."""
        live = self.context.store.live
        offer = next((it for it in drills.all_drills(live) if it.name == self._list.chosen), None)
        if (blocker := drills.drill_blocker(live)) or offer is None:
            self.app.notify(blocker or "select an experiment first", severity="warning")
            return
        name, seed = offer.name, drills.seed_of(live.at_ms)
        self.context.sender.confirm(
            drills.CONFIRMATION_TITLE,
            drills.describe_drill(offer, seed, live),
            "drill",
            lambda by, now_ms: by.drill(name, seed, now_ms),
            drills.drill_blocker,
        )
