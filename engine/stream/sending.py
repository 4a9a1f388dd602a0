"""Sending one frame to many non-TLS sockets, with one ``write`` call per socket."""

import errno
import os
from collections.abc import Sequence

SEND_BATCH = 128
"""Number of sockets per batch. A batch takes about 1 ms, so the engine is never blocked for long."""


def send_frame(descriptors: Sequence[int], frame: bytes) -> list[int]:
    """Send ``frame`` to each of ``descriptors`` without blocking.

    Returns:
        For each descriptor in order, the number of bytes written, or the negated errno if
        nothing was written (``-EAGAIN`` for a full socket).
    """
    taken, write = [], os.write
    for descriptor in descriptors:
        try:
            taken.append(write(descriptor, frame))
        except OSError as error:
            taken.append(-(error.errno or errno.EIO))
    return taken
