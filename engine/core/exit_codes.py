"""Interpretation of container exit codes. No I/O."""

SIGNAL_EXIT_BASE = 128
OUT_OF_MEMORY = 137
"""Exit code for SIGKILL, which the kernel sends when memory runs out.

A container with any other code exited for another reason, even if one of its child processes was killed.
"""


def describe_exit_code(code: int) -> str:
    """Format an exit code as ``code N``, or as ``signal N`` if it is above 128."""
    return f"signal {code - SIGNAL_EXIT_BASE}" if code > SIGNAL_EXIT_BASE else f"code {code}"
