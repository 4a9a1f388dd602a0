"""The multi-fleet console: a list of all fleets, each of which opens in the usual console view."""

import time
from collections.abc import Callable, Mapping
from datetime import tzinfo

from textual.worker import Worker, WorkerState

from controlroom.console.app import INCIDENT_ACTIONS, ConsoleApp, ConsoleTarget
from controlroom.console.fleets_screen import FleetScreen, FleetsScreen
from controlroom.shared.fleet_poller import FleetEndpoint, FleetPoller
from engine.stream.local_instances import EngineLocator

SINGLE_FLEET_ACTIONS = INCIDENT_ACTIONS | {
    "freeze",
    "unfreeze",
    "pause",
    "copy",
    "ask",
    "sources",
    "notices",
    "deploy",
    "history",
}
"""Actions that are disabled until a fleet is opened."""


class FleetsApp(ConsoleApp):
    """The terminal UI for several engines.

    Args:
        watch: Polls the status of all fleets.
        sight: Returns the engine and the callbacks for one fleet.
        keymap: The user's custom keys, by action.
        zone: Time zone of displayed times. Defaults to local time.
        unix_ms: Clock used to timestamp commands.
    """

    def __init__(
        self,
        watch: FleetPoller,
        sight: Callable[[FleetEndpoint], ConsoleTarget],
        *,
        keymap: Mapping[str, str] | None = None,
        zone: tzinfo | None = None,
        unix_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
    ) -> None:
        super().__init__(EngineLocator(), keymap=keymap, zone=zone, unix_ms=unix_ms)
        self.fleets = watch
        self._sight = sight
        self._open = False
        """Whether a single fleet is currently open."""

    def _open_first(self) -> None:
        self.push_screen(FleetsScreen(self.fleets, self._unix_ms, self._zone))
        self._start_watch()

    def _start_watch(self) -> None:
        self.run_worker(self.fleets.run(), name="fleets", group="fleets", exit_on_error=False)

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Restart the fleet poller if it crashed. Textual also calls the handler of ``ConsoleApp``."""
        if event.worker.name == "fleets" and event.state is WorkerState.ERROR:
            self.notify(f"fleet discovery failed: {event.worker.error!r}", severity="error")
            self.set_timer(1.0, self._start_watch)

    def _frame(self) -> None:
        if self._open:
            super()._frame()
            return
        for screen in self.screen_stack:
            if isinstance(screen, FleetsScreen):
                screen.paint()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Hide single-fleet actions while the list is shown; otherwise defer to ``ConsoleApp``."""
        if not self._open and action in SINGLE_FLEET_ACTIONS:
            return False
        return super().check_action(action, parameters)

    # --- opening and closing a fleet --------------------------------------------------------------

    def on_fleets_screen_wanted(self, message: FleetsScreen.Wanted) -> None:
        """Open the selected fleet and connect to its engine."""
        fleet = self.fleets.fleet(message.key)
        if fleet is None or self._open:
            return
        self._open = True
        self.switch_target(self._sight(fleet))
        self.push_screen(
            FleetScreen(fleet.key, fleet.name, self.fleets, self._zone), self._came_back
        )
        self._start_link()

    def _came_back(self, _: None) -> None:
        self._open = False
        self.workers.cancel_group(self, "default")  # Closes the fleet's connection.
        self.switch_target(ConsoleTarget(EngineLocator()))

    def _start_link(self) -> None:
        if self._open:
            super()._start_link()
