"""Sending one frame to many non-TLS sockets, with one ``write`` call per socket."""

import errno
import os
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager

SEND_BATCH = 128
"""Number of sockets per batch. A batch takes about 1 ms, so the engine is never blocked for long."""


class SequentialSender:
    """Frame sender that makes one ``write`` call per socket."""

    def send(self, descriptors: Sequence[int], frame: bytes) -> list[int]:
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

    def close(self) -> None:
        """Do nothing, because this sender holds no resources."""


FrameSender = SequentialSender
"""The frame sender's type, for callers that do not depend on a particular implementation."""


@contextmanager
def open_frame_sender(
    ring_of: Callable[[], FrameSender] = SequentialSender,
) -> Generator[FrameSender]:
    """Provide a frame sender for the duration of the context, and close it afterwards."""
    with closing(ring_of()) as ring:
        yield ring
