"""Operator commands in the console: confirm, sign, send and display the engine's reply."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from textual.app import App

from controlroom.console.draw.brief import fix_lines
from controlroom.console.modals import (
    ChoiceDialog,
    DialogChoice,
    InvalidationCheck,
    ListDialog,
    NoteInput,
    TextInput,
)
from controlroom.shared import command_rules, drills
from controlroom.shared.command_signing import (
    CommandBuilder,
    OperatorCommandSigner,
    PlanCommandBuilder,
)
from controlroom.shared.incidents import (
    brief_of,
    incident_name,
    incidents_of,
    name_of,
    with_incident,
)
from controlroom.shared.recording_player import StreamConnection, StreamSource
from controlroom.shared.store import ScreenStore
from engine.core.types import IncidentKey, ManualResolution
from engine.stream.briefs import SEVERITY_NAMES, FixStep
from engine.stream.commands import DisplayedPlan, Operator
from engine.stream.link import EngineUnavailable, NotConnected
from engine.stream.mutes import IF_FALSE_ALARM
from engine.stream.queries import OfferedAction
from engine.stream.state import IncidentRow, ScreenState
from engine.stream.wire import CommandReply, SignedCommand

CONFIRM_CHOICES = (DialogChoice("y", "yes", "yes"),)


def _heading(row: IncidentRow) -> str:
    return f"{name_of(row)}: {brief_of(row).headline}"


def _closed_reason(row: IncidentRow, live: ScreenState) -> str:
    now = incidents_of(live).get(row.key)
    return f"{incident_name(row.key)} is no longer open" if now is None or now.closed_ms else ""


def _severity_dialog(title: str, about: str, void: InvalidationCheck | None) -> ChoiceDialog:
    choices = [DialogChoice(str(it), name, str(it)) for it, name in SEVERITY_NAMES.items()]
    keys = "   ".join(f"{it.key} {it.word}" for it in choices)
    lines = [about, "SEV1 is the most severe."]
    return ChoiceDialog(title, lines, choices, "", void, f"{keys}   escape cancel")


class ConsoleCommandSender:
    """Sender of all commands from the console to the engine."""

    def __init__(
        self,
        app: App[Any],
        store: ScreenStore,
        source: StreamSource,
        link: StreamConnection,
        unix_ms: Callable[[], int],
        displayed: Callable[[], IncidentRow | None] | None = None,
    ) -> None:
        """Create the sender. ``displayed`` returns the incident as the user last saw it."""
        self.displayed = displayed or (lambda: store.shown.incident)
        self._app = app
        self._store = store
        self._link = link
        self._hand = OperatorCommandSigner(source, unix_ms)

    def about_plan(
        self,
        title: str,
        what: str,
        build_command: PlanCommandBuilder,
        explanation: str = "",
        steps: Sequence[FixStep] = (),
    ) -> None:
        """Ask the user to confirm a command about the displayed plan, such as an approval, then send it.

        The dialog is invalidated if the incident or the plan changes in the meantime. If ``steps``
        is given, the dialog shows those steps instead of the plan's.
        """
        row = self.displayed()
        if row is None:
            return
        shown, brief = DisplayedPlan.of(row), brief_of(row)

        def build(by: Operator, now_ms: int) -> SignedCommand:
            live = with_incident(self._store.live, row.key)
            return build_command(by, command_rules.at_current_version(shown, live), now_ms)

        # The brief of an escalated incident has no fix, but the row names the plan of its digest.
        fix = brief.fix or ([FixStep(row.plan)] if row.plan_digest else [])
        lines = fix_lines(steps, "", ()) if steps else fix_lines(fix, brief.risk, brief.warnings)
        about = [_heading(row), *lines]
        if row.plan_digest:
            about.append(f"Digest   {row.plan_digest[:32]}")
        self.confirm(
            title,
            [*about, explanation] if explanation else about,
            what,
            build,
            lambda live: (
                command_rules.stale_reason(shown, with_incident(live, row.key))
                if row.key in incidents_of(live)
                else _closed_reason(row, live)
            ),
        )

    def close(self, how: ManualResolution) -> None:
        """Ask the user to confirm that the displayed incident is resolved or a false alarm."""
        row = self.displayed()
        if row is None:
            return

        def stale(live: ScreenState) -> str:
            if reason := _closed_reason(row, live):
                return reason
            is_same = incidents_of(live)[row.key].plan_digest == row.plan_digest
            return "" if is_same else "the plan has changed"

        def build(by: Operator, now_ms: int) -> SignedCommand:
            return by.close(DisplayedPlan.of(incidents_of(self._store.live)[row.key]), how, now_ms)

        what = "false alarm" if how is ManualResolution.FALSE_ALARM else "resolution"
        title = "Close this incident as " + (
            "a false alarm?" if what == "false alarm" else "resolved?"
        )
        about = [_heading(row), "The agents stop working on it, and paging stops."]
        if how is ManualResolution.FALSE_ALARM:
            about.append(IF_FALSE_ALARM)
        self.confirm(title, about, what, build, stale)

    def set_severity(self) -> None:
        """Let the user pick a severity for the displayed incident, and send it."""
        row = self.displayed()
        if row is None:
            return

        def picked(answer: str | None) -> None:
            if answer:
                key, severity = IncidentKey(row.key), int(answer)
                self._leave("severity", lambda by, now_ms: by.set_severity(key, severity, now_ms))

        dialog = _severity_dialog("Set the severity", _heading(row), partial(_closed_reason, row))
        self._app.push_screen(dialog, picked)

    def declare(self, service: str = "") -> None:
        """Ask for a service, a severity and a title, and declare an incident with them."""
        push = self._app.push_screen

        def ask_severity(subject: str | None) -> None:
            if subject:
                dialog = _severity_dialog("Declare an incident: how severe is it?", subject, None)
                push(dialog, partial(ask_title, subject))

        def ask_title(subject: str, severity: str | None) -> None:
            if severity:
                question = f"Declare a {SEVERITY_NAMES[int(severity)]} incident for {subject}"
                push(TextInput(question, "what is broken"), partial(send, subject, int(severity)))

        def send(subject: str, severity: int, title: str | None) -> None:
            if title:
                self._leave(
                    "declaration", lambda by, now: by.declare(subject, severity, title, now)
                )

        names = {name: name for name in sorted(self._store.shown.services)}
        push(ListDialog("Declare an incident: which service?", names, service), ask_severity)

    def request_action(self, service: str, actions: Sequence[OfferedAction]) -> None:
        """Let the user pick one of ``actions`` and confirm it, then request it.

        The request contains the plan that was displayed, even if the engine now offers others.
        """
        offered = {str(index): action for index, action in enumerate(actions)}

        def picked(key: str | None) -> None:
            action = offered.get(key or "")
            if action is None:
                return
            step = FixStep(action.text, action.command, action.host)
            about = [
                *fix_lines([step], action.risk, action.warnings),
                "The agents vote on your request, and the ledger records it.",
            ]
            self.confirm(
                f"Run this action on {service}?",
                about,
                "request",
                lambda by, now_ms: by.request(action.plan, now_ms),
            )

        if not offered:
            self._app.notify(f"no action is available for {service}", severity="warning")
            return
        texts = {key: action.text for key, action in offered.items()}
        self._app.push_screen(ListDialog(f"Start an action on {service}", texts), picked)

    def confirm_freeze_change(
        self, title: str, about: str, what: str, build_command: CommandBuilder
    ) -> None:
        """Ask for confirmation of a freeze or unfreeze, then send the command.

        The dialog is invalidated if another operator makes the same change first.
        """
        before = command_rules.is_frozen(self._store.live)

        def answered(answer: str | None) -> None:
            if answer == "yes":
                self._leave(what, build_command)

        question = ChoiceDialog(
            title,
            [about],
            CONFIRM_CHOICES,
            "no",
            lambda live: (
                ""
                if command_rules.is_frozen(live) == before
                else "another operator has just done this"
            ),
        )
        self._app.push_screen(question, answered)

    def acknowledge(self, *, ask: bool = False) -> None:
        """Acknowledge the displayed incident for a limited time, after a confirmation if ``ask``."""
        row = self.displayed()
        if row is None:
            return

        def build(by: Operator, now_ms: int) -> SignedCommand:
            return by.acknowledge(IncidentKey(row.key), now_ms)

        what = f"acknowledgement of {incident_name(row.key)}"
        if ask:
            self.confirm("Acknowledge this incident?", [_heading(row)], what, build)
        else:
            self._leave(what, build)

    def note(self) -> None:
        """Prompt for a note on the displayed incident, and send it."""
        row = self.displayed()
        if row is None:
            return
        incident = IncidentKey(row.key)

        def written(text: str | None) -> None:
            if text:
                self._leave("note", lambda by, now_ms: by.note(incident, text, now_ms))

        question = f"Add a note to {name_of(row)} (every responder sees it)"
        self._app.push_screen(TextInput(question, NoteInput.placeholder), written)

    def drill(self, now_ms: int) -> None:
        """Let the user pick a drill, confirm it and start it.

        The dialogs are invalidated if another drill starts in the meantime.
        """
        found = drills.available_drills(self._store.live)
        choices = [DialogChoice(str(n), offer.name, offer.name) for n, offer in enumerate(found, 1)]
        by_name = {offer.name: offer for offer in found}
        seed = drills.seed_of(now_ms)

        def chosen(name: str | None) -> None:
            offer = by_name.get(name or "")
            if offer is None:
                return
            about = drills.describe_drill(offer, seed, self._store.live)
            self._app.push_screen(
                ChoiceDialog(
                    drills.CONFIRMATION_TITLE, about, CONFIRM_CHOICES, "no", drills.drill_blocker
                ),
                lambda answer: self._begin(offer.name, seed, answer),
            )

        lines = [f"{offer.name:14} {offer.summary}" for offer in found]
        self._app.push_screen(
            ChoiceDialog("Start a drill?", lines, choices, "no", drills.drill_blocker), chosen
        )

    def _begin(self, experiment: str, seed: int, answer: str | None) -> None:
        if answer != "yes":
            return
        if reason := drills.drill_blocker(self._store.live):
            self._app.notify(f"drill not sent: {reason}", severity="warning")
            return
        self._leave("drill", lambda by, now_ms: by.drill(experiment, seed, now_ms))

    def deploy(self, what: str, build_command: CommandBuilder) -> None:
        """Send a deployment command. The caller is responsible for asking for confirmation."""
        self._leave(what, build_command)

    def confirm(
        self,
        title: str,
        about: Sequence[str],
        what: str,
        build_command: CommandBuilder,
        stale: InvalidationCheck = lambda _live: "",
    ) -> None:
        """Ask the user to confirm a command, then send it.

        Args:
            title: The question.
            about: Lines that describe the command.
            what: The command's name in messages, such as ``undo``.
            build_command: Builds the signed command from values that were fixed before the dialog opened.
            stale: Returns why the command no longer applies to the live state, or an empty string.
        """

        def answered(answer: str | None) -> None:
            if answer != "yes":
                return
            if reason := stale(self._store.live):
                self._app.notify(f"{what} not sent: {reason}", severity="warning")
            else:
                self._leave(what, build_command)

        self._app.push_screen(ChoiceDialog(title, about, CONFIRM_CHOICES, "no", stale), answered)

    def show_reply(self, reply: CommandReply) -> None:
        """Show the engine's reply as a toast message."""
        words, good = self._hand.summarize_reply(reply)
        if good:
            self._app.notify(words, timeout=3)
        else:
            self._app.notify(words, severity="error")

    def _leave(self, what: str, build_command: CommandBuilder) -> None:
        """Sign a command with the operator's key and send it in the background."""
        try:
            command = self._hand.sign(what, build_command, self._store.epoch)
        except (EngineUnavailable, ValueError) as error:
            self._app.notify(f"{what} not sent: {error}", severity="error")
            return
        self._app.run_worker(self._send(what, command), exit_on_error=False)

    async def _send(self, what: str, command: SignedCommand) -> None:
        try:
            await self._link.send(command)
        except NotConnected as error:
            self._app.notify(f"{what}: {error}", severity="error")
