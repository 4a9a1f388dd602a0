"""Emulation of the tasks' private network: each task gets its own address in 127.0.0.0/8.

Linux routes that whole range to loopback without configuration, so tasks can listen on the same
ports as in a real VPC. Internal domain names resolve to loopback addresses, and ``0.0.0.0`` is
replaced by the task's own address, so nothing is reachable from outside. Security groups are not
enforced.
"""

import re
import threading

EVERY_INTERFACE = re.compile(r"(?<![0-9.])0\.0\.0\.0(?![0-9.])")
INTERNAL_NAME = re.compile(
    r"(?<![A-Za-z0-9.-])([a-z][a-z0-9-]*)\.[a-z0-9-]+\.internal(?![A-Za-z0-9.-])"
)
MAX_ADDRESSES = 254


class TaskAddresses:
    """Allocator of loopback addresses for the tasks of one emulator."""

    def __init__(self, port: int) -> None:
        """Derive the subnet from the emulator's ``port``, so that two emulators never collide."""
        self._net = f"127.{port >> 8}.{port & 255}"
        self._indexes: dict[str, int] = {}
        self._lock = threading.Lock()

    def of(self, name: str) -> str:
        """Return the loopback IP address of the ECS task called ``name``, allocating one if needed.

        Addresses are assigned by name, so only one task of each name may run at a time.

        Raises:
            ValueError: No address is left in the subnet.
        """
        with self._lock:
            index = self._indexes.setdefault(name, len(self._indexes) + 1)
        if index > MAX_ADDRESSES:
            raise ValueError(f"{name}: no address is left on {self._net}.0")
        return f"{self._net}.{index}"

    def here(self, word: str, task: str) -> str:
        """Replace ``0.0.0.0`` and internal host names in a string with loopback addresses.

        ``0.0.0.0`` becomes the address of the given ECS task.
        """
        word = EVERY_INTERFACE.sub(self.of(task), word) if "0.0.0.0" in word else word  # noqa: S104
        return INTERNAL_NAME.sub(lambda found: self.of(found[1]), word)
