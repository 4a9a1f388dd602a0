"""Log commands for herd services. No I/O."""

from collections.abc import Callable, Sequence

from engine.integrations.herd.binding import Herd

__all__ = ["follow"]


def follow(
    binding: Herd, _speaks: Callable[[], str] | None = None
) -> tuple[str, Callable[[int], Sequence[str]]]:
    """Describe how to follow a service's log, with one process per service."""
    name = f"of herd's {binding.service}"
    return name, lambda since_s: binding.argv("logs", binding.service, str(since_s))
