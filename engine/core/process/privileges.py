"""The steps by which a process of root becomes an unprivileged one."""

import ctypes
import os
import stat
from collections.abc import Iterable
from pathlib import Path

_LIBC = ctypes.CDLL(None, use_errno=True)
_PR_SET_NO_NEW_PRIVS = 38
_MS_BIND, _MS_REC, _MS_SLAVE = 0x1000, 0x4000, 0x80000


def become_user(uid: int, gid: int, groups: Iterable[int] = ()) -> None:
    """Give up root for good. No setuid program can restore it."""
    os.setgroups(sorted(set(groups) - {0}))
    os.setresgid(gid, gid, gid)
    os.setresuid(uid, uid, uid)
    _check(_LIBC.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "prctl")


def closed_parent(path: Path) -> Path | None:
    """Return the topmost parent of ``path`` that other users cannot enter, such as /root."""
    for parent in reversed(path.parents):
        try:
            if not parent.stat().st_mode & stat.S_IXOTH:
                return parent
        except OSError:
            break
    return None


def expose_directories(directories: Iterable[Path]) -> None:
    """Keep directories below a closed parent reachable after ``become_user``.

    In a new mount namespace, an empty directory replaces each closed parent and receives only the
    given directories. Call this before starting threads.
    """
    hidden = {it: parent for it in sorted(set(directories)) if (parent := closed_parent(it))}
    if not hidden:
        return
    os.unshare(os.CLONE_NEWNS)
    _mount("none", Path("/"), _MS_REC | _MS_SLAVE)
    opened = {it: os.open(it, os.O_PATH) for it in hidden if it.exists()}
    for parent in set(hidden.values()):
        _mount("tmpfs", parent, 0, b"tmpfs", b"mode=755")
    for directory, descriptor in opened.items():
        directory.mkdir(parents=True, exist_ok=True)
        _mount(f"/proc/self/fd/{descriptor}", directory, _MS_BIND | _MS_REC)
        os.close(descriptor)


def _mount(source: str, target: Path, flags: int, kind: bytes = b"", options: bytes = b"") -> None:
    result = _LIBC.mount(source.encode(), bytes(target), kind, ctypes.c_ulong(flags), options)
    _check(result, f"mount {target}")


def _check(result: int, call: str) -> None:
    if result:
        raise OSError(number := ctypes.get_errno(), f"{call}: {os.strerror(number)}")
