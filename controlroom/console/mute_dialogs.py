"""The console's dialogs for muting and unmuting a site, a service or a warning."""

from functools import partial
from typing import Any

from textual.app import App

from controlroom.console.command_sender import ConsoleCommandSender
from controlroom.console.modals import ListDialog
from engine.core.types import MuteEnded, MuteStarted
from engine.stream.commands import Operator
from engine.stream.mutes import (
    DURATIONS_S,
    IF_MUTED,
    IF_UNMUTED,
    NEVER_WORKED,
    describe_mute,
    labelled_mute,
)
from engine.stream.state import MuteTargetRow, ScreenState
from engine.stream.wire import SignedCommand


def ask_what_to_mute(app: App[Any], sender: ConsoleCommandSender, state: ScreenState) -> None:
    """Let the user pick a target and a duration, confirm them and send the command."""
    muted = {
        key: labelled_mute(it, state)
        for key, it in state.mutes.items()
        if it.origin != NEVER_WORKED
    }
    targets = {key: labelled_mute(it, state) for key, it in state.mute_targets.items()}

    def picked(target: str | None) -> None:
        if target and (mute := muted.get(target)):
            sender.confirm(
                f"Unmute {mute.kind} {mute.name}?",
                [mute.statement, describe_mute(mute), IF_UNMUTED],
                "unmute",
                lambda by, now_ms: by.sign_command(lambda it: MuteEnded(it, target), now_ms),
            )
        elif target:
            row = targets[target]
            choices = {it: it for it, seconds in DURATIONS_S.items() if seconds or row.can_recover}
            app.push_screen(
                ListDialog(f"Mute {row.kind} {row.name}", choices), partial(confirm, row)
            )

    def confirm(row: MuteTargetRow, duration: str | None) -> None:
        if not duration:
            return

        def build(by: Operator, now_ms: int) -> SignedCommand:
            until_ms = DURATIONS_S[duration] and now_ms + 1_000 * DURATIONS_S[duration]
            return by.sign_command(lambda it: MuteStarted(it, row.target, until_ms), now_ms)

        sender.confirm(
            f"Mute {row.kind} {row.name} {duration}?", [row.statement, IF_MUTED], "mute", build
        )

    others = [it for key, it in targets.items() if key not in muted]
    items = {it.target: f"Mute {it.statement}" for it in others if it.problem}
    items |= {key: f"Unmute {it.statement}" for key, it in muted.items()}
    items |= {it.target: f"Mute {it.statement}" for it in others}
    app.push_screen(ListDialog("Mute or unmute", items), picked)
