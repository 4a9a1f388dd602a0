"""What restarts of herd's services need (pure)."""

from collections.abc import Iterable, Iterator

from engine.remediation.orchestrators.herd.binding import Herd
from engine.remediation.orchestrators.permission import RequiredPermission

__all__ = ["rights"]


def rights(bindings: Iterable[Herd], user: str) -> Iterator[RequiredPermission]:
    """Its folder for ``user``."""
    for home in sorted({it.home for it in bindings}):
        yield RequiredPermission("restart services of herd", "", f"{user} has to own {home}")
