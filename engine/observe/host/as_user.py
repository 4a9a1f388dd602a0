"""Tests paths, changes files and runs programs with another user's ids.

The kernel then decides what is permitted, including ACLs and the directories on the way. The user
None stands for this process's own authority, which is all that a process other than root has.
"""

import errno
import gc
import os
import pwd
import select
import selectors
import signal
import subprocess
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

from engine.core.process.priority import lower_child_priority, normal_priority_hook
from engine.observe.host.identity import is_root
from engine.observe.host.readings import reading
from engine.observe.host.thread_user import access_error, error_as
from engine.observe.host.users import User

EXIT_POLL_S = 0.2
CALL_TIMEOUT_S = 30.0
"""The other user can stop the child process, so no wait for it is unlimited."""
MAX_OUTPUT_BYTES = 64 << 20
"""Enough for git's listing of half a million files."""
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_DYNAMIC_STATE = Path("/var/lib/private")
"""Only root can enter this directory, but systemd mounts a dynamic user's part into the service."""
_UNSUPPORTED = (errno.ENOSYS, errno.EPERM)
"""An old seccomp profile answers an unknown call with EPERM."""


def is_other(user: User | None) -> bool:
    """Check whether acting as ``user`` takes a change of ids that this process can make."""
    return user is not None and user.uid != 0 and is_root()


def call_as(user: User | None, operation: Callable[[], object], directory: str = "/") -> None:
    """Call ``operation`` as ``user``. It may only make system calls, because it runs after a fork.

    Raises:
        OSError: The operation failed or did not end in time.
    """
    if user is None or not is_other(user):
        operation()
        return
    pid = os.fork()
    if pid == 0:
        code = errno.EIO
        try:
            gc.disable()
            # A handler would pass the user's signals on to the parent's event loop.
            signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
            os.chdir(directory)
            _become(user)
            operation()
            code = 0
        except OSError as error:
            code = error.errno or errno.EIO
        finally:
            os._exit(code)
    if code := _error_number(pid):
        raise OSError(code, os.strerror(code))


def permits(user: User | None, path: str, mode: int, directory: str = "/") -> bool:
    """Check ``os.access`` as ``user``, without a child process where the kernel allows that.

    A relative path starts at ``directory``, which root enters.

    Raises:
        OSError: There is no answer.
    """
    if user is None or not is_other(user):
        return os.access(os.path.join(directory, path), mode)  # noqa: PTH118 - Keeps a final slash.
    error = error_as(user, directory, lambda it: access_error(it, path, mode), CALL_TIMEOUT_S)
    if error in _UNSUPPORTED:
        return holds_for(user, lambda: os.access(path, mode), directory)
    return not error


@reading("file.may_read")
def may_read(user: User, real_path: str, inode: int) -> bool:
    """Check whether ``user`` can reach and read the file that has ``inode``."""
    path, directory = _from_start(user, Path(real_path))

    def read_error(start: int) -> int:
        # One lookup serves both tests, because the user may replace a directory between two.
        held = os.open(path, os.O_PATH, dir_fd=start)
        try:
            is_same = os.fstat(held).st_ino == inode
            return (
                access_error(start, f"/proc/self/fd/{held}", os.R_OK) if is_same else errno.ESTALE
            )
        finally:
            os.close(held)

    if is_other(user):
        error = error_as(user, directory, read_error, CALL_TIMEOUT_S)
        if error not in _UNSUPPORTED:
            return not error
    return holds_for(
        user, lambda: path.stat().st_ino == inode and os.access(path, os.R_OK), directory
    )


@reading("file.may_change")
def may_change(user: User, real_path: str) -> bool:
    """Check whether ``user`` can write, replace or create a file."""
    path = Path(real_path)
    if not os.path.islink(path) and _permits_real(user, path, os.W_OK):  # noqa: PTH114 - Never raises.
        return True
    is_open = _permits_real(user, path.parent, os.W_OK | os.X_OK)
    with suppress(OSError):
        uid = user.uid if is_other(user) else os.geteuid()
        return is_open and _sticky_bit_allows(uid, path.parent, path.name)
    return False


def may_replace(directory: Path, name: str) -> bool:
    """Check whether the calling process can replace or create an entry of a directory."""
    is_open = os.access(directory, os.W_OK | os.X_OK)
    return is_open and _sticky_bit_allows(os.geteuid(), directory, name)


def _sticky_bit_allows(uid: int, directory: Path, name: str) -> bool:
    status = directory.stat()
    if status.st_mode & 0o1000 and os.path.lexists(directory / name):
        return uid in (0, status.st_uid, (directory / name).lstat().st_uid)
    return True


def holds_for(user: User | None, condition: Callable[[], bool], directory: str = "/") -> bool:
    """Check a condition as ``user``.

    Raises:
        OSError: There is no answer, for example because no process can be started.
    """

    def require() -> None:
        with suppress(OSError):
            if condition():
                return
        raise OSError(errno.EACCES, "Permission denied")

    try:
        call_as(user, require, directory)
    except PermissionError:
        return False
    return True


def run_as(
    user: User | None,
    argv: Sequence[str],
    timeout_s: float,
    *,
    directory: str = "/",
    variables: Mapping[str, str] | None = None,
    stdin: bytes = b"",
    umask: int = 0o022,
    max_bytes: int | None = None,
    is_query: bool = False,
    ends_children: bool = False,
) -> subprocess.CompletedProcess[bytes]:
    """Run a program as ``user``. It gets none of this process's variables.

    ``is_query`` says that the program starts nothing that outlives it. Its priority can then be
    lowered after its start, which spares this process a fork. With ``ends_children``, the
    program's process group is killed as soon as the program itself has exited, and the
    group does not outlive this process.

    Raises:
        OSError: The program cannot be started, prints too much or did not end in time.
    """
    other = user if is_other(user) else None
    prepare = partial(_become, other) if other else None
    hook = normal_priority_hook(prepare)
    is_lowered_later = is_query and other is None
    try:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            cwd=directory,
            env={**default_variables(other), **(variables or {})},
            umask=umask,
            start_new_session=True,
            preexec_fn=None if is_lowered_later else hook,
        )
    except subprocess.SubprocessError:
        raise PermissionError(errno.EPERM, "The user cannot be changed") from None
    with process, ExitStack() as stack:
        try:
            if ends_children:
                stack.enter_context(_ended_with_this_process(process.pid))
            if is_lowered_later:
                lower_child_priority(process.pid)
            deadline, limit = time.monotonic() + timeout_s, max_bytes or MAX_OUTPUT_BYTES
            output, errors = _exchange(
                process, stdin, timeout_s, limit, ends_children=ends_children
            )
            while ends_children and not _end_group(process) and time.monotonic() < deadline:
                time.sleep(EXIT_POLL_S / 10)
            code = process.wait(max(EXIT_POLL_S, deadline - time.monotonic()))
            return subprocess.CompletedProcess(argv, code, output, errors)
        except subprocess.TimeoutExpired:
            raise TimeoutError(f"{argv[0]} did not end within {timeout_s:g} s") from None
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)


def _become(user: User) -> None:
    os.setgroups(user.groups)
    os.setgid(user.gid)
    os.setuid(user.uid)


@contextmanager
def _ended_with_this_process(group: int) -> Generator[None]:
    """Kill a process group if this process exits first, even by SIGKILL.

    A signal on the parent's death would reach only the group's leader, and not its children.
    """
    argv = ("/bin/sh", "-c", f"read -r line || kill -9 -{group}")
    with subprocess.Popen(argv, stdin=subprocess.PIPE, env={}, start_new_session=True) as guard:
        try:
            yield
        finally:
            guard.kill()


def _end_group(process: subprocess.Popen[bytes]) -> bool:
    """Kill a program's group if the program has exited. It is not yet reaped, so the id is still its own."""
    has_exited = os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
    if has_exited:
        with suppress(OSError):
            os.killpg(process.pid, signal.SIGKILL)
    return has_exited


def _exchange(
    process: subprocess.Popen[bytes],
    stdin: bytes,
    timeout_s: float,
    max_bytes: int,
    *,
    ends_children: bool,
) -> list[bytes]:
    """Send a program its input, and return its output and its errors within their size limit."""
    assert process.stdin is not None
    received = {it.fileno(): bytearray() for it in (process.stdout, process.stderr) if it}
    deadline, unsent = time.monotonic() + timeout_s, memoryview(stdin)
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdin, selectors.EVENT_WRITE)
        for descriptor in received:
            selector.register(descriptor, selectors.EVENT_READ)
        while selector.get_map():
            if (left_s := deadline - time.monotonic()) <= 0:
                raise subprocess.TimeoutExpired(process.args, timeout_s)
            has_exited = ends_children and _end_group(process)
            ready = selector.select(min(left_s, EXIT_POLL_S) if ends_children else left_s)
            if has_exited and not ready:
                break  # A child that has left the group keeps the pipes open.
            for key, _ in ready:
                if key.fd not in received:
                    with suppress(BrokenPipeError):
                        os.write(key.fd, unsent[: select.PIPE_BUF])
                    if not (unsent := unsent[select.PIPE_BUF :]):
                        selector.unregister(key.fd)
                        process.stdin.close()
                elif block := os.read(key.fd, 1 << 16):
                    received[key.fd] += block
                else:
                    selector.unregister(key.fd)
            if sum(map(len, received.values())) > max_bytes:
                raise OSError(errno.EFBIG, "The program's output is too large")
    return [bytes(it) for it in received.values()]


def _permits_real(user: User, path: Path, mode: int) -> bool:
    path, directory = _from_start(user, path)
    return permits(user, str(path), mode, directory)


def _from_start(user: User, path: Path) -> tuple[Path, str]:
    """Return a real path as ``user`` reaches it, and the directory at which it starts."""
    start = Path("/")
    if is_other(user) and _DYNAMIC_STATE in path.parents:
        own = _DYNAMIC_STATE / path.relative_to(_DYNAMIC_STATE).parts[0]
        if own.is_dir() and own.stat().st_uid == user.uid:
            path, start = path.relative_to(own), own
    return path, str(start)


def _error_number(pid: int) -> int:
    deadline, delay_s = time.monotonic() + CALL_TIMEOUT_S, 0.001
    while not (result := os.waitpid(pid, os.WNOHANG))[0]:
        if time.monotonic() > deadline:
            os.kill(pid, signal.SIGKILL)
        time.sleep(delay_s)
        delay_s = min(delay_s * 1.5, 0.05)
    code = os.waitstatus_to_exitcode(result[1])
    return code if code >= 0 else errno.ETIMEDOUT


@reading("account.variables")
def default_variables(user: User | None) -> dict[str, str]:
    """Return the minimal environment of a program that runs as ``user``."""
    found = {"PATH": SYSTEM_PATH if user else os.environ.get("PATH", SYSTEM_PATH), "LC_ALL": "C"}
    with suppress(KeyError):
        entry = pwd.getpwuid(user.uid if user else os.geteuid())
        found |= {"HOME": entry.pw_dir, "USER": entry.pw_name, "LOGNAME": entry.pw_name}
    return found
