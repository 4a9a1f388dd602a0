"""Encodes and parses join tokens, and derives a node's default name. No I/O."""

import re

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.net.access import MAX_NAME
from engine.stream.invitation import OperatorInvitation, read_invitation
from engine.stream.saved_engines import is_name

PREFIX = "token:"
"""Distinguishes a token from a one-time invitation, which starts with a name and so has no colon there."""
_TOKEN = re.compile(rf"(?:^|\s){PREFIX}")


def token_text(invitation: OperatorInvitation) -> str:
    """Return the text form of a join token, for the user to paste. ``invitation`` holds its name and key."""
    return PREFIX + invitation.word


def is_token(text: str) -> bool:
    """Check whether ``text`` is a join token, or a pasted command line that contains one."""
    return _TOKEN.search(text) is not None


def read_token(text: str) -> OperatorInvitation:
    """Parse the join token in ``text`` into its name, its key and the engine's address.

    Raises:
        Malformed: the token is incomplete or damaged.
    """
    word = _TOKEN.split(text, maxsplit=1)[-1].partition(" --")[0]
    return read_invitation(word, f"{COMMAND} node token create")


def node_name_of(host_name: str) -> str:
    """Return the default name of a node: its host name without the domain.

    Raises:
        Malformed: the host name does not identify a host.
    """
    is_address = re.fullmatch(r"[\d.]+", host_name) is not None
    label = host_name if is_address else host_name.partition(".")[0]
    name = re.sub(r"[^a-z0-9_-]+", "-", label.lower()).strip("-_")[:MAX_NAME]
    if name == "localhost" or not is_name(name):
        raise Malformed(
            f"the host name {host_name!r} is not usable as a node name; add --name NAME"
        )
    return name
