"""Machine requirements of experiments, and checks of whether this machine meets them."""

import os
import shutil
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from types import MappingProxyType

from chaos.fleet.memory_limit import find_memory_controller

CAP_SYS_ADMIN = 1 << 21


def _can_mount() -> bool:
    """Check whether this process may mount file systems. Root in a container often may not."""
    try:
        status = Path("/proc/self/status").read_text()
    except OSError:
        return False
    words = dict(line.split(":", 1) for line in status.splitlines() if ":" in line)
    return bool(int(words.get("CapEff", "0"), 16) & CAP_SYS_ADMIN) and bool(shutil.which("mount"))


REQUIREMENTS: Mapping[str, tuple[str, Callable[[], bool]]] = MappingProxyType(
    {
        "root": ("root privileges", lambda: os.geteuid() == 0),
        "memory-bound": (
            "a cgroup memory controller (root)",
            lambda: find_memory_controller() is not None,
        ),
        "mount": ("permission to mount a file system (CAP_SYS_ADMIN)", _can_mount),
    }
)
"""The description and the check function of each requirement, by name."""


def missing_requirements(needs: Iterable[str]) -> str:
    """Describe which of the given requirements this machine does not meet, or return ``""``."""
    return " and ".join(REQUIREMENTS[name][0] for name in needs if not REQUIREMENTS[name][1]())
