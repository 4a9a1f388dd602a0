"""Server-side TLS for one connection on memory buffers, without a socket or an event loop. No I/O.

The TLS support in asyncio reserves 256 KiB per connection, and does not report a connection until
its handshake is complete, so half-open connections could pile up unnoticed. Here a connection is
counted from its first byte, and an idle one uses only OpenSSL's own memory.
"""

import ssl
from contextlib import suppress

from engine.core.codec import Malformed
from engine.core.net.access import ListenConfig

READ_BYTES = 16384
"""Maximum plaintext size of one TLS record (RFC 8446, section 5.1)."""


def server_context(listen: ListenConfig) -> ssl.SSLContext:
    """Create the TLS 1.3 server context for the certificate and key in the given listener settings.

    Raises:
        Malformed: The certificate or its key is unusable.
    """
    assert listen.certificate is not None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    # Disable session resumption, which would store state per client to save one handshake an hour.
    context.num_tickets = 0
    try:
        context.load_cert_chain(listen.certificate, listen.key)
    except (OSError, ssl.SSLError) as error:
        raise Malformed(
            f"{listen.certificate}: cannot use the certificate for TLS: {error}"
        ) from None
    return context


class Tls:
    """The server side of one TLS connection."""

    __slots__ = ("_incoming", "_object", "_outgoing", "_ready")

    def __init__(self, context: ssl.SSLContext) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._object = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self._ready = False

    def opened(self, data: bytes | memoryview) -> bytes:
        """Decrypt ``data`` from the client and return the plaintext, which may be empty.

        Raises:
            ssl.SSLError: The data is not valid TLS, or the client has closed the TLS session.
        """
        self._incoming.write(data)
        pieces: list[bytes] = []
        try:
            if not self._ready:
                self._object.do_handshake()
                self._ready = True
            while piece := self._object.read(READ_BYTES):
                pieces.append(piece)
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            if not pieces:
                raise
        return b"".join(pieces)

    def sealed(self, data: bytes) -> bytes:
        """Encrypt ``data`` and return the bytes to send, preceded by any pending handshake data."""
        self._object.write(data)
        return self._outgoing.read()

    def waiting(self) -> bytes:
        """Return the pending handshake or alert bytes for the client."""
        return self._outgoing.read()

    def ended(self) -> bytes:
        """Return the ``close_notify`` alert, which tells the client that no data was truncated."""
        with suppress(ssl.SSLError):  # The client's own close_notify is not needed.
            self._object.unwrap()
        return self._outgoing.read()
