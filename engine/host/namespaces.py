"""Creates sockets in the network namespace of another process."""

import ctypes
import os
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

_LIBC = ctypes.CDLL(None, use_errno=True)
_CLONE_NEWNET = 0x40000000


def socket_in_network(pid: int, family: int, kind: int, protocol: int = 0) -> socket.socket:
    """Create a socket in the network namespace of process ``pid``.

    Raises:
        OSError: The process is gone, or this process may not enter the namespace.
    """
    if not pid or _network_of(pid) == _network_of("self"):
        return socket.socket(family, kind, protocol)

    def create() -> socket.socket:
        with Path(f"/proc/{pid}/ns/net").open("rb") as namespace:
            if _LIBC.setns(namespace.fileno(), _CLONE_NEWNET):  # os.setns needs Python 3.12.
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return socket.socket(family, kind, protocol)

    # Only the calling thread enters the namespace, and that thread ends here.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(create).result()


def _network_of(pid: int | str) -> int:
    # Unlike /proc/PID/ns/net, this file is visible to all users.
    with suppress(OSError):
        return Path(f"/proc/{pid}/net/dev").stat().st_ino
    return 0
