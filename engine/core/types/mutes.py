"""The operations that start and end mutes. A target has the form ``KIND:NAME``."""

from enum import StrEnum

from engine.core.types.names import CommandId, Grown

MAX_MUTE_MS = 30 * 86_400_000


class MuteKind(StrEnum):
    """What a mute covers."""

    SITE = "site"
    SERVICE = "service"
    WARNING = "warning"
    """A finding, while it is not critical."""
    FINDING = "finding"
    """A critical finding."""
    SYMPTOM = "symptom"
    """One way in which a service fails, such as one alert."""

    def target(self, name: str) -> str:
        """Return the target of this kind that has ``name``."""
        return f"{self}:{name}"


class MuteOrigin(StrEnum):
    """Why a target is muted."""

    OPERATOR = "operator"
    KNOWN_PROBLEM = "known-problem"
    FALSE_ALARM = "false-alarm"


class MuteStarted(Grown, frozen=True, tag="muted"):
    """An operator's command to mute a site, a service or a warning."""

    SINCE = 5
    REVISION = 1
    command: CommandId
    target: str
    until_ms: int = 0
    """End time in Unix milliseconds, or 0 if the mute lasts until the target recovers."""
    reason: str = ""


class MuteEnded(Grown, frozen=True, tag="unmuted"):
    """An operator's command to end a mute of any origin."""

    SINCE = 5
    REVISION = 1
    command: CommandId
    target: str


class MuteSuggested(Grown, frozen=True, tag="mute-suggested"):
    """An agent's report of a known problem, or of a symptom of a false alarm."""

    SINCE = 5
    REVISION = 1
    target: str
    """Empty once the agent has reported all known problems of ``occasion``."""
    origin: MuteOrigin
    occasion: int
    """The time of ``connect`` in Unix milliseconds, or the entry that closed the false alarm."""


class MuteOutlived(Grown, frozen=True, tag="mute-outlived"):
    """An agent's report that a mute has expired, or that its target has recovered."""

    SINCE = 5
    REVISION = 1
    target: str
    entry: int
    """The ledger entry that started the mute, so that a late report cannot end a newer one."""
