"""A fork server that starts Python processes with their imports already done.

Imports are most of an agent's startup cost, and several agents restarting at once would take CPU
from the incident that they are needed for. The fork server imports the code once, and our own
Python commands are forked from it.

The fork server in ``multiprocessing`` is kept alive by its children, so a killed engine would leave
its swarm running. This one exits with its owner, and its children exit with it.
"""

import asyncio
import contextlib
import gc
import importlib
import os
import runpy
import selectors
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
from setproctitle import setproctitle

from engine.core.process.descriptors import pidfd_open
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.release import CODE_ROOT as CODE_ROOT

PASSED_FD = 3
"""The number of the extra file descriptor that a child can receive besides its standard streams."""
MAX_REQUEST_BYTES = 32 << 10
_STATUS_BYTES = 8
"""Size of each integer that the server reports for a child: first its PID, then its exit code."""

ChildCommand = tuple[str, list[str]]
"""A child's working directory and the interpreter's arguments."""
Admission = Callable[[ChildCommand], Callable[[], ChildCommand]]
"""Checks a request in the server, and returns the function that yields the command in the child."""


def python(module: str, *arguments: str) -> tuple[str, ...]:
    """Return the command line that runs one of our own modules."""
    return (sys.executable, "-m", module, *arguments)


class ForkedProcess:
    """A child of a fork server, with the same interface as an ``asyncio.subprocess`` process."""

    def __init__(self, status_fd: int, stdin: int) -> None:
        """Wrap a forked child process, given two file descriptors.

        One is the pipe on which the fork server reports the child's PID and exit code. The other is
        the pipe to the child's standard input.
        """
        loop = asyncio.get_running_loop()
        self.pid = 0
        self.signal_sender: Callable[[int, int], None] = os.kill
        self.stdin = os.fdopen(stdin, "wb", buffering=0)
        self.begun: asyncio.Future[None] = loop.create_future()
        self._ended: asyncio.Future[int] = loop.create_future()
        loop.add_reader(status_fd, self._read_status, status_fd)

    def _read_status(self, status_fd: int) -> None:
        number = os.read(status_fd, _STATUS_BYTES)
        if number and not self.pid:
            self.pid = int.from_bytes(number, sys.byteorder)
            self.begun.set_result(None)
            return
        asyncio.get_running_loop().remove_reader(status_fd)
        os.close(status_fd)
        self.stdin.close()
        if not self.pid:
            self.begun.set_exception(
                ChildProcessError("the fork server has exited or has rejected the request")
            )
        # End of file means that the server has exited and the kernel has killed its children.
        code = int.from_bytes(number, sys.byteorder, signed=True) if number else -signal.SIGKILL
        self._ended.set_result(code)

    @property
    def returncode(self) -> int | None:
        """The exit code, or the negated signal number if it was killed. None while the process runs."""
        return self._ended.result() if self._ended.done() else None

    async def wait(self) -> int:
        """Wait until the process has exited, and return its ``returncode``."""
        return await asyncio.shield(self._ended)

    def send_signal(self, number: int) -> None:
        """Send a signal to the process. Do nothing if it has exited."""
        if self.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                self.signal_sender(self.pid, number)

    def kill(self) -> None:
        """Kill the process with SIGKILL."""
        self.send_signal(signal.SIGKILL)


class ForkServer:
    """Launches a helper process with modules already imported, and has it fork child processes."""

    def __init__(self, *modules: str) -> None:
        """Prepare a server that imports ``modules``. It is launched on the first call to ``start``."""
        self._argv = python("engine.core.process.fork_server", *modules)
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def is_running(self) -> bool:
        """Whether the server has been launched and has not exited."""
        return self._process is not None and self._process.poll() is None

    def launch(self) -> None:
        """Start the server unless it is running."""
        if self.is_running:
            return
        self.close()
        self._control, its = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with its:
            self._process = subprocess.Popen(
                self._argv,
                cwd=CODE_ROOT,
                # Only a single-threaded process can be forked safely, and numpy would start
                # threads.
                env={**os.environ, "OPENBLAS_NUM_THREADS": "1"},
                stdin=its.fileno(),
                preexec_fn=die_with_parent_hook(os.getpid()),
                start_new_session=True,
            )

    async def start(
        self, argv: Sequence[str], output: int, passed: int | None = None
    ) -> ForkedProcess:
        """Fork a child that runs the Python command ``argv``, which is a script or ``-m`` and a module.

        Call this in the main thread, because the kernel ties the server's life to the calling thread.

        Args:
            argv: The command, starting with this interpreter.
            output: The descriptor for the child's stdout and stderr.
            passed: An extra descriptor, which the child receives as ``PASSED_FD``.

        Raises:
            OSError: The server has exited. The next call starts a new one.
        """
        self.launch()
        status_read_fd, status_write_fd = os.pipe()
        stdin, ours = os.pipe()
        try:
            request = msgspec.msgpack.encode((str(Path.cwd()), argv[1:]))
            given = (
                (status_write_fd, stdin, output)
                if passed is None
                else (status_write_fd, stdin, output, passed)
            )
            socket.send_fds(self._control, [request], given)
            child = ForkedProcess(status_read_fd, ours)
            child.signal_sender = self._send_signal
        except OSError:
            os.close(status_read_fd)
            os.close(ours)
            raise
        finally:
            os.close(status_write_fd)
            os.close(stdin)
        try:
            await asyncio.shield(child.begun)
        except asyncio.CancelledError:

            def end(begun: asyncio.Future[None]) -> None:
                if begun.exception() is None:
                    child.kill()

            child.begun.add_done_callback(end)
            raise
        return child

    def _send_signal(self, pid: int, number: int) -> None:
        try:
            os.kill(pid, number)
        except PermissionError:  # The child has another user, so the server must send the signal.
            with contextlib.suppress(OSError):
                self._control.send(msgspec.msgpack.encode((pid, int(number))))

    def close(self) -> None:
        """Kill the server and all its remaining children."""
        if self._process is not None:
            self._control.close()
            # A server of root cannot be killed, but exits when its socket closes.
            with contextlib.suppress(PermissionError):
                self._process.kill()
            self._process.wait()


def main() -> None:
    """Import the modules given as arguments, then fork a child for each request on standard input."""
    serve_forks(sys.argv[1:], lambda request: lambda: request)


def serve_forks(modules: Sequence[str], admit: Admission) -> None:
    """Import ``modules``, then fork a child for each request on standard input that ``admit`` accepts."""
    for module in modules:
        importlib.import_module(module)
    # Existing objects stay shared with all children as long as the garbage collector does not touch
    # them.
    gc.collect()
    gc.freeze()
    directory, arguments = _serve(socket.socket(fileno=sys.stdin.fileno()), admit)
    os.chdir(directory)
    setproctitle(" ".join([sys.executable, *arguments]))
    if arguments[0] == "-m":
        sys.argv = arguments[1:]
        runpy.run_module(arguments[1], run_name="__main__", alter_sys=True)
    else:
        sys.argv = arguments
        runpy.run_path(arguments[0], run_name="__main__")


def _serve(owner: socket.socket, admit: Admission) -> ChildCommand:
    """Fork a child for each request on the given socket, until that socket is closed.

    This function returns only in a child, with the child's working directory and arguments.
    """
    me = os.getpid()
    selector = selectors.DefaultSelector()
    selector.register(owner, selectors.EVENT_READ)
    children: dict[int, tuple[int, int]] = {}
    """By pidfd: the child's PID and its status pipe."""
    while True:
        for key, _ in selector.select():
            if key.fd in children:
                selector.unregister(key.fd)
                os.close(key.fd)
                pid, status_fd = children.pop(key.fd)
                _send_status(status_fd, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
                os.close(status_fd)
                continue
            request, descriptors, _, _ = socket.recv_fds(owner, MAX_REQUEST_BYTES, 4)
            if not request:
                sys.exit()
            if not descriptors:
                _signal_child(request, [pid for pid, _ in children.values()])
                continue
            if (enter := _admitted(request, descriptors, admit)) is None:
                continue
            status_fd, *given = descriptors
            try:
                pid = os.fork()
            except OSError as error:  # The running children would end with this process.
                _reject(descriptors, error)
                continue
            if pid == 0:
                die_with_parent_hook(me)()
                selector.close()
                _close_all([status_fd, *children, *(other for _, other in children.values())])
                owner.detach()
                _install_descriptors(*given)
                os.setsid()
                return enter()
            _close_all(given)
            _send_status(status_fd, pid)
            pidfd = pidfd_open(pid)
            children[pidfd] = pid, status_fd
            selector.register(pidfd, selectors.EVENT_READ)


def _admitted(
    request: bytes, descriptors: Sequence[int], admit: Admission
) -> Callable[[], ChildCommand] | None:
    try:
        return admit(msgspec.msgpack.decode(request, type=ChildCommand))
    except (OSError, ValueError) as error:
        _reject(descriptors, error)
        return None


def _reject(descriptors: Sequence[int], error: Exception) -> None:
    with contextlib.suppress(OSError):
        sys.stderr.write(f"cannot start a process: {error}\n")
    _close_all(descriptors)


def _signal_child(request: bytes, children: Sequence[int]) -> None:
    pid, number = msgspec.msgpack.decode(request, type=tuple[int, int])
    if pid in children and number in (signal.SIGTERM, signal.SIGKILL):
        os.kill(pid, number)


def _close_all(descriptors: Sequence[int]) -> None:
    for descriptor in descriptors:
        os.close(descriptor)


def _install_descriptors(stdin: int, output: int, passed: int | None = None) -> None:
    """Move the descriptors that a child received to the numbers at which it expects them."""
    os.dup2(stdin, 0)
    os.dup2(output, 1)
    os.dup2(output, 2)
    os.close(stdin)
    os.close(output)
    if passed is not None and passed != PASSED_FD:
        os.dup2(passed, PASSED_FD)
        os.close(passed)


def _send_status(status_fd: int, number: int) -> None:
    with contextlib.suppress(BrokenPipeError):
        os.write(status_fd, number.to_bytes(_STATUS_BYTES, sys.byteorder, signed=True))


if __name__ == "__main__":
    main()
