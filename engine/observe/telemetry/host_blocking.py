"""The servers that block a remote host after too many connections without a login. No I/O."""

import re
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint


class HostBlocking(NamedTuple):
    """How a health check recognises such a server, so that it completes no connection to it."""

    ports: tuple[int, ...]
    greeting: re.Pattern[bytes]
    """The start of what the server sends first, on any port."""


HOST_BLOCKING = ExtensionPoint[HostBlocking]("host_blocking")
