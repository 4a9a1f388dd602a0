"""The permissions that are needed for PM2 applications. No I/O."""

from collections.abc import Iterable, Iterator

from engine.integrations.pm2.binding import Pm2
from engine.observe.platforms.permission import RequiredPermission


def permissions(bindings: Iterable[Pm2], user: str) -> Iterator[RequiredPermission]:
    """Yield advice for each daemon of another user. PM2 has no finer permissions."""
    for owner in sorted({it.user for it in bindings if user not in ("root", it.user)}):
        advice = f"Run Incident Commander as {owner}, or install it as root."
        yield RequiredPermission(f"monitor and restart the PM2 applications of {owner}", "", advice)
