"""The names and texts of mutes, which all UI clients share. No I/O."""

from datetime import UTC, datetime, tzinfo

from msgspec.structs import replace

from engine.core.codec import digest_of
from engine.core.types import MuteKind, MuteOrigin, MuteStarted
from engine.stream.service_names import service_label
from engine.stream.state import MuteRow, MuteTargetRow, ScreenState

NEVER_WORKED = "never-worked"
"""The origin of a site that is a known problem. It is not in the ledger, and cannot be unmuted."""
EXTERNAL_KIND, MAINTENANCE_REASON = "external", "maintenance"
"""The maintenance window of an external dependency is a mute whose reason starts with this word."""
_EXTERNAL_PREFIX = MuteKind.SYMPTOM.target(f"{EXTERNAL_KIND}/")
DURATIONS_S = {
    "until it recovers": 0,
    "for 1 hour": 3_600,
    "for 1 day": 86_400,
    "for 1 week": 604_800,
}
IF_MUTED = "It is still monitored, but causes no pages and gets no automatic fix."
IF_FALSE_ALARM = "Its symptoms are muted until they end, unless another open incident has them."
IF_UNMUTED = "If the problem still exists, you are notified."


def short_id(key: str) -> str:
    """Return the id by which an operator names the warning or symptom that has ``key``."""
    return digest_of("mute", key.encode(errors="replace")).hex()[:8]


def external_target(name: str) -> str:
    """Return the target of an external dependency. The ledger has no kind of its own for one."""
    return f"{_EXTERNAL_PREFIX}{name}"


def kind_and_name(target: str) -> tuple[str, str]:
    """Return the kind of ``target``, and the name or id that an operator types for it."""
    if target.startswith(_EXTERNAL_PREFIX):
        return EXTERNAL_KIND, target.removeprefix(_EXTERNAL_PREFIX)
    kind, _, name = target.partition(":")
    return kind, name if kind in (MuteKind.SITE, MuteKind.SERVICE) else name.rpartition("/")[2]


def subject_of(target: str) -> str:
    """Return what a muted warning or symptom is about, such as ``errors of shop``."""
    if target.startswith(_EXTERNAL_PREFIX):
        return ""
    return " of ".join(filter(None, target.partition(":")[2].split("/")[:-1]))


def is_maintenance(row: MuteRow | MuteStarted) -> bool:
    """Check whether a mute is the maintenance window of an external dependency."""
    is_marked = row.reason.partition(":")[0] == MAINTENANCE_REASON
    return row.target.startswith(_EXTERNAL_PREFIX) and is_marked and row.until_ms > 0


def describe_mute(row: MuteRow, zone: tzinfo | None = None) -> str:
    """Return why and for how long a target is muted, such as ``muted by ana until it recovers``."""
    if row.origin != MuteOrigin.OPERATOR:
        why = "false alarm" if row.origin == MuteOrigin.FALSE_ALARM else "known problem"
        return f"{why}, muted until it recovers"
    end = datetime.fromtimestamp(row.until_ms / 1_000, UTC).astimezone(zone)
    until = f"{end:%b %d %H:%M %Z}" if row.until_ms else "it recovers"
    if is_maintenance(row):
        why = row.reason.removeprefix(MAINTENANCE_REASON)
        return f"maintenance window of {row.operator} until {until}{why}"
    return f"muted by {row.operator} until {until}{f': {row.reason}' if row.reason else ''}"


def labelled_mute[Row: (MuteRow, MuteTargetRow)](row: Row, state: ScreenState) -> Row:
    """Return a mute or its target with the name that other views show, such as ``shop on app2``."""
    is_service = row.kind == MuteKind.SERVICE
    return replace(row, name=service_label(state, row.name)) if is_service else row
