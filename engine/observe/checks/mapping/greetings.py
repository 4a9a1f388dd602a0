"""What a client and a server exchange before any login, by the kind of server. No I/O."""

from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.topology.externals import MAIL


class Greeting(NamedTuple):
    """The first exchange of a protocol. A server that penalises clients who then leave has none."""

    request: bytes
    """Empty if the server speaks first."""
    ready: bytes
    """A regular expression for the start of a working server's reply."""
    refusal: bytes
    """The same for a server that turns clients away. It takes precedence."""
    starts_tls: bytes = b""
    """The reply after which the client begins a TLS handshake."""
    goodbye: bytes = b""


GREETINGS = ExtensionPoint[Greeting]("greeting")
_SMTP = Greeting(b"", ready=rb"220", refusal=rb"[45]\d\d", goodbye=b"QUIT\r\n")


def greeting_of(kind: str) -> Greeting | None:
    """Return the greeting of a kind of external dependency, or None."""
    return _SMTP if kind == MAIL else GREETINGS.of(kind)
