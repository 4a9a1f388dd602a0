"""The terminal console app: a timer redraws the engine's state, and keys send signed commands."""

import os
import time
from collections.abc import Callable, Iterable, Mapping
from datetime import tzinfo
from enum import StrEnum
from functools import partial
from typing import ClassVar, NamedTuple

from textual import events
from textual.app import App, SystemCommand
from textual.binding import Binding, BindingType
from textual.notifications import SeverityLevel
from textual.screen import Screen
from textual.widgets import Input
from textual.worker import Worker, WorkerState

from controlroom.console.alias_prompt import AliasPrompt, AliasSetter
from controlroom.console.answer_screen import AnswerCallback, AnswerScreen, QuestionInput
from controlroom.console.command_sender import ConsoleCommandSender
from controlroom.console.draw.sources import sources_text
from controlroom.console.fleets_screen import FleetScreen, FleetsScreen
from controlroom.console.investigation_screen import InvestigationStarter
from controlroom.console.key_bindings import KEYS, displayed_keys
from controlroom.console.literal import plain_lines
from controlroom.console.main_screen import MainScreen
from controlroom.console.modals import ChoiceDialog, Details, DialogChoice
from controlroom.console.mute_dialogs import ask_what_to_mute
from controlroom.console.panel import Panel
from controlroom.console.replay_screen import PastScreen
from controlroom.console.theme import LIGHT_THEME, THEME, first_theme
from controlroom.console.view import HistoryOpener, View, ViewContext
from controlroom.console.views.overview import OverviewView
from controlroom.console.views.registry import VIEWS
from controlroom.shared import command_rules, drills
from controlroom.shared.incidents import open_incidents
from controlroom.shared.recording_player import RecordingSource, StreamSource
from controlroom.shared.store import ScreenStore
from engine.core.quantities import pluralize
from engine.core.types import ManualResolution
from engine.stream.briefs import IF_FROZEN, IF_REJECTED, IF_UNANSWERED
from engine.stream.state import IncidentRow, ScreenState

FRAME_S = 0.1
INCIDENT_ACTIONS = frozenset(
    {"approve", "refuse", "take_over", "next_incident", "undo", "acknowledge", "note", "declare"}
    | {"severity", "resolve", "false_alarm", "step", "drill", "is_that", "is_none", "is_another"}
    | {"mute"}
)
"""Actions that are disabled in the Deploy and History views, and in the replay of a past incident."""
RETIRED_KEY_IDS = {
    "history.search": ("panel.filter", "slash"),
    "history.leave": ("back", "escape"),
    "deploy.leave": ("back", "escape"),
}
"""Released binding ids, each with the id and the default key of the binding that replaced it."""
STORE_SCREENS = MainScreen
"""The screen classes that are redrawn from the store on every frame."""


class ExitChoice(StrEnum):
    """The user's choice when quitting the console."""

    ALONE = "alone"
    """Close only the console and leave everything else running."""
    STOP = "stop"
    """Tell the process that started the console to stop everything."""


class ConsoleTarget(NamedTuple):
    """The engine that the console displays, with callbacks for history, questions and aliases.

    ``ConsoleApp`` describes the fields.
    """

    stream_source: StreamSource
    past: HistoryOpener | None = None
    answer: AnswerCallback | None = None
    name_sender: AliasSetter | None = None
    investigate: InvestigationStarter | None = None


class Leaving(ChoiceDialog):
    """Dialog that asks whether to stop the instance that was started together with the console."""


class ConsoleApp(App[ExitChoice]):
    """The terminal UI for one engine.

    Args:
        source: Where to find the engine, its token and the operator's key.
        started_by_up: Whether to ask on exit if the instance should be stopped.
        keymap: The user's custom keys, by action.
        zone: Time zone of displayed times. Defaults to local time.
        past: Opens the engine's ledger. If None, past incidents cannot be replayed.
        answer: Answers free-text questions. If None, asking is disabled.
        name_sender: Sets a name seen in telemetry as a service's alias. If None, the keys for this
            are disabled.
        investigate: Asks the engine for a model's investigation. If None, none can be started.
        monotonic_ns: Clock used to measure the age of data.
        unix_ms: Clock used to timestamp commands.
    """

    TITLE = "Incident Commander"
    CSS_PATH = "console.tcss"
    ENABLE_COMMAND_PALETTE = True
    BINDINGS: ClassVar[list[BindingType]] = [*KEYS]

    def __init__(
        self,
        source: StreamSource,
        *,
        started_by_up: bool = False,
        keymap: Mapping[str, str] | None = None,
        zone: tzinfo | None = None,
        past: HistoryOpener | None = None,
        answer: AnswerCallback | None = None,
        monotonic_ns: Callable[[], int] = time.monotonic_ns,
        unix_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
        name_sender: AliasSetter | None = None,
        investigate: InvestigationStarter | None = None,
    ) -> None:
        super().__init__()
        self._started_by_up = started_by_up
        self._own_keys = _with_current_ids(keymap or {})
        self.last_input_ns: int | None = None
        self._zone = zone
        self._monotonic_ns = monotonic_ns
        self._unix_ms = unix_ms
        self.stream_source = source
        self.store = ScreenStore(replayed=isinstance(source, RecordingSource))
        self._connect_to(ConsoleTarget(source, past, answer, name_sender, investigate))

    def switch_target(self, sight: ConsoleTarget) -> None:
        """Switch the console to the given engine and discard the previous engine's state.

        This does not start the connection to the new engine.
        """
        self.stream_source = sight.stream_source
        self.store = ScreenStore(replayed=isinstance(sight.stream_source, RecordingSource))
        self._connect_to(sight)

    def _connect_to(self, sight: ConsoleTarget) -> None:
        self._answer = sight.answer
        self._link = sight.stream_source.link(self.store.take)
        self._hand = ConsoleCommandSender(
            self,
            self.store,
            sight.stream_source,
            self._link,
            self._unix_ms,
            self._displayed_incident,
        )
        self.view_context = ViewContext(
            self.store,
            self._link.queries,
            self._hand,
            self._zone,
            sight.past,
            displayed_keys(self._own_keys),
            investigate=sight.investigate,
        )
        self._naming = AliasPrompt(self, self.store, sight.name_sender, self._monotonic_ns)

    async def on_event(self, event: events.Event) -> None:
        """Record the time of each input, which shows what was visible then and that the user is working."""
        if isinstance(event, events.Key):
            self._naming.pressed_ns = round(event.time * 1e9)
        if isinstance(
            event, events.Key | events.MouseDown | events.MouseScrollDown | events.MouseScrollUp
        ):
            self.last_input_ns = self._monotonic_ns()
        await super().on_event(event)

    def on_key(self, event: events.Key) -> None:
        """Give an input line the text that was typed or pasted just before the line got the focus."""
        if isinstance(self.focused, Input) and event.is_printable and event.character:
            event.prevent_default()
            self.focused.insert_text_at_cursor(event.character)

    def on_mount(self) -> None:
        """Open the first screen, connect to the engine and start the redraw timer."""
        self.register_theme(THEME)
        self.register_theme(LIGHT_THEME)
        self.theme = first_theme(os.environ, self.available_themes)
        self.set_keymap(self._own_keys)
        self._open_first()
        self.set_interval(FRAME_S, self._frame)

    def _open_first(self) -> None:
        self.push_screen(MainScreen(self._zone))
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
        """Show a toast message, as plain text by default because it may contain untrusted input."""
        message = message if markup else plain_lines(message)
        super().notify(message, title=title, severity=severity, timeout=timeout, markup=markup)

    # --- connection to the engine -----------------------------------------------------------------

    def _start_link(self) -> None:
        self.run_worker(self._link.run(), name="link", exclusive=True, exit_on_error=False)

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Report an unexpected exception in the connection worker, and restart it after 1 s."""
        if event.worker.name == "link" and event.state is WorkerState.ERROR:
            self.log.error("link failed", error=repr(event.worker.error))
            self.notify(
                f"the connection to the engine failed: {event.worker.error!r}", severity="error"
            )
            self.set_timer(1.0, self._start_link)

    def _frame(self) -> None:
        """Show the engine's new replies to commands, and redraw what changed since the last frame."""
        for reply in self.store.replies():
            self._hand.show_reply(reply)
        drill = self.store.live.drill
        has_banner = drill is not None and not drill.running and bool(drill.text)
        for drill_result in self.store.news():
            if has_banner:  # It shows the same result.
                continue
            words = f"drill finished: {drill_result.text}"
            self.notify(words, severity="information" if drill_result.good else "error", timeout=10)
        now_ns = self._monotonic_ns()
        with self.batch_update():
            for screen in self.screen_stack:
                if isinstance(screen, STORE_SCREENS):
                    screen.paint(self.store, now_ns)
                elif isinstance(screen, ChoiceDialog):
                    screen.check(self.store.live)
        self._naming.poll()

    @property
    def main(self) -> MainScreen | None:
        """The topmost screen with views, which a dialog may cover."""
        return next((it for it in self.screen_stack[::-1] if isinstance(it, MainScreen)), None)

    def _displayed_incident(self) -> IncidentRow | None:
        main = self.main
        return None if main is None or isinstance(main, PastScreen) else main.marked_incident()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Return True if ``action`` is available now, None to grey out its key, or False to hide it."""
        if self._is_elsewhere(action):
            return False
        live = self.store.live
        if action in ("freeze", "unfreeze"):
            return command_rules.is_frozen(live) == (action == "unfreeze")
        if action not in INCIDENT_ACTIONS:
            return action != "ask" or self._answer is not None or None
        return self._is_available(action, live) or None

    def _is_available(self, action: str, live: ScreenState) -> bool:
        row = self._displayed_incident()
        seen = ScreenState(incident=row)
        match action:
            case "approve":
                return command_rules.can_approve(seen) or self._next_to_approve() is not None
            case "refuse":
                return command_rules.can_refuse(seen)
            case "take_over":
                return command_rules.can_take_over(seen)
            case "undo":
                return command_rules.can_undo(seen)
            case "acknowledge" | "severity" | "resolve" | "false_alarm":
                return row is not None and not row.closed_ms
            case "note":
                return row is not None
            case "next_incident":
                return any(it is not row for it in open_incidents(self.store.shown))
            case "declare" | "mute":
                return bool(live.mute_targets if action == "mute" else live.services)
            case "drill":
                return not drills.drill_blocker(live)
            case "is_that" | "is_none" | "is_another":
                return self._naming.is_prompting
            case _:
                return True

    def _next_to_approve(self) -> IncidentRow | None:
        return next(filter(command_rules.awaits_approval, open_incidents(self.store.shown)), None)

    def _is_elsewhere(self, action: str) -> bool:
        """Check whether ``action`` belongs to another screen or view."""
        main = self.main
        if isinstance(main, PastScreen):
            return action in INCIDENT_ACTIONS or action == "pause"
        if main is None or action == "step":
            return False
        # A key that a view binds must not fall through to the console while the view disables it.
        if main.view.NAME == "deploy":
            return action in INCIDENT_ACTIONS or action in ("pause", "history")
        if main.view.NAME == "history":
            return action in INCIDENT_ACTIONS
        return action == "undo" and main.view.NAME not in ("overview", "incident", "agents")

    # --- commands ---------------------------------------------------------------------------------

    def _show_incident(self, key: str) -> None:
        """Display the incident ``key`` at once, so that the next key press applies to it."""
        if (main := self.main) is not None:
            main.show_view("incident", key)
            main.paint(self.store, self._monotonic_ns())

    def action_next_incident(self) -> None:
        """Switch to the next open incident."""
        if (main := self.main) is not None:
            main.context.selection.select_next(self.store.shown)
            self._show_incident(main.context.selection.key)

    def action_approve(self) -> None:
        """Approve the displayed plan. If another incident awaits approval instead, switch to it first."""
        row = self._displayed_incident()
        if row is None or not command_rules.awaits_approval(row):
            waiting = self._next_to_approve()
            if waiting is None:
                return
            self._show_incident(waiting.key)
        self._hand.about_plan(
            "Approve this plan?",
            "approval",
            lambda by, shown, now: by.approve(shown, now),
            IF_UNANSWERED,
        )

    def action_refuse(self) -> None:
        """Reject the displayed plan."""
        self._hand.about_plan(
            "Reject this plan?",
            "rejection",
            lambda by, shown, now: by.refuse(shown, now),
            IF_REJECTED,
        )

    def action_undo(self) -> None:
        """Ask the swarm to undo the displayed remediation plan."""
        row = self._hand.displayed()
        steps = (row.undo if row is not None else None) or ()
        self._hand.about_plan(
            "Undo this action?",
            "undo",
            lambda by, shown, now: by.undo(shown, now),
            "The undo runs the steps above.",
            steps,
        )

    def action_take_over(self) -> None:
        """Take manual control of the incident, so that the swarm only monitors it."""
        self._hand.about_plan(
            "Take over this incident? The agents will only monitor it.",
            "take-over",
            lambda by, shown, now: by.take_over(shown, now),
        )

    def action_freeze(self) -> None:
        """Stop all automation."""
        self._hand.confirm_freeze_change(
            "Freeze all automation?",
            IF_FROZEN,
            "freeze",
            lambda by, now: by.freeze(now),
        )

    def action_unfreeze(self) -> None:
        """Unfreeze automation."""
        self._hand.confirm_freeze_change(
            "Unfreeze automation?",
            "The agents can run fixes again, as far as the policy allows.",
            "unfreeze",
            lambda by, now: by.unfreeze(now),
        )

    def action_drill(self) -> None:
        """Start a drill, which injects a real fault."""
        self._hand.drill(self._unix_ms())

    def action_acknowledge(self) -> None:
        """Acknowledge the incident, so that nobody else is paged."""
        main = self.main
        self._hand.acknowledge(
            ask=main is not None and main.was_just_replaced(self._monotonic_ns())
        )

    def action_declare(self) -> None:
        """Declare an incident that the agents have not detected."""
        view = self.main.view if self.main is not None else None
        self._hand.declare(view.service if isinstance(view, OverviewView) else "")

    def action_mute(self) -> None:
        """Mute or unmute a site, a service or a warning."""
        ask_what_to_mute(self, self._hand, self.store.live)

    def action_severity(self) -> None:
        """Override the incident's severity."""
        self._hand.set_severity()

    def action_resolve(self) -> None:
        """Close the incident as resolved."""
        self._hand.close(ManualResolution.FIXED)

    def action_false_alarm(self) -> None:
        """Close the incident as a false alarm."""
        self._hand.close(ManualResolution.FALSE_ALARM)

    def action_note(self) -> None:
        """Add a note to the incident's record."""
        self._hand.note()

    def action_is_that(self) -> None:
        """Confirm that an unknown service name in the telemetry is an alias of the suggested service."""
        self._naming.agree()

    def action_is_none(self) -> None:
        """Mark an unknown service name in the telemetry as not belonging to this fleet."""
        self._naming.disown()

    def action_is_another(self) -> None:
        """Let the user pick the service for which an unknown name in the telemetry is an alias."""
        self._naming.choose()

    # --- navigation -------------------------------------------------------------------------------

    def action_pause(self) -> None:
        """Pause the display, or resume live updates."""
        if self.store.paused:
            self.store.resume()
        else:
            self.store.pause()

    def action_step(self, by: int) -> None:
        """Pause the display and step forward by the given number of state updates (backward if negative)."""
        self.store.step(by)

    def _toggle_view(self, name: str) -> None:
        if (main := self.main) is not None:
            if name == main.view.NAME:
                main.action_back()
            else:
                main.show_view(name)

    def action_deploy(self) -> None:
        """Open the Deploy view, or leave it."""
        self._toggle_view("deploy")

    def action_history(self) -> None:
        """Open the History view, or leave it."""
        self._toggle_view("history")

    def action_switch_theme(self) -> None:
        """Switch between the dark and the light theme."""
        self.theme = LIGHT_THEME.name if self.current_theme.dark else THEME.name

    def action_notices(self) -> None:
        """Show the engine's notices in full, since the banners may have no room for all."""
        notices = [f"▲ {it}" for it in self.store.shown.notices]
        self.push_screen(Details("notices", "\n".join(notices) or "The engine has no notices."))

    def on_view_replay_requested(self, message: View.ReplayRequested) -> None:
        """Open the replay of a past incident."""
        self.push_screen(PastScreen(message.recording, self._zone, message.incident))

    def action_ask(self) -> None:
        """Prompt for a question about the current state or past incidents, and show the answer."""
        answer = self._answer
        if answer is None:
            return

        def show(text: str | None) -> None:
            if text is not None:
                self.push_screen(AnswerScreen(text, answer))

        self.push_screen(QuestionInput(), show)

    def action_copy(self) -> None:
        """Copy the selected item to the clipboard."""
        screen = self.screen
        text = ""
        if isinstance(screen, STORE_SCREENS):
            text = screen.chosen_text()
        if text:
            self.copy_to_clipboard(text)
            lines = text.count("\n") + 1
            self.notify(f"copied {pluralize(lines, 'line')}", timeout=2)

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Show the full text of the selected item in a dialog."""
        screen = self.screen
        if isinstance(screen, STORE_SCREENS):
            text = screen.chosen_text()
            if text:
                self.push_screen(Details(message.panel.title, text))

    def action_sources(self) -> None:
        """Show when each telemetry source last sent data, and how much was dropped."""
        self.push_screen(Details("sources", sources_text(self.store.shown, self._zone)))

    def action_keys(self) -> None:
        """Show the keys of the visible view and of the console, including the user's custom keys."""
        groups: dict[str, dict[str, tuple[list[str], str]]] = {
            "Commands": {},
            "Views": {},
            "Lists": {},
        }
        for node, it, enabled, _ in self.screen.active_bindings.values():
            if it.description and not it.system:
                is_list = isinstance(node, Panel) or it.id is None
                group = (
                    "Views" if it.action.startswith("view(") else "Lists" if is_list else "Commands"
                )
                label = it.description + ("" if enabled else "  (not available now)")
                groups[group].setdefault(it.action, ([], label))[0].append(self.get_key_display(it))
        lines = [
            line
            for title, rows in groups.items()
            if rows
            for line in (
                title,
                *(f"{' '.join(keys):>10} {label}" for keys, label in rows.values()),
                "",
            )
        ]
        legend = "● ok   ▲ warn   ✖ broken   ○ unknown   ◆ likely cause   ♛ leader"
        self.push_screen(Details("keys", "\n".join([*lines, legend])))

    def action_leave(self) -> None:
        """Quit. If an instance was started together with the console, first ask whether to stop it."""
        if not self._started_by_up:
            self.exit(ExitChoice.ALONE)
            return

        def answered(answer: str | None) -> None:
            if answer and answer != "stay":
                self.exit(ExitChoice(answer))

        self.push_screen(
            Leaving(
                "Quit the console?",
                [
                    (
                        "The services and agents that started with this console can stop or keep "
                        "running."
                    )
                ],
                (
                    DialogChoice("s", "stop everything (or ctrl+c)", ExitChoice.STOP.value),
                    DialogChoice("l", "leave them running", ExitChoice.ALONE.value),
                ),
                "stay",
            ),
            answered,
        )

    def action_interrupt(self) -> None:
        """Handle Ctrl-C: quit, or stop everything if the exit dialog is already open."""
        if isinstance(self.screen, Leaving):
            self.screen.dismiss(ExitChoice.STOP.value)
        else:
            self.action_leave()

    def get_system_commands(self, screen: Screen[object]) -> Iterable[SystemCommand]:
        """Yield the command palette entries: all enabled key actions and Textual's own commands."""
        listed: set[str | None] = {None}
        for node, binding, enabled, _ in screen.active_bindings.values():
            if binding.id not in listed and enabled:
                listed.add(binding.id)
                run = partial(self.run_action, binding.action, node)
                title = binding.description.capitalize()
                yield SystemCommand(title, f"key {self.get_key_display(binding)}", run)
        for command in super().get_system_commands(screen):
            if command.title not in ("Keys", "Quit"):
                yield command


def remappable_key_ids() -> set[str]:
    """Return the binding IDs that a keymap file may override."""
    bindings = [
        *(*ConsoleApp.BINDINGS, *Panel.BINDINGS),
        *MainScreen.BINDINGS,
        *(binding for view in VIEWS for binding in view.BINDINGS),
        *PastScreen.BINDINGS,
        *(*FleetsScreen.BINDINGS, *FleetScreen.BINDINGS),
    ]
    return {it.id for it in bindings if isinstance(it, Binding) and it.id} | set(RETIRED_KEY_IDS)


def _with_current_ids(keymap: Mapping[str, str]) -> dict[str, str]:
    """Return ``keymap``, with the keys of each retired id added to the binding that replaced it."""
    keys = dict(keymap)
    for retired, (current, default) in RETIRED_KEY_IDS.items():
        if retired in keymap:
            keys[current] = f"{keys.get(current, default)},{keymap[retired]}"
    return keys
