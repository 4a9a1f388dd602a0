"""Readings of the machine's name and accounts, and of the observing process itself."""

import grp
import os
import pwd

from engine.observe.host.readings import reading


@reading("own.user")
def own_uid() -> int:
    """Return the effective user id of the observing process."""
    return os.geteuid()


def is_root() -> bool:
    """Check whether the observing process runs as root."""
    return own_uid() == 0


@reading("own.pid")
def own_pid() -> int:
    """Return the id of the observing process."""
    return os.getpid()


@reading("own.variable")
def own_variable(name: str, default: str = "") -> str:
    """Return an environment variable of the observing process."""
    return os.environ.get(name, default)


@reading("account.home")
def expand_home(path: str) -> str:
    """Replace a leading ``~`` or ``~USER`` with the home directory, if that is known."""
    return os.path.expanduser(path)


@reading("account.user")
def account(user: int | str) -> pwd.struct_passwd:
    """Return the account with an id or a name, without its password and its owner's details.

    Raises:
        KeyError: There is no such account.
    """
    found = pwd.getpwuid(user) if isinstance(user, int) else pwd.getpwnam(user)
    return pwd.struct_passwd((found[0], "", *found[2:4], "", *found[5:]))


@reading("account.group")
def group(name: int | str) -> grp.struct_group:
    """Return the group with an id or a name, without its password.

    Raises:
        KeyError: There is no such group.
    """
    found = grp.getgrgid(name) if isinstance(name, int) else grp.getgrnam(name)
    return grp.struct_group((found[0], "", *found[2:]))


@reading("account.groups")
def groups_of(user: str, gid: int) -> list[int]:
    """Return the ids of all groups of an account whose main group is ``gid``."""
    return os.getgrouplist(user, gid)


@reading("machine.uname")
def uname() -> os.uname_result:
    """Return the machine's name, its kernel and its architecture."""
    return os.uname()


@reading("machine.cpus")
def cpu_count() -> int:
    """Return the number of the machine's CPUs."""
    return os.cpu_count() or 1


@reading("machine.load")
def load_average() -> tuple[float, float, float]:
    """Return the load averages of 1, 5 and 15 minutes."""
    return os.getloadavg()


@reading("machine.constant")
def system_constant(name: str) -> int:
    """Return a value of ``sysconf``, such as ``SC_PAGE_SIZE``."""
    return os.sysconf(name)
