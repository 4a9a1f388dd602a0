"""Creates sockets in the network namespace of another process."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from functools import cache
from pathlib import Path


def socket_in_network(pid: int, family: int, kind: int, protocol: int = 0) -> socket.socket:
    """Create a socket in the network namespace of process ``pid``.

    Raises:
        OSError: The process is gone, or this process may not enter the namespace.
    """
    if not pid or _network_of(pid) == _network_of("self"):
        return socket.socket(family, kind, protocol)

    def create() -> socket.socket:
        _enter(pid)
        try:
            return socket.socket(family, kind, protocol)
        finally:
            with suppress(
                OSError
            ):  # A thread that stayed would keep a deleted container's network.
                _enter("self")

    # With the caller's context, the other thread's access counts as a part of the caller's reading.
    return _visitor(os.getpid()).submit(copy_context().run, create).result()


@cache
def _visitor(_own_pid: int) -> ThreadPoolExecutor:
    """Return the only thread that enters other namespaces. A forked child has none of its parent's."""
    return ThreadPoolExecutor(1, "network")


def _enter(pid: int | str) -> None:
    with Path(f"/proc/{pid}/ns/net").open("rb", buffering=0) as namespace:
        os.setns(namespace, os.CLONE_NEWNET)


def _network_of(pid: int | str) -> int:
    # Unlike /proc/PID/ns/net, this file is visible to all users.
    with suppress(OSError):
        return Path(f"/proc/{pid}/net/dev").stat().st_ino
    return 0
