"""The CPU time of another process."""

import os
from pathlib import Path

__all__ = ["cpu_seconds"]


def cpu_seconds(pid: int) -> int:
    """Return the whole seconds of CPU time that process ``pid`` has used; 0 if there is no such process."""
    try:
        # The command's name, in parentheses, may contain spaces. utime and stime are fields 14 and 15.
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
        return (int(fields[11]) + int(fields[12])) // os.sysconf("SC_CLK_TCK")
    except (OSError, IndexError, ValueError):
        return 0
