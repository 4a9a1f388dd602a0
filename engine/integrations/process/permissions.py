"""The permissions that are needed to monitor processes that no manager owns. No I/O."""

from collections.abc import Iterable, Iterator

from engine.integrations.process.binding import UnmanagedProcess
from engine.observe.platforms.permission import RequiredPermission


def permissions(bindings: Iterable[UnmanagedProcess], user: str) -> Iterator[RequiredPermission]:
    """Yield advice if a process belongs to another user."""
    if user != "root" and any(it.user not in ("", user) for it in bindings):
        advice = "Install Incident Commander as root."
        yield RequiredPermission("monitor the processes of other users", "", advice)
