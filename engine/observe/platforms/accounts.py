"""The users whose own service managers, such as PM2 or ``systemd --user``, run services."""

import pwd

from engine.observe.host import identity, processes
from engine.observe.platforms.observed_state import StateUnavailableError


def account_of(user: str) -> pwd.struct_passwd:
    """Return the account with a name or a number.

    Raises:
        StateUnavailableError: There is no such account.
    """
    try:
        return identity.account(int(user) if user.isdecimal() else user)
    except KeyError:
        raise StateUnavailableError(f"the user {user!r} does not exist", f"id {user}") from None


def user_name(uid: int) -> str:
    """Return the name of a user, or the number if the user has no account."""
    try:
        return identity.account(uid).pw_name
    except KeyError:
        return str(uid)


def uid_of_process(pid: int) -> int | None:
    """Return the real user of a process, or None if the process has exited."""
    return next(iter(processes.status_numbers(pid, "Uid")), None)


def may_report(uid: int, pid: int) -> bool:
    """Check whether a user's manager can own a process. It must not direct root to any other."""
    return pid > 1 and uid in (0, uid_of_process(pid))
