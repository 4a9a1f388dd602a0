"""The ``[[action]]`` settings, which bind a user's command to a finding or an alert. No I/O."""

import difflib
from collections.abc import Iterable, Mapping
from typing import Annotated

import msgspec

from engine.core.codec import Malformed, digest_of, encode
from engine.core.quantities import parse_duration_s
from engine.observe.checks.registry import CHECKS
from engine.observe.fleet.command_triggers import (
    MAX_LABELS,
    CommandName,
    CommandTrigger,
    TriggerText,
)
from engine.remediation.resources.bindings import Binding

MAX_TIMEOUT_S = 600
MAX_WAIT_S = 3_600
ALERT_WAIT_S = 360
"""Alertmanager reports a resolved alert at its next group interval, which is 5 minutes by default."""

Argv = Annotated[tuple[str, ...], msgspec.Meta(max_length=64)]


class UserAction(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Your own fix: a command that runs when a check has a finding or an alert fires."""

    name: CommandName
    """The action's name in approvals and reports, such as ``recommendations-off``."""
    run: Argv
    """Program and arguments, without a shell: ``["/usr/local/bin/flag", "off", "search"]``."""
    service: str = ""
    """The service that the finding or alert must be about. Defaults to any service in this file."""
    finding: str = ""
    """The id of the check whose critical finding triggers the action, such as ``redis.memory``."""
    object: TriggerText = ""
    """The exact name of the finding's object, such as a queue or a mount point. Defaults to any. An action for any plugin always needs approval."""
    on_warning: bool = False
    """Whether a warning of the check also triggers the action. The warning then counts as critical."""
    alert: TriggerText = ""
    """The name of the alert that triggers the action, as an alternative to ``finding``."""
    labels: Annotated[dict[TriggerText, TriggerText], msgspec.Meta(max_length=MAX_LABELS)] = {}
    """The labels that the alert must have, with their exact values."""
    undo: Argv = ()
    """The command that reverses ``run``. It runs if the incident gets worse or an operator asks."""
    verify: Argv = ()
    """A command that exits with 0 once ``run`` has taken effect. It is repeated for up to 15 s."""
    timeout: str = "1m"
    """The time limit of each command, at most 10m."""
    per_hour: Annotated[int, msgspec.Meta(ge=1, le=60)] = 3
    """How often the action may run within an hour."""
    wait: str = ""
    """Extra time for the trigger to end before the action counts as failed. Defaults to 6m for an alert."""

    def __post_init__(self) -> None:
        """Require a command, exactly one known trigger and valid durations."""
        if error := self._trigger_error() or self._command_error():
            raise ValueError(f"action {self.name!r}: {error}")

    @property
    def commands(self) -> dict[str, tuple[str, ...]]:
        """The commands that are set, by the name of their setting."""
        found = {"run": self.run, "undo": self.undo, "verify": self.verify}
        return {key: argv for key, argv in found.items() if argv}

    @property
    def timeout_s(self) -> int:
        return parse_duration_s(self.timeout)

    @property
    def trigger(self) -> CommandTrigger:
        """The part of the action that the agents need, with a hash of all its settings."""
        # Defaults are omitted, so that a field added in a later release does not change the digest.
        digest = digest_of("action-settings", encode(self)).hex()[:32]
        default_wait_s = ALERT_WAIT_S if self.alert else 0
        return CommandTrigger(
            *(self.name, digest, self.finding, self.object, self.alert, self.labels),
            has_undo=bool(self.undo),
            on_warning=self.on_warning,
            wait_s=parse_duration_s(self.wait) if self.wait else default_wait_s,
        )

    def _trigger_error(self) -> str:
        if bool(self.finding) == bool(self.alert):
            return "set either finding (the id of a check) or alert (an alert's name), but not both"
        if self.alert:
            is_mixed = self.object or self.on_warning
            return "object and on_warning need a finding; use labels instead" if is_mixed else ""
        if self.labels:
            return "labels need an alert; use object instead"
        if self.finding in CHECKS:
            return ""
        near = difflib.get_close_matches(self.finding, CHECKS)
        hint = f"; the nearest ids are {', '.join(near)}" if near else ""
        return (
            f"{self.finding[:80]!r} is not a check{hint}. All ids are in docs/reference/checks.md"
        )

    def _command_error(self) -> str:
        if not self.run:
            return 'run is empty. Use a list such as ["/usr/local/bin/flag", "off"]'
        for key, argv in self.commands.items():
            if not all(word.isprintable() for word in argv):
                return f"{key} contains a line break or a control character. Use a script instead"
        try:
            if not 0 < self.timeout_s <= MAX_TIMEOUT_S:
                return f"timeout is {self.timeout!r}, but must be between 1s and 10m"
            if self.wait and parse_duration_s(self.wait) > MAX_WAIT_S:
                return f"wait is {self.wait!r}, but must be at most 1h"
        except Malformed as error:
            return str(error)
        return ""


def triggers_of(actions: Iterable[UserAction], service: str) -> tuple[CommandTrigger, ...]:
    """Return the triggers of the actions that apply to ``service``, in the order of the settings."""
    return tuple(it.trigger for it in actions if it.service in ("", service))


class BindingsWithActions(dict[str, Binding]):
    """Each service's resource binding, together with the user-defined actions of all machines."""

    def __init__(self, bindings: Mapping[str, Binding], actions: Iterable[UserAction]) -> None:
        super().__init__(bindings)
        self.actions = {it.trigger.binding: it for it in actions}
        """The actions by their digest, so that a plan is never shown with another command."""
