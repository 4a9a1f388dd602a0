"""Notices each access to the machine that is no reading, and refuses it during a replay.

It uses Python's audit events. They do not cover ``stat`` and ``readlink``, which
``tests/hygiene/test_boundaries.py`` finds in the source instead.
"""

import errno
import inspect
import sys
from functools import cache

from engine.observe.host.readings import current_host, is_real

_EVENTS = frozenset({
    "open", "os.listdir", "os.scandir", "os.getxattr", "os.listxattr", "sqlite3.connect",
    "os.mkdir", "os.remove", "os.rename", "os.rmdir", "os.chmod", "os.chown", "os.link", "os.symlink",
    "os.truncate", "os.utime", "os.kill", "os.killpg", "os.fork", "os.exec", "os.posix_spawn",
    "os.system", "subprocess.Popen", "socket.bind", "socket.connect", "socket.sendto",
    "socket.sendmsg", "socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr",
    "socket.gethostname", "socket.getnameinfo",
})  # fmt: skip
_CODE_READERS = (
    "importlib",
    "_frozen_importlib",
    "zipimport",
    "linecache",
    "engine.migrations.tables",
)
"""The modules that read the product's own code."""


@cache
def install_guard() -> None:
    """Report each such access to the host that records or replays. Python cannot remove the hook."""
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[object, ...]) -> None:
    if event not in _EVENTS or is_real():
        return
    frame = inspect.currentframe()
    caller = ""
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        if module.startswith(_CODE_READERS):
            return
        if not caller and module.startswith("engine.") and module != __name__:
            caller = f"{module}:{frame.f_lineno}"
        frame = frame.f_back
    current_host().add_gap(f"{event} in {caller or 'a library'}")
    if not current_host().is_this_machine:
        raise PermissionError(errno.EPERM, "A replay does not touch this machine")
