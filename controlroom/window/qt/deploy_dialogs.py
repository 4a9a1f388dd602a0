"""Deployment commands in the window, with the same confirmations as in the console."""

from PySide6.QtWidgets import QWidget

from controlroom.shared.command_signing import CommandBuilder
from controlroom.shared.deploys import (
    deploy_blocker,
    deploy_stale_reason,
    describe_deploy,
    effective_verb,
    environment_row,
    needs_confirmation,
    needs_typed_name,
)
from controlroom.shared.store import ScreenStore
from controlroom.window.qt.command_sender import WindowCommandSender
from controlroom.window.qt.dialogs import ConfirmDialog, TextInputDialog
from engine.stream.deploy_commands import DeployVerb
from engine.stream.state import DeployRow

MAX_NAME_CHARS = 32


class DeployDialogs:
    """The dialogs that confirm deployment commands.

    They open over the given parent widget, and pass confirmed commands to a sender that signs and sends them.
    """

    def __init__(self, hand: WindowCommandSender, container: QWidget, store: ScreenStore) -> None:
        self._hand = hand
        self._container = container
        self._store = store

    def send_command(self, environment: str, wanted: DeployVerb) -> None:
        """Send a deployment command for an environment. Risky commands need a confirmation first."""
        if not self._hand.may_order():
            return
        row = environment_row(self._store.live, environment)
        verb = effective_verb(row, wanted)
        if (reason := deploy_blocker(row, verb)) or row is None:
            self._hand.show_message(f"{verb.value}: {reason}", False)
            return
        title = f"{verb.value.capitalize()} {row.environment}?"
        if needs_typed_name(row, verb):
            about = "\n".join(describe_deploy(row, verb))
            line = TextInputDialog(
                self._container, f"{title} Type its name.", about, MAX_NAME_CHARS
            )
            line.written.connect(lambda typed: self._named(row, verb, typed))
            self._hand.open(line)
        elif needs_confirmation(verb):
            question = ConfirmDialog(
                self._container,
                title,
                describe_deploy(row, verb),
                lambda live: deploy_stale_reason(row, verb, live),
            )
            self._hand.ask(question, *self._signed(row, verb, ""))
        else:
            self._leave(row, verb, "")

    def _named(self, row: DeployRow, verb: DeployVerb, typed: str) -> None:
        if typed == row.environment:
            self._leave(row, verb, typed)
        else:
            self._hand.show_message(
                f"{verb.value} not sent: {typed!r} is not the environment's name", False
            )

    def _leave(self, row: DeployRow, verb: DeployVerb, typed: str) -> None:
        if reason := deploy_stale_reason(row, verb, self._store.live):
            self._hand.show_message(f"{verb.value} not sent: {reason}", False)
        else:
            self._hand.leave(*self._signed(row, verb, typed))

    @staticmethod
    def _signed(row: DeployRow, verb: DeployVerb, typed: str) -> tuple[str, CommandBuilder]:
        return (
            f"deploy {verb.value} {row.environment}",
            lambda by, now_ms: by.deploy(verb, row.environment, now_ms, plan=row.plan, typed=typed),
        )
