"""One-line replies on the sockets of the actuator and the engine.

The first word shows whether the request was refused. Released clients and servers depend on that
word, so it must not change. Only this module parses it.
"""

from typing import NamedTuple

_REFUSED = "refused"


class SocketReply(NamedTuple):
    """A reply that was received on a socket."""

    words: str
    """Human-readable text, or the requested value if the request was granted."""
    refused: bool


def format_refusal(why: str) -> str:
    """Return a reply line that refuses a request and gives the reason."""
    return f"{_REFUSED}: {why}"


def refusal_reason(line: str) -> str:
    """Return the reason of a line from ``format_refusal``, and any other line as it is."""
    return line.removeprefix(format_refusal(""))


def parse_reply(line: str) -> SocketReply:
    """Parse a reply line.

    Raises:
        ConnectionError: The line is empty because the server exited before it replied.
    """
    if not line:
        raise ConnectionError("the server closed the connection without a reply")
    return SocketReply(line, line.startswith(_REFUSED))
