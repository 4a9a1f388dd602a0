"""Runs system calls with another user's file system ids, without starting a process.

Each thread of a Linux process has its own file system ids. A thread that takes those of a user loses
root's rights over files, and that user cannot signal it (setfsuid(2), capabilities(7)). The sockets
that it creates belong to that user.
"""

import ctypes
import errno
import os
import threading
from collections.abc import Callable

from engine.observe.host.users import User

_LIBC = ctypes.CDLL(None, use_errno=True)
_SETGROUPS = {"x86_64": 116, "aarch64": 159}
"""The C library's own setgroups would change the groups of all threads."""
_FACCESSAT2, _AT_EACCESS = 439, 0x200
"""Without this system call (Linux 5.8), the C library imitates the test with root's ids."""


def error_as(user: User, directory: str, operation: Callable[[int], int], timeout_s: float) -> int:
    """Return the error number of ``operation`` as ``user``, or ENOSYS if no thread can take the ids.

    ``operation`` gets a descriptor of ``directory``, which root enters, and returns 0 or an error number.

    Raises:
        OSError: ``directory`` cannot be entered, or the operation has not ended in time.
    """
    start, errors = os.open(directory, os.O_PATH | os.O_DIRECTORY), list[int]()

    def run() -> None:
        try:
            errors.append(operation(start) if _take_ids(user) else errno.ENOSYS)
        except OSError as error:
            errors.append(error.errno or errno.EIO)
        finally:
            os.close(start)

    # The thread ends with the operation, so no other code runs with its ids.
    (thread := threading.Thread(target=run, name="as user", daemon=True)).start()
    thread.join(timeout_s)
    if not errors:
        raise TimeoutError(errno.ETIMEDOUT, "The file system does not answer")
    return errors[0]


def access_error(start: int, path: str, mode: int) -> int:
    """Test an access with the calling thread's file system ids, and return 0 or the error number."""
    if "\0" in path:
        return errno.ENOENT
    return _call(_FACCESSAT2, start, os.fsencode(path), mode, _AT_EACCESS)


def _take_ids(user: User) -> bool:
    """Give the calling thread the file system ids of ``user`` for good. Return whether it has them."""
    number, groups = _SETGROUPS.get(os.uname().machine), user.groups
    if number is None or ctypes.sizeof(ctypes.c_void_p) != 8:
        return False
    if _call(number, len(groups), (ctypes.c_uint * len(groups))(*groups)):
        return False
    for change, wanted in ((_LIBC.setfsgid, user.gid), (_LIBC.setfsuid, user.uid)):
        change(ctypes.c_uint(wanted))
        # These calls report no error. They return the previous id.
        if ctypes.c_uint(change(ctypes.c_uint(wanted))).value != wanted:
            return False
    return True


def _call(*arguments: object) -> int:
    """Make a system call, and return 0 or its error number."""
    words = (ctypes.c_long(it) if isinstance(it, int) else it for it in arguments)
    return ctypes.get_errno() if _LIBC.syscall(*words) else 0
