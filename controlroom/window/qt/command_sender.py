"""Operator commands in the window: confirm, sign, send and display the engine's reply."""

from collections.abc import Callable

from PySide6.QtCore import QObject, Signal
from PySide6.QtWidgets import QWidget

from controlroom.shared import command_rules
from controlroom.shared.command_signing import (
    CommandBuilder,
    OperatorCommandSigner,
    PlanCommandBuilder,
)
from controlroom.window.qt.dialogs import ConfirmDialog, OverlayDialog, TextInputDialog
from controlroom.window.session import Session
from engine.core.types import MAX_TEXT, IncidentKey
from engine.stream.briefs import IF_FROZEN
from engine.stream.commands import DisplayedPlan
from engine.stream.link import EngineUnavailable
from engine.stream.wire import CommandReply, SignedCommand

REPLAY_MESSAGE = "this is a replay: commands are disabled"
ToastCallback = Callable[[str, bool], None]
"""Callback that shows a message to the user. The flag is True for success and False for an error."""


class WindowCommandSender(QObject):
    """Sender of all commands from the window to the engine."""

    opened = Signal(OverlayDialog)
    """Emitted when a dialog opens and takes the keyboard focus."""

    def __init__(
        self,
        container: QWidget,
        session: Session,
        hand: OperatorCommandSigner,
        send: Callable[[SignedCommand], None],
        show_message: ToastCallback,
    ) -> None:
        """Store the parent widget for dialogs and the callback that delivers commands to the engine."""
        super().__init__(container)
        self._container = container
        self._session = session
        self._hand = hand
        self._send = send
        self.show_message = show_message
        """Callback that shows a message to the user."""
        self.question: ConfirmDialog | None = None

    def give(self, action: str) -> None:
        """Run the command that belongs to a button or key, asking for confirmation where needed."""
        if not self.may_order():
            return
        live = self._session.store.live
        match action:
            case "approve" if command_rules.can_approve(live):
                self._about_plan(
                    "Approve this plan?", "approval", lambda by, it, now: by.approve(it, now)
                )
            case "refuse" if command_rules.can_refuse(live):
                self._about_plan(
                    "Reject this plan?", "rejection", lambda by, it, now: by.refuse(it, now)
                )
            case "undo" if command_rules.can_undo(live):
                self._about_plan("Undo this plan?", "undo", lambda by, it, now: by.undo(it, now))
            case "take-over" if command_rules.can_take_over(live):
                self._about_plan(
                    "Take over this incident? The agents will only monitor it.",
                    "take-over",
                    lambda by, it, now: by.take_over(it, now),
                )
            case "freeze":
                self._confirm_freeze_change(frozen=command_rules.is_frozen(live))
            case "acknowledge" if command_rules.can_take_over(live) and live.incident is not None:
                incident = IncidentKey(live.incident.key)
                self.leave("acknowledgement", lambda by, now: by.acknowledge(incident, now))
            case "note" if live.incident is not None:
                self._note(IncidentKey(live.incident.key))
            case _:
                self.show_message(
                    f"{'reject' if action == 'refuse' else action}: this command is not "
                    "available now",
                    False,
                )

    def may_order(self) -> bool:
        """Check whether commands can be sent. They cannot during a replay, and an error is then shown."""
        if not self._session.live:
            self.show_message(REPLAY_MESSAGE, False)
        return self._session.live

    def check(self) -> None:
        """Invalidate the open confirmation dialog if it no longer applies to the engine's current state."""
        if self.question is not None:
            self.question.check(self._session.store.live)

    def show_reply(self, reply: CommandReply) -> None:
        """Show the engine's reply to the user."""
        self.show_message(*self._hand.summarize_reply(reply))

    # --- confirmation dialogs ---------------------------------------------------------------------

    def _about_plan(self, title: str, what: str, build_command: PlanCommandBuilder) -> None:
        """Ask the user to confirm a command about the displayed plan, such as an approval, then send it.

        The dialog is invalidated if the incident or the plan changes in the meantime.
        """
        store = self._session.store
        row = self._session.shown.incident
        if row is None:
            return
        shown = DisplayedPlan.of(row)
        if reason := command_rules.stale_reason(shown, store.live):
            self.show_message(f"{what}: {reason}; go back to live first", False)
            return
        question = ConfirmDialog(
            self._container,
            title,
            (command_rules.describe_undo if what == "undo" else command_rules.describe_plan)(row),
            lambda live: command_rules.stale_reason(shown, live),
        )
        self.ask(
            question,
            what,
            lambda by, now_ms: build_command(
                by, command_rules.at_current_version(shown, store.live), now_ms
            ),
        )

    def _confirm_freeze_change(self, *, frozen: bool) -> None:
        title = "Unfreeze automation?" if frozen else "Freeze all automation?"
        about = (
            "The agents can run fixes again, as far as the policy allows." if frozen else IF_FROZEN
        )
        question = ConfirmDialog(
            self._container,
            title,
            [about],
            lambda live: (
                ""
                if command_rules.is_frozen(live) == frozen
                else "another operator has just done this"
            ),
        )
        what = "unfreeze" if frozen else "freeze"
        self.ask(question, what, lambda by, now: by.unfreeze(now) if frozen else by.freeze(now))

    def ask(self, question: ConfirmDialog, what: str, build_command: CommandBuilder) -> None:
        """Open the given confirmation dialog, and build and send a command if the user confirms.

        Nothing is sent if the dialog has become outdated. The command's description is used in
        messages to the user.
        """
        self.question = question

        def answered(yes: bool) -> None:
            self.question = None
            if not yes:
                return
            # Check again, because a new state may have arrived between the last check and the key
            # press.
            reason = question.void_reason
            if reason:
                self.show_message(f"{what} not sent: {reason}", False)
            else:
                self.leave(what, build_command)

        question.answered.connect(answered)
        self.open(question)

    def open(self, box: OverlayDialog) -> None:
        """Show the given dialog over the window and give it the keyboard focus."""
        self.opened.emit(box)
        box.open()

    def _note(self, incident: IncidentKey) -> None:
        title, about = "Add a note to the incident", f"A note triggers no action. {incident}"
        line = TextInputDialog(self._container, title, about, MAX_TEXT)
        line.written.connect(
            lambda words: self.leave("note", lambda by, now: by.note(incident, words, now))
        )
        self.open(line)

    def leave(self, what: str, build_command: CommandBuilder) -> None:
        """Build a command with the given function, sign it and send it to the engine.

        The command's description is used in messages to the user.
        """
        try:
            command = self._hand.sign(what, build_command, self._session.store.epoch)
        except (EngineUnavailable, ValueError) as error:
            self.show_message(f"{what} not sent: {error}", False)
            return
        self._send(command)
