"""The users whose own service managers, such as PM2 or ``systemd --user``, run services."""

import pwd
import re
from pathlib import Path

from engine.platforms.observed_state import StateUnavailableError


def account_of(user: str) -> pwd.struct_passwd:
    """Return the account with a name or a number.

    Raises:
        StateUnavailableError: There is no such account.
    """
    try:
        return pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except KeyError:
        raise StateUnavailableError(f"the user {user!r} does not exist", f"id {user}") from None


def user_name(uid: int) -> str:
    """Return the name of a user, or the number if the user has no account."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def uid_of_process(pid: int) -> int | None:
    """Return the real user of a process, or None if the process has exited."""
    try:
        found = re.search(rb"^Uid:\s*(\d+)", Path(f"/proc/{pid}/status").read_bytes(), re.MULTILINE)
    except OSError:
        return None
    return int(found[1]) if found else None


def may_report(uid: int, pid: int) -> bool:
    """Check whether a user's manager can own a process. It must not direct root to any other."""
    return pid > 1 and uid in (0, uid_of_process(pid))
