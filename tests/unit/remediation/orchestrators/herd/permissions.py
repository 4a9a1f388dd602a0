"""The permissions needed to restart herd services. No I/O."""

from collections.abc import Iterable, Iterator

from engine.integrations.herd.binding import Herd
from engine.observe.platforms.permission import RequiredPermission

__all__ = ["permissions"]


def permissions(bindings: Iterable[Herd], user: str) -> Iterator[RequiredPermission]:
    """Yield the permission that gives ``user`` access to herd's directory."""
    for home in sorted({it.home for it in bindings}):
        yield RequiredPermission("restart services of herd", "", f"{user} has to own {home}")
