"""The stream's listening sockets: one on loopback, and one with TLS for remote clients."""

import asyncio
import resource
import socket
import ssl
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager

from engine.core.net.access import ListenConfig
from engine.stream.peer import Peer
from engine.stream.tls import server_context

BACKLOG = 4096
"""Size of the kernel's accept queue. It is large because all clients reconnect after a restart."""
ACCEPT_BATCH = 4
"""Number of connections accepted per event loop iteration."""


@asynccontextmanager
async def listening(
    listen: ListenConfig, peer: Callable[[ssl.SSLContext | None], Peer], port: int = 0
) -> AsyncGenerator[tuple[str, str]]:
    """Accept connections for the duration of the context.

    Args:
        listen: The listen address and the TLS certificate.
        peer: Creates the handler of one connection from its TLS context, if any.
        port: The loopback port to use if TLS is off. If 0, the port in ``listen`` is used.

    Yields:
        The local address and the remote address. The latter is empty without TLS.

    Raises:
        Malformed: A non-loopback address has no TLS, or TLS cannot be set up.
    """
    listen.check()
    # Raise the open file limit to the hard limit, because many systems default to 1024.
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    context = server_context(listen) if listen.tls else None
    inner, at = await _serve("127.0.0.1", 0 if listen.tls else (port or listen.port), peer, None)
    servers, remote_address = [inner], ""
    try:
        if context is not None:
            outer, remote_address = await _serve_remote(listen, peer, context)
            servers.append(outer)
        yield f"ws://127.0.0.1:{at}", remote_address
    finally:
        for server in servers:
            server.close()


async def listen_for_remote_clients(
    listen: ListenConfig, peer: Callable[[ssl.SSLContext | None], Peer]
) -> tuple[asyncio.Server, str]:
    """Start accepting remote connections, and return the server and its URL.

    Raises:
        Malformed: TLS cannot be set up.
        OSError: The address is not local or is already in use.
    """
    listen.check()
    return await _serve_remote(listen, peer, server_context(listen))


async def _serve_remote(
    listen: ListenConfig, peer: Callable[[ssl.SSLContext | None], Peer], context: ssl.SSLContext
) -> tuple[asyncio.Server, str]:
    server, port = await _serve(listen.host, listen.port, peer, context)
    host = f"[{listen.host}]" if ":" in listen.host else listen.host
    return server, f"wss://{host}:{port}"


async def _serve(
    host: str,
    port: int,
    peer: Callable[[ssl.SSLContext | None], Peer],
    context: ssl.SSLContext | None,
) -> tuple[asyncio.Server, int]:
    """Start a server at ``host`` and ``port``, and return it with its actual port."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    raw = socket.create_server((host, port), family=family, backlog=BACKLOG)
    server = await asyncio.get_running_loop().create_server(
        lambda: peer(context), sock=raw, backlog=ACCEPT_BATCH
    )
    raw.listen(BACKLOG)  # asyncio has shrunk the backlog to the accept batch size.
    return server, int(raw.getsockname()[1])
