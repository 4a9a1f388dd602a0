"""The ``journalctl`` command that follows the logs of systemd units. No I/O."""

import shlex
from collections.abc import Callable, Sequence


def user_unit_matches(units: Sequence[str], uid: int) -> tuple[str, ...]:
    """Return the journal matches for another user's units. ``--user-unit`` finds only one's own."""
    fields = (f"{key}={it}" for it in units for key in ("_SYSTEMD_USER_UNIT", "USER_UNIT"))
    return tuple(word for it in fields for word in ("+", it, f"_UID={uid}"))[1:]


def recent_journal_line(unit: str, lines: int, *, user: bool, uid: int | None = None) -> str:
    """Return the shell command that prints the end of a unit's journal."""
    own = [f"{'--user-unit' if user else '--unit'}={unit}"]
    matches = own if uid is None else user_unit_matches([unit], uid)
    return shlex.join(("journalctl", *matches, f"--lines={lines}"))


def journalctl(
    units: Sequence[str], *, user: bool = False, uid: int | None = None
) -> Callable[[int], Sequence[str]]:
    """Return a function that builds one ``journalctl`` command for all ``units`` and a start time.

    ``uid`` is given for the units of another user.
    """
    whose = ("--user", *(f"--user-unit={unit}" for unit in units)) if user else ()
    own = whose or tuple(f"--unit={unit}" for unit in units)
    matches = own if uid is None else user_unit_matches(units, uid)

    def argv(since_s: int) -> Sequence[str]:
        begin = f"--since=@{since_s}" if since_s else "--lines=0"
        # Without --all, a field of more than 4,096 bytes is printed as null.
        return ("journalctl", "--output=json", "--all", "--follow", "--quiet", begin, *matches)

    return argv
