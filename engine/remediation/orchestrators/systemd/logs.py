"""The ``journalctl`` command that follows the logs of systemd units. No I/O."""

from collections.abc import Callable, Sequence

__all__ = ["journalctl"]


def journalctl(units: Sequence[str], *, user: bool = False) -> Callable[[int], Sequence[str]]:
    """Return a function that builds one ``journalctl`` command for all ``units`` and a start time."""
    whose = ("--user", *(f"--user-unit={unit}" for unit in units)) if user else ()
    asked = whose or tuple(f"--unit={unit}" for unit in units)

    def argv(since_s: int) -> Sequence[str]:
        begin = f"--since=@{since_s}" if since_s else "--lines=0"
        # Without --all, a field of more than 4,096 bytes is printed as null.
        return ("journalctl", "--output=json", "--all", "--follow", "--quiet", begin, *asked)

    return argv
