"""Reads the first line of stdin, for requests that must not appear on the command line."""

import os
import sys

MAX_BYTES = 16 * 1024


def read_first_line() -> bytes:
    """Return the first line of stdin with its newline, or the data before the end of input.

    The read is unbuffered, so that the event loop can read the following lines.
    """
    line = b""
    while not line.endswith(b"\n") and len(line) < MAX_BYTES:
        line += os.read(sys.stdin.fileno(), 1) or b"\n"
    return line
