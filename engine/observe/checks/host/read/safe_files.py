"""Access to files that may be deleted: without following links, and only while no process has them open."""

import fcntl
import os
import signal
import stat
from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path, PurePosixPath

from engine.observe.checks.host.cleanup import ListedFile
from engine.observe.host.processes import proc_path
from engine.observe.host.procfs import PROC

_BLOCK_BYTES = 512


@contextmanager
def open_directory(path: str) -> Generator[int]:
    """Open a directory by its absolute path.

    Raises:
        OSError: The directory is missing, or a part of the path is a symbolic link.
    """
    descriptor = os.open("/", os.O_RDONLY | os.O_DIRECTORY)
    try:
        for name in PurePosixPath(path).parts[1:]:
            inner = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=descriptor)
            os.close(descriptor)
            descriptor = inner
        yield descriptor
    finally:
        os.close(descriptor)


def listed_file(path: str, status: os.stat_result) -> ListedFile:
    """Describe a file so that any later change to it shows."""
    size_bytes = status.st_blocks * _BLOCK_BYTES
    return ListedFile(status.st_mtime_ns, path, size_bytes, status.st_ino, status.st_ctime_ns)


def is_unchanged(file: ListedFile, status: os.stat_result) -> bool:
    """Check whether ``status`` shows the listed file. Its allocated size may change by itself."""
    found = listed_file(file.path, status)
    return found._replace(size_bytes=file.size_bytes, is_expiring=file.is_expiring) == file


@contextmanager
def open_unused(file: ListedFile) -> Generator[tuple[int, int]]:
    """Yield descriptors of a listed file's directory and of the file.

    Raises:
        OSError: The file has changed since it was listed, or a process has it open.
    """
    path = PurePosixPath(file.path)
    with open_directory(str(path.parent)) as directory:
        # O_PATH does not open the file, which may have been replaced by a device.
        handle = os.open(path.name, os.O_PATH | os.O_NOFOLLOW, dir_fd=directory)
        try:
            status = os.fstat(handle)
            if not stat.S_ISREG(status.st_mode) or not is_unchanged(file, status):
                raise OSError("it has changed")
            descriptor = os.open(proc_path("self", f"fd/{handle}"), os.O_RDONLY | os.O_NONBLOCK)
        finally:
            os.close(handle)
        try:
            if _is_open_elsewhere(descriptor, path.name):
                raise OSError("it is open")
            # The search for open files can take seconds, in which a rotation may reuse the name.
            if not is_unchanged(file, os.stat(path.name, dir_fd=directory, follow_symlinks=False)):
                raise OSError("it has changed")
            yield directory, descriptor
        finally:
            os.close(descriptor)


def _is_open_elsewhere(descriptor: int, name: str) -> bool:
    """Check whether a file is open, by a write lease, which the kernel grants only to its sole user."""
    try:
        # If the file is opened during the lease, the default signal would end this process.
        fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_WRLCK)
    except BlockingIOError:
        return True
    except OSError:
        # Root in a container gets no lease on other users' files. Only root sees all processes.
        return os.geteuid() != 0 or _is_in_proc(descriptor, name)
    fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    return False


def _is_in_proc(descriptor: int, name: str) -> bool:
    status, own = os.fstat(descriptor), Path(proc_path(os.getpid(), f"fd/{descriptor}"))
    for process in (it for it in PROC.iterdir() if it.name.isdigit()):
        with suppress(FileNotFoundError, ProcessLookupError):
            for link in (process / "fd").iterdir():
                with suppress(FileNotFoundError, ProcessLookupError):
                    # The name comes first, because a file on a network filesystem can block.
                    is_named = link != own and link.readlink().name == name
                    if is_named and os.path.samestat(link.stat(), status):
                        return True
    return False
