"""Opens sockets to a service, also in its network namespace or as its operating-system user."""

import errno
import os
import socket
import subprocess
import sys
from typing import Any, Protocol

import msgspec

from engine.observe.host.namespaces import socket_in_network
from engine.observe.host.processes import is_on_attached_network, local_addresses

MAX_RESPONSE_BYTES = 32 << 20
"""Maximum size of one response. A list of 50,000 Redis clients fits."""
_CONNECT_AS_USER = """
import os, socket, sys
descriptor, uid, gid = map(int, sys.argv[1:4])
os.chdir(os.path.dirname(sys.argv[4]))
os.setgroups([]); os.setgid(gid); os.setuid(uid)
sys.exit(socket.socket(fileno=descriptor).connect_ex(os.path.basename(sys.argv[4])))
"""


class Owner(Protocol):
    """The operating-system user of a server."""

    @property
    def uid(self) -> int: ...

    @property
    def gid(self) -> int: ...


class Endpoint(msgspec.Struct, frozen=True, kw_only=True):
    """The address of a service: a Unix socket, or a host and a port."""

    path: str = ""
    host: str = ""
    port: int = 0
    network_pid: int = 0
    """A process in whose network namespace ``host`` is valid. 0 for this process's namespace."""


class BoundedSocket(socket.socket):
    """A socket that fails when one response exceeds ``MAX_RESPONSE_BYTES``.

    The drivers read responses of any size, and any local process can call itself ``redis-server``.
    """

    _received = 0

    def send(self, *arguments: Any) -> int:  # noqa: ANN401 - Passed on.
        self._received = 0
        return super().send(*arguments)

    def sendall(self, *arguments: Any) -> None:  # noqa: ANN401 - Passed on.
        self._received = 0
        super().sendall(*arguments)

    def recv(self, *arguments: Any) -> bytes:  # noqa: ANN401 - Passed on.
        data = super().recv(*arguments)
        self._count(len(data))
        return data

    def recv_into(self, *arguments: Any, **options: Any) -> int:  # noqa: ANN401 - Passed on.
        count = super().recv_into(*arguments, **options)
        self._count(count)
        return count

    def _count(self, count: int) -> None:
        self._received += count
        if self._received > MAX_RESPONSE_BYTES:
            raise OSError(errno.EMSGSIZE, f"the response exceeds {MAX_RESPONSE_BYTES >> 20} MiB")


def open_socket(
    endpoint: Endpoint, timeout_s: float, as_owner_of: Owner | None = None
) -> socket.socket:
    """Connect to ``endpoint``.

    With ``as_owner_of``, root connects to a Unix socket as that server's user, as ``sudo -u`` would.

    Raises:
        OSError: The connection failed.
    """
    bounded = BoundedSocket(fileno=_connected(endpoint, timeout_s, as_owner_of).detach())
    bounded.settimeout(timeout_s)
    return bounded


def _connected(endpoint: Endpoint, timeout_s: float, as_owner_of: Owner | None) -> socket.socket:
    if not endpoint.path and not endpoint.network_pid:
        return socket.create_connection((endpoint.host, endpoint.port), timeout_s)
    if endpoint.path:
        opened = socket.socket(socket.AF_UNIX)
    else:
        family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
        try:
            opened = socket_in_network(endpoint.network_pid, family, socket.SOCK_STREAM)
        except PermissionError:
            addresses = filter(is_on_attached_network, local_addresses(endpoint.network_pid))
            if (address := next(addresses, None)) is None:
                raise
            return socket.create_connection((address, endpoint.port), timeout_s)
    try:
        if endpoint.path and as_owner_of and as_owner_of.uid and os.geteuid() == 0:
            _connect_as(opened, endpoint.path, as_owner_of, timeout_s)
            opened.settimeout(timeout_s)
        else:
            opened.settimeout(timeout_s)
            _connect(opened, endpoint)
    except BaseException:
        opened.close()
        raise
    return opened


def _connect(opened: socket.socket, endpoint: Endpoint) -> None:
    if not endpoint.path:
        opened.connect((endpoint.host, endpoint.port))
        return
    # With the prefix /proc/PID/root, the path may exceed the 107 bytes of a socket address.
    descriptor = os.open(endpoint.path, os.O_PATH)
    try:
        opened.connect(f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)


def _connect_as(opened: socket.socket, path: str, server: Owner, timeout_s: float) -> None:
    """Connect the socket in a child process, because changing the user would affect all threads."""
    numbers = map(str, (opened.fileno(), server.uid, server.gid))
    try:
        code = subprocess.run(
            [sys.executable, "-I", "-S", "-c", _CONNECT_AS_USER, *numbers, path],
            pass_fds=[opened.fileno()],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=timeout_s,
            check=False,
        ).returncode
    except subprocess.TimeoutExpired:
        raise TimeoutError("timed out") from None
    if code:
        raise OSError(code, os.strerror(code))
