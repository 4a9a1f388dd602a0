"""Asks the kernel whether another user may access a path, without starting a process.

Each thread of a Linux process has its own file system ids. A thread that takes those of a user loses
root's rights over files, and that user cannot signal it (setfsuid(2), capabilities(7)).
"""

import ctypes
import errno
import os
import threading

from engine.host.as_user import CALL_TIMEOUT_S, holds_for, is_other
from engine.host.readings import reading
from engine.host.users import User

_LIBC = ctypes.CDLL(None, use_errno=True)
_SETGROUPS = {"x86_64": 116, "aarch64": 159}
"""The C library's own setgroups would change the groups of all threads."""
_FACCESSAT2, _AT_EACCESS = 439, 0x200
"""Without this system call (Linux 5.8), the C library imitates the test with root's ids."""
_UNSUPPORTED = (errno.ENOSYS, errno.EPERM)
"""An old seccomp profile answers an unknown call with EPERM."""


@reading("file.access_as")
def has_access(user: User, path: str, mode: int, directory: str = "/") -> bool:
    """Check ``os.access`` as ``user``. A relative path starts at ``directory``, which root enters.

    Raises:
        OSError: There is no answer.
    """
    if not is_other(user):
        return os.access(os.path.join(directory, path), mode)  # noqa: PTH118 - Keeps a final slash.
    start, errors = os.open(directory, os.O_PATH | os.O_DIRECTORY), list[int]()

    def ask() -> None:
        try:
            errors.append(_error_as(user, start, os.fsencode(path), mode))
        finally:
            os.close(start)

    # The thread ends with the question, so no other code runs with its ids.
    (thread := threading.Thread(target=ask, name="access", daemon=True)).start()
    thread.join(CALL_TIMEOUT_S)
    if not errors:
        raise TimeoutError(errno.ETIMEDOUT, "The file system does not answer")
    if errors[0] in _UNSUPPORTED:
        return holds_for(user, lambda: os.access(path, mode), directory)
    return not errors[0]


def _error_as(user: User, start: int, path: bytes, mode: int) -> int:
    """Give the calling thread the file system ids of ``user`` for good, and test the access."""
    number, groups = _SETGROUPS.get(os.uname().machine), user.groups
    if number is None or ctypes.sizeof(ctypes.c_void_p) != 8:
        return errno.ENOSYS
    if b"\0" in path:
        return errno.ENOENT
    if _call(number, len(groups), (ctypes.c_uint * len(groups))(*groups)):
        return errno.EPERM
    for change, wanted in ((_LIBC.setfsgid, user.gid), (_LIBC.setfsuid, user.uid)):
        change(ctypes.c_uint(wanted))
        # These calls report no error. They return the previous id.
        if ctypes.c_uint(change(ctypes.c_uint(wanted))).value != wanted:
            return errno.EPERM
    return _call(_FACCESSAT2, start, path, mode, _AT_EACCESS)


def _call(*arguments: object) -> int:
    """Make a system call, and return 0 or its error number."""
    words = (ctypes.c_long(it) if isinstance(it, int) else it for it in arguments)
    return ctypes.get_errno() if _LIBC.syscall(*words) else 0
