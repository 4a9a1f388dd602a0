"""Runs pure functions on untrusted data in a worker process that can do nothing but compute.

The worker is a new interpreter without its parent's memory, environment and descriptors.
``confined_init.py`` takes its privileges away. It keeps no state, so any call can go to a new one.
"""

import errno
import os
import select
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextvars import copy_context
from pathlib import Path
from typing import IO, Any, cast, get_type_hints

import msgspec
import structlog

from engine.observe.host.confined_init import HEADER, READY
from engine.observe.host.readings import current_host, unrecorded

START_TIMEOUT_S = 30.0
CALL_TIMEOUT_S = 5.0
"""Callers keep their batches so small that a call takes milliseconds."""
RESTART_DELAY_S = 2.0
"""The pause after a failure, so that harmful input cannot cause one start after another."""
MAX_REPLY_BYTES = 4 << 20
_START = (
    "import sys; sys.path += sys.argv[1:3]; "
    "from engine.observe.host.confined_init import serve; serve(sys.argv[3:])"
)


log = structlog.get_logger()


class WorkerError(OSError):
    """A call has no result, because the worker hung, exited or could not start."""


class ConfinedWorker:
    """A worker that starts with the first call, and is replaced after a failure.

    If the first worker cannot be confined, the functions run in this process. After one has been
    confined they never do, so no input can force that. Any thread may call the methods.
    """

    def __init__(self, name: str, functions: Sequence[Callable[[Any], object]]) -> None:
        """Offer module-level ``functions``, whose first argument and result have type annotations.

        They cannot import a module while they run.
        """
        self._name = name
        self._functions = list(functions)
        self._decoders = [
            msgspec.msgpack.Decoder(get_type_hints(it, include_extras=True)["return"])
            for it in functions
        ]
        self.timeout_s = CALL_TIMEOUT_S
        self._lock = threading.Lock()
        self._process: _WorkerProcess | None = None
        self._obstacle = ""
        self._was_confined = False
        self._failure = ""
        self._retry_s = 0.0

    @property
    def pid(self) -> int | None:
        """The id of the worker's process, if one is running."""
        process = self._process
        return process.pid if process and process.is_running else None

    def obstacle(self) -> str:
        """Start the worker, and return why none can be confined here, or "" if it is confined.

        Raises:
            WorkerError: The worker did not start this time.
        """
        with self._lock, unrecorded():
            self._running_process()
            return self._obstacle

    def call[Argument, Result](
        self, function: Callable[[Argument], Result], argument: Argument
    ) -> Result:
        """Return ``function(argument)``. The worker's result is checked only for its type and size.

        Raises:
            WorkerError: There is no result.
        """
        number = self._functions.index(function)
        with self._lock, unrecorded():
            if process := self._running_process():
                request = msgspec.msgpack.encode(argument)
                try:
                    reply = process.exchange(number, request, self.timeout_s)
                    return cast("Result", self._decoders[number].decode(reply))
                except ValueError, RecursionError:
                    raise self._fail("sent an invalid result") from None
                except BrokenPipeError, EOFError:
                    raise self._fail("has exited") from None
                except TimeoutError:
                    raise self._fail(f"did not respond within {self.timeout_s:g} s") from None
        return function(argument)

    def close(self) -> None:
        """End the worker. A later call starts another."""
        with self._lock, unrecorded():
            self._stop()

    def _running_process(self) -> _WorkerProcess | None:
        if not current_host().is_this_machine:
            return None  # A replay starts no process.
        if self._process is not None and self._process.is_running:
            return self._process
        self._stop()
        if os.geteuid() != 0 and not self._was_confined:
            self._obstacle = "only root can change a process's user"
        if self._obstacle:
            return None
        if time.monotonic() < self._retry_s:
            raise WorkerError(errno.EAGAIN, self._failure)
        try:
            self._process = _WorkerProcess(self._functions)
            obstacle = self._process.wait_until_confined()
        except (OSError, RuntimeError) as error:  # The host may be out of memory or processes.
            raise self._fail(f"did not start ({error})") from None
        if not obstacle:
            self._was_confined = True
        elif self._was_confined:
            raise self._fail(f"did not start ({obstacle})")
        else:
            self._stop()
            self._obstacle = obstacle
            log.warning("worker_not_confined", worker=self._name, reason=obstacle)
        return self._process

    def _fail(self, what: str) -> WorkerError:
        self._stop()
        self._failure = f"the {self._name} {what}"
        self._retry_s = time.monotonic() + RESTART_DELAY_S
        log.warning("worker_failed", worker=self._name, reason=what)
        return WorkerError(errno.EIO, self._failure)

    def _stop(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            process.kill()


class _WorkerProcess:
    """One process of a worker, with its pipes."""

    def __init__(self, functions: Sequence[Callable[[Any], object]]) -> None:
        paths = (Path(__file__).parents[3], Path(msgspec.__file__).parents[1])
        names = (f"{it.__module__}:{it.__name__}" for it in functions)
        argv = [sys.executable, "-I", "-S", "-B", "-c", _START, *map(str, paths), *names]
        started = Future["subprocess.Popen[bytes]"]()
        arguments = (_own, argv, started)
        threading.Thread(
            target=copy_context().run, args=arguments, name="worker", daemon=True
        ).start()
        self._child, self._parent_pid = started.result(), os.getpid()
        self.pid = self._child.pid
        self._input = cast("IO[bytes]", self._child.stdin)
        self._output = cast("IO[bytes]", self._child.stdout)
        os.set_blocking(self._input.fileno(), False)

    @property
    def is_running(self) -> bool:
        """Whether the process runs for this one. A fork of the parent must not share it."""
        return self._child.returncode is None and os.getpid() == self._parent_pid

    def wait_until_confined(self) -> str:
        """Return "", or why the process cannot be confined."""
        try:
            reply = bytes(self._receive(time.monotonic() + START_TIMEOUT_S))
        except EOFError:
            code = self._child.wait()
            if code < 0 and code != -signal.SIGSYS:
                raise ChildProcessError(f"signal {-code} ended it") from None
            return f"{sys.executable} exited with the code {code}"
        return "" if reply == READY else reply.decode(errors="replace")

    def exchange(self, number: int, request: bytes, timeout_s: float) -> bytearray:
        deadline_s = time.monotonic() + timeout_s
        unsent = memoryview(HEADER.pack(number, len(request)) + request)
        while unsent:
            _wait_for(self._input, select.POLLOUT, deadline_s)
            unsent = unsent[os.write(self._input.fileno(), unsent) :]
        return self._receive(deadline_s)

    def kill(self) -> None:
        if self.is_running:
            self._child.kill()
        self._input.close()
        self._output.close()

    def _receive(self, deadline_s: float) -> bytearray:
        _, size = HEADER.unpack(self._read(HEADER.size, deadline_s))
        if size > MAX_REPLY_BYTES:
            raise ValueError("the reply is too large")
        return self._read(size, deadline_s)

    def _read(self, size: int, deadline_s: float) -> bytearray:
        received = bytearray()
        while len(received) < size:
            _wait_for(self._output, select.POLLIN, deadline_s)
            if not (block := os.read(self._output.fileno(), size - len(received))):
                raise EOFError
            received += block
        return received


def _own(argv: list[str], started: Future[subprocess.Popen[bytes]]) -> None:
    """Start a process and wait for its end. The kernel kills it when this thread ends."""
    try:
        child = subprocess.Popen(
            argv,
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env={"LC_ALL": "C"},
        )
    except Exception as error:
        started.set_exception(error)
    else:
        started.set_result(child)
        child.wait()


def _wait_for(pipe: IO[bytes], event: int, deadline_s: float) -> None:
    poller = select.poll()
    poller.register(pipe, event)
    if not poller.poll(max(0.0, deadline_s - time.monotonic()) * 1_000):
        raise TimeoutError("no response in time")
