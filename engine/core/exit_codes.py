"""Interpretation of container exit codes. No I/O."""

SIGNALS_FROM = 128
OUT_OF_MEMORY = 137
"""Exit code for SIGKILL, which the kernel sends when memory runs out.

A container with any other code exited for another reason, even if one of its child processes was killed.
"""


def in_words(code: int) -> str:
    """Format an exit code as ``code N``, or as ``signal N`` if it is above 128."""
    return f"signal {code - SIGNALS_FROM}" if code > SIGNALS_FROM else f"code {code}"
