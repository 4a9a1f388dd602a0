"""The part of a user-defined action that the agents agree on: its name, trigger and digest. No I/O."""

from typing import Annotated

import msgspec

from engine.core.types import Digest, Finding
from engine.observe.fleet.finding_refs import object_name

MAX_COMMANDS = 32
"""Maximum number of user-defined actions in one settings file, and for one service."""
MAX_LABELS = 8

CommandName = Annotated[str, msgspec.Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}\Z")]
TriggerText = Annotated[str, msgspec.Meta(max_length=200)]


class CommandTrigger(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The finding or alert for which a user's command runs. The command itself is not in the ledger."""

    name: CommandName
    """The name of the ``[[action]]``."""
    digest: Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{32}\Z")]
    """The hash of the action's settings, including its commands."""
    finding: TriggerText = ""
    """The id of a check."""
    object: TriggerText = ""
    """The name of the object that the finding must be about. Empty for any object."""
    alert: TriggerText = ""
    """The name of an alert."""
    labels: Annotated[dict[TriggerText, TriggerText], msgspec.Meta(max_length=MAX_LABELS)] = {}
    """The labels that the alert must have."""
    has_undo: bool = False
    """Whether the action has an undo command."""
    on_warning: bool = False
    """Whether a warning triggers the action, and not only a critical finding."""
    wait_s: Annotated[int, msgspec.Meta(ge=0, le=3_600)] = 0
    """The additional time that the finding or alert may take to end after the command."""

    @property
    def binding(self) -> Digest:
        """The digest in the form in which a plan contains it."""
        return Digest(bytes.fromhex(self.digest))

    def matches(self, finding: Finding) -> bool:
        """Check whether ``finding`` has this trigger's check and, if one is set, its object."""
        found = finding.object
        return finding.check == self.finding and (
            not self.object or found.name == object_name(found.kind, self.object)
        )
