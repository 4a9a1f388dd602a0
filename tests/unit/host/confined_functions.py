"""Functions that the tests run in a confined worker."""

import os
import socket
import subprocess

ACTIONS = {
    "read": lambda path: os.open(path, os.O_RDONLY),
    "create": lambda path: os.open(f"{path}.new", os.O_CREAT | os.O_WRONLY),
    "socket": lambda _: socket.socket(socket.AF_UNIX).close(),
    "program": lambda _: subprocess.run(["/bin/true"], check=False),
    "exec": lambda _: os.execv("/bin/true", ["true"]),
    "fork": lambda _: os.fork() or os._exit(0),
    # The signal 0 has no effect, and any user may send it to its own process.
    "signal": lambda pid: os.kill(int(pid), 0),
}


def error_of(action: tuple[str, str]) -> int:
    try:
        ACTIONS[action[0]](action[1])
    except OSError as error:
        return error.errno
    return 0


def zeros(count: int) -> bytes:
    return bytes(count)


def can_allocate(count: int) -> bool:
    try:
        return len(bytes(count)) == count
    except MemoryError:
        return False


def mistyped(text: str) -> int:
    return text
