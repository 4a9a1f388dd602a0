"""The console: one timer paints what the store shows, and keys become signed commands."""

import time
from collections.abc import Callable, Iterable, Mapping
from datetime import tzinfo
from enum import StrEnum
from typing import ClassVar, NamedTuple

from textual import events
from textual.app import App, SystemCommand
from textual.binding import Binding, BindingType
from textual.notifications import SeverityLevel
from textual.screen import Screen
from textual.worker import Worker, WorkerState

from controlroom.console.answer_screen import Answer, AnswerScreen, QuestionInput
from controlroom.console.commanding import Commanding
from controlroom.console.deploy_screen import DeployScreen
from controlroom.console.draw.sources import sources_text
from controlroom.console.fleets_screen import FleetScreen, FleetsScreen
from controlroom.console.history_screen import HistoryScreen, OpenPast
from controlroom.console.incident_screen import IncidentScreen
from controlroom.console.key_bindings import KEYS
from controlroom.console.literal import plain_lines
from controlroom.console.modals import Choice, Details, Question
from controlroom.console.naming import NameSender, Naming
from controlroom.console.panel import Panel
from controlroom.console.past_screen import PastScreen
from controlroom.console.theme import THEME
from controlroom.shared import drills, orders
from controlroom.shared.recording_player import PlaceLike, Replayed
from controlroom.shared.store import Store

FRAME_S = 0.1
ABOUT_INCIDENTS = frozenset(
    {
        "approve",
        "refuse",
        "take_over",
        "next_incident",
        "undo",
        "acknowledge",
        "note",
        "step",
        "deploy",
        "drill",
        "history",
        "is_that",
        "is_none",
        "is_another",
    }
)
"""Actions that mean nothing where their incident is not in sight: in the Deploy mode, and in the past."""
PAINTED = IncidentScreen | DeployScreen | HistoryScreen
"""Screens that show what the store has."""


class Leave(StrEnum):
    """How the viewer left the console."""

    ALONE = "alone"
    """The console closes and everything else goes on."""
    STOP = "stop"
    """Whoever started the console shall stop everything."""


class Sight(NamedTuple):
    """An engine, and what can be asked about it: see ``ConsoleApp``."""

    place: PlaceLike
    past: OpenPast | None = None
    answer: Answer | None = None
    name_sender: NameSender | None = None


class Leaving(Question):
    """Asks what becomes of the run that was started together with the console."""


class ConsoleApp(App[Leave]):
    """The terminal screen of one engine.

    Args:
        place: where to look for the engine, its token and the operator's key.
        started_by_up: whether leaving must ask what becomes of the run.
        keymap: the viewer's own keys, by what they do.
        zone: time zone of the clock on the screen; the machine's own without it.
        past: opens the ledger of what is shown; without it there is no history.
        answer: answers questions about it; without it none can be asked.
        name_sender: has a service known by a name from the telemetry; without it, nobody is asked for a key.
        monotonic_ns: the clock that ages are told by.
        unix_ms: the clock that commands are stamped by.
    """

    TITLE = "Incident Commander"
    CSS_PATH = "console.tcss"
    ENABLE_COMMAND_PALETTE = True
    BINDINGS: ClassVar[list[BindingType]] = [*KEYS]

    def __init__(
        self,
        place: PlaceLike,
        *,
        started_by_up: bool = False,
        keymap: Mapping[str, str] | None = None,
        zone: tzinfo | None = None,
        past: OpenPast | None = None,
        answer: Answer | None = None,
        monotonic_ns: Callable[[], int] = time.monotonic_ns,
        unix_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
        name_sender: NameSender | None = None,
    ) -> None:
        super().__init__()
        self._started_by_up = started_by_up
        self._own_keys = dict(keymap or {})
        self._zone = zone
        self._monotonic_ns = monotonic_ns
        self._unix_ms = unix_ms
        self.place = place
        self.store = Store(replayed=isinstance(place, Replayed))
        self._attend_to(Sight(place, past, answer, name_sender))

    def look_at(self, sight: Sight) -> None:
        """Show another engine from now on, of which nothing is known yet; its link is not started."""
        self.place = sight.place
        self.store = Store(replayed=isinstance(sight.place, Replayed))
        self._attend_to(sight)

    def _attend_to(self, sight: Sight) -> None:
        self._past = sight.past
        self._answer = sight.answer
        self._allowed: tuple[object, ...] = ()
        self._link = sight.place.link(self.store.take)
        self._hand = Commanding(self, self.store, sight.place, self._link, self._unix_ms)
        self._naming = Naming(self, self.store, sight.name_sender, self._monotonic_ns)

    async def on_event(self, event: events.Event) -> None:
        """Note when a key was pressed: it answers what was on the screen then."""
        if isinstance(event, events.Key):
            self._naming.pressed_ns = round(event.time * 1e9)
        await super().on_event(event)

    def on_mount(self) -> None:
        """Open the screen, start the link and the one timer."""
        self.register_theme(THEME)
        self.theme = THEME.name
        self.set_keymap(self._own_keys)
        self._open_first()
        self.set_interval(FRAME_S, self._frame)

    def _open_first(self) -> None:
        self.push_screen(IncidentScreen(self._zone))
        self._start_link()

    def notify(
        self,
        message: str,
        *,
        title: str = "",
        severity: SeverityLevel = "information",
        timeout: float | None = None,
        markup: bool = False,
    ) -> None:
        """Say something for a moment: as text, since names and reasons of others stand in it."""
        message = message if markup else plain_lines(message)
        super().notify(message, title=title, severity=severity, timeout=timeout, markup=markup)

    # --- following the engine -----------------------------------------------------------------

    def _start_link(self) -> None:
        self.run_worker(self._link.run(), name="link", exclusive=True, exit_on_error=False)

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """A link that breaks by a bug of ours is told and started again: the screen stays."""
        if event.worker.name == "link" and event.state is WorkerState.ERROR:
            self.log.error("link failed", error=repr(event.worker.error))
            self.notify(f"the link failed: {event.worker.error!r}", severity="error")
            self.set_timer(1.0, self._start_link)

    def _frame(self) -> None:
        """Paint what has changed since the last frame."""
        for reply in self.store.replies():
            self._hand.tell(reply)
        for said in self.store.news():
            words = f"drill over: {said.text}"
            self.notify(words, severity="information" if said.good else "error", timeout=10)
        allowed = self._what_is_allowed()
        if allowed != self._allowed:
            self._allowed = allowed
            self.refresh_bindings()
        now_ns = self._monotonic_ns()
        with self.batch_update():
            for screen in self.screen_stack:
                if isinstance(screen, PAINTED):
                    screen.paint(self.store, now_ns)
                elif isinstance(screen, Question):
                    screen.check(self.store.live)
        self._naming.look()

    def _what_is_allowed(self) -> tuple[object, ...]:
        live = self.store.live
        return (
            orders.can_answer(live),
            orders.asks_beside(live),
            orders.can_refuse(live),
            orders.can_take_over(live),
            orders.can_undo(live),
            orders.is_frozen(live),
            live.incident is not None,
            bool(live.beside),
            self.store.is_empty,
            drills.why_not(live),
            self._naming.is_asked,
            *live.deploys.values(),
        )

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Which keys mean something now: ``None`` greys a key, ``False`` takes it away."""
        live = self.store.live
        if self._is_elsewhere(action):
            return False
        match action:
            case "approve":
                return orders.can_answer(live) or bool(orders.asks_beside(live)) or None
            case "refuse":
                return orders.can_refuse(live) or None
            case "take_over" | "acknowledge":
                return orders.can_take_over(live) or None
            case "undo":
                return orders.can_undo(live) or None
            case "deploy":
                return bool(live.deploys) or None
            case "drill":
                return not drills.why_not(live) or None
            case "history" | "ask":
                return (self._past, self._answer)[action == "ask"] is not None or None
            case "is_that" | "is_none" | "is_another":
                return self._naming.is_asked or None
            case "note":
                return live.incident is not None or None
            case "freeze" | "thaw":
                return orders.is_frozen(live) == (action == "thaw")
            case _:
                return True

    def _is_elsewhere(self, action: str) -> bool:
        """Whether ``action`` is about what another screen shows, or about what there is not."""
        if action == "next_incident" and not self.store.live.beside:
            return True
        if isinstance(self.screen, HistoryScreen | PastScreen):
            return action in ABOUT_INCIDENTS or action == "pause"
        return isinstance(self.screen, DeployScreen) and action in ABOUT_INCIDENTS

    # --- commands -----------------------------------------------------------------------------

    def action_next_incident(self) -> None:
        """Look at another one of those that are open."""
        self.store.look_at_next()

    def action_approve(self) -> None:
        """Say yes to the plan that is shown; where another one waits for that, show it first."""
        live = self.store.live
        if not orders.can_answer(live) and (waiting := orders.asks_beside(live)):
            self.store.look_at(waiting)
        self._hand.about_plan(
            "Approve this plan?", "approval", lambda by, shown, now: by.approve(shown, now)
        )

    def action_refuse(self) -> None:
        """Say no to the plan that is shown."""
        self._hand.about_plan(
            "Refuse this plan?", "refusal", lambda by, shown, now: by.refuse(shown, now)
        )

    def action_undo(self) -> None:
        """Fire the undo of the plan that is shown."""
        self._hand.about_plan("Undo this plan?", "undo", lambda by, shown, now: by.undo(shown, now))

    def action_take_over(self) -> None:
        """Take the incident out of the swarm's hands."""
        self._hand.about_plan(
            "Take this incident over? The swarm then only watches.",
            "take-over",
            lambda by, shown, now: by.take_over(shown, now),
        )

    def action_freeze(self) -> None:
        """Stop all automation."""
        self._hand.turn(
            "Freeze all automation?",
            "Nothing will be done to the fleet until somebody thaws it. Watching goes on.",
            "freeze",
            lambda by, now: by.freeze(now),
        )

    def action_thaw(self) -> None:
        """Let automation go on."""
        self._hand.turn(
            "Thaw: let automation go on?",
            "The swarm may act again, as far as the policy lets it.",
            "thaw",
            lambda by, now: by.thaw(now),
        )

    def action_drill(self) -> None:
        """Break something for real."""
        self._hand.drill(self._unix_ms())

    def action_acknowledge(self) -> None:
        """Say that he looks after the incident, so that nobody else is woken."""
        self._hand.acknowledge()

    def action_note(self) -> None:
        """Write a remark into the record."""
        self._hand.note()

    def action_is_that(self) -> None:
        """Say yes to what is asked about a name in the telemetry."""
        self._naming.agree()

    def action_is_none(self) -> None:
        """Say that a name in the telemetry is no service here."""
        self._naming.disown()

    def action_is_another(self) -> None:
        """Choose the service that a name in the telemetry means."""
        self._naming.choose()

    # --- looking ------------------------------------------------------------------------------

    def action_pause(self) -> None:
        """Hold what is shown, or go on live."""
        if self.store.paused:
            self.store.resume()
        else:
            self.store.pause()

    def action_step(self, by: int) -> None:
        """Look at an earlier or later state."""
        self.store.step(by)

    def action_deploy(self) -> None:
        """Go to the Deploy mode."""
        if not isinstance(self.screen, DeployScreen):
            self.push_screen(DeployScreen(self.store, self._hand, self._zone))

    def action_history(self) -> None:
        """Go to the History mode."""
        if self._past is not None:
            self.push_screen(HistoryScreen(self._past, self._zone))

    def action_ask(self) -> None:
        """Ask about what is shown, or about the past."""
        answer = self._answer
        if answer is None:
            return

        def show(text: str | None) -> None:
            if text is not None:
                self.push_screen(AnswerScreen(text, answer))

        self.push_screen(QuestionInput(), show)

    def action_copy(self) -> None:
        """Copy what is chosen."""
        screen = self.screen
        text = ""
        if isinstance(screen, PAINTED):
            text = screen.chosen_text(self.store.shown)
        if text:
            self.copy_to_clipboard(text)
            lines = text.count("\n") + 1
            self.notify(f"copied {lines} line{'s' if lines > 1 else ''}", timeout=2)

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Show the chosen thing whole."""
        screen = self.screen
        if isinstance(screen, PAINTED):
            text = screen.chosen_text(self.store.shown)
            if text:
                self.push_screen(Details(message.panel.title, text))

    def action_sources(self) -> None:
        """Show when each source of telemetry last spoke, and what was left out."""
        self.push_screen(Details("sources", sources_text(self.store.shown, self._zone)))

    def action_keys(self) -> None:
        """Show which key does what, the viewer's own keys included."""
        commanding: list[str] = []
        moving: list[str] = []
        for _, binding, enabled, _ in self.screen.active_bindings.values():
            if binding.description and not binding.system:
                off = "" if enabled else "   (not now)"
                row = f"{self.get_key_display(binding):>12}  {binding.description.lower()}{off}"
                (commanding if binding.id in own_key_ids() else moving).append(row)
        legend = "● ok   ▲ warn   ✖ broken   ○ unknown   ♛ leads   ◂ suffers from"
        self.push_screen(Details("keys", "\n".join([*commanding, "", *moving, "", legend])))

    def action_leave(self) -> None:
        """Quit; asks what becomes of the run when it was started together with the console."""
        if not self._started_by_up:
            self.exit(Leave.ALONE)
            return

        def answered(answer: str | None) -> None:
            if answer and answer != "stay":
                self.exit(Leave(answer))

        self.push_screen(
            Leaving(
                "Leave the console?",
                ["What was started together with it ends too, or goes on without it."],
                (
                    Choice("s", "stop all of that (ctrl+c too)", Leave.STOP.value),
                    Choice("l", "leave it running", Leave.ALONE.value),
                ),
                "stay",
            ),
            answered,
        )

    def action_interrupt(self) -> None:
        """Ctrl-C: quit; a second one, while it is asked what becomes of the run, stops everything."""
        if isinstance(self.screen, Leaving):
            self.screen.dismiss(Leave.STOP.value)
        else:
            self.action_leave()

    def get_system_commands(self, screen: Screen[object]) -> Iterable[SystemCommand]:
        """All keys that mean something now, in the command palette, and Textual's own."""
        for _, binding, enabled, _ in screen.active_bindings.values():
            if binding.id in own_key_ids() and enabled:
                action = binding.action

                async def run(action: str = action) -> None:
                    await self.run_action(action)

                title = binding.description.capitalize()
                yield SystemCommand(title, f"key {self.get_key_display(binding)}", run)
        for command in super().get_system_commands(screen):
            if command.title not in ("Keys", "Quit"):
                yield command


def own_key_ids() -> set[str]:
    """What a keymap file may name."""
    bindings = [
        *(*ConsoleApp.BINDINGS, *Panel.BINDINGS, *DeployScreen.BINDINGS),
        *(*HistoryScreen.BINDINGS, *PastScreen.BINDINGS),
        *(*FleetsScreen.BINDINGS, *FleetScreen.BINDINGS),
    ]
    return {binding.id for binding in bindings if isinstance(binding, Binding) and binding.id}
