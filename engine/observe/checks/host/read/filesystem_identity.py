"""Tells whether a file is on a given filesystem. On btrfs, each subvolume has its own device number."""

import os

from engine.observe.host import files, kernel
from engine.observe.host.processes import proc_path, proc_text
from engine.observe.host.readings import reading


class FilesystemIdentity:
    """The filesystem that holds one path. All methods raise ``OSError``."""

    def __init__(self, path: str) -> None:
        own = _mount_id(path)
        rows = [
            it.split(" ") for it in proc_text("self", "mountinfo").splitlines() if " - btrfs " in it
        ]
        self.btrfs_device = next((it[2] for it in rows if it[0] == own), "")
        """The device in the mount table, which all subvolumes share. Empty for other filesystems."""
        self.device = files.status(path).st_dev
        self._mounts = {own, *(it[0] for it in rows if it[2] == self.btrfs_device)}

    def holds(self, file: str | int) -> bool:
        """Check whether a path or an open file takes its space from this filesystem."""
        path = proc_path("self", f"fd/{file}") if isinstance(file, int) else file
        return files.status(path).st_dev == self.device or _mount_id(path) in self._mounts


@reading("file.mount")
def _mount_id(path: str) -> str:
    descriptor = os.open(path, os.O_PATH)
    try:
        if (found := kernel.counters(f"self/fdinfo/{descriptor}").get("mnt_id")) is None:
            raise OSError("the kernel does not report the mount of a file")
        return str(found)
    finally:
        os.close(descriptor)
