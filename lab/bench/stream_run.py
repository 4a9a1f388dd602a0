"""Process management for ``lab bench stream``: server, load generator and hostile clients."""

import os
import shutil
import subprocess
import sys
from collections.abc import Generator
from contextlib import AbstractContextManager, ExitStack, contextmanager

import msgspec

from lab.bench.stream_load import StreamLoadConfig, StreamLoadResult

SIZE = 4096
WARM_S, MEASURE_S = 0.25, 1.0
"""Warm-up and measurement time for interleaved servers, short so that machine speed is stable."""
LOAD_TIMEOUT_S = 300
"""Timeout for a load generator, generous enough for a busy machine."""


class StreamServerProcess:
    """A benchmark server that runs as a subprocess."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process
        self.pid = process.pid
        self.port = int(self.reads() or 0)

    def reads(self) -> str:
        """Return the server's next output line, or an empty string if it has exited."""
        assert self._process.stdout is not None
        return self._process.stdout.readline().strip()


class SuspendedServer:
    """A server with connected clients that is suspended between measurements."""

    def __init__(self, load: subprocess.Popen[str]) -> None:
        self._load = load
        self._reads()

    def measured(self) -> StreamLoadResult:
        """Resume the server briefly and return one measurement.

        Raises:
            ValueError: The load generator has exited.
        """
        assert self._load.stdin is not None
        self._load.stdin.write("\n")
        self._load.stdin.flush()
        return msgspec.json.decode(self._reads(), type=StreamLoadResult)

    def _reads(self) -> str:
        assert self._load.stdout is not None
        line = self._load.stdout.readline()
        if not line:
            assert self._load.stderr is not None
            raise _failed(self._load.stderr.read())
        return line


@contextmanager
def suspended_server(
    kind: str, clients: int, hz: int, *, acks: bool = False
) -> Generator[SuspendedServer]:
    """Start a benchmark server of the given kind with its clients, and suspend it until it is measured.

    Raises:
        ValueError: The server or the load generator failed.
    """
    with serving(kind, clients, hz) as server:
        starts = kind.startswith("ours")
        load = StreamLoadConfig(
            server.port,
            server.pid,
            clients,
            hz,
            WARM_S,
            MEASURE_S,
            starts=starts,
            acks=acks,
            is_persistent=True,
        )
        with start_load(load) as process:
            yield SuspendedServer(process)


def run(
    kind: str,
    clients: int,
    hz: float,
    *,
    ask: int = 20,
    stalled: int = 0,
    acks: bool = False,
    tls: bool = False,
    warm_s: float = 0.5,
    measure_s: float = 2.0,
) -> StreamLoadResult:
    """Start a server with its clients and take one measurement.

    Args:
        kind: A server name from ``stream_server``, or the path of a program.
        clients: Number of clients, including the stalled ones.
        hz: The rate at which the server sends.
        ask: The update rate that clients request.
        stalled: Number of clients that read nothing during the measurement.
        acks: Whether clients send an acknowledgement every second.
        tls: Whether clients use TLS.
        warm_s: Warm-up time in seconds.
        measure_s: Measurement time in seconds.

    Raises:
        ValueError: The server or the load generator failed.
    """
    with serving(kind, clients, hz) as server:
        starts = kind.startswith("ours")
        load = StreamLoadConfig(
            server.port,
            server.pid,
            clients,
            ask,
            warm_s,
            measure_s,
            stalled,
            starts=starts,
            acks=acks,
            tls=tls,
        )
        with start_load(load) as process:
            return read_load_result(process)


def start_load(load: StreamLoadConfig) -> AbstractContextManager[subprocess.Popen[str]]:
    """Start the load generator as a subprocess that exits after its measurement."""
    argv = _on_core(1, [sys.executable, "-m", "lab.bench.stream_load"])
    return _process([*argv, msgspec.json.encode(load).decode()], stdio=subprocess.PIPE)


def read_load_result(load: subprocess.Popen[str]) -> StreamLoadResult:
    """Wait for the load generator to exit and return its measurement.

    Raises:
        ValueError: The load generator failed or timed out.
    """
    try:
        stdout, stderr = load.communicate(timeout=LOAD_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        raise ValueError(f"the load generator took longer than {LOAD_TIMEOUT_S} s") from None
    if load.returncode:
        raise _failed(stderr)
    return msgspec.json.decode(stdout, type=StreamLoadResult)


def _failed(stderr: str | None) -> ValueError:
    return ValueError(f"the load generator failed: {(stderr or '')[-300:]}")


@contextmanager
def serving(kind: str, clients: int, hz: float) -> Generator[StreamServerProcess]:
    """Run a server of ``kind`` that starts sending once all ``clients`` have connected.

    Raises:
        ValueError: The server did not start.
    """
    module = [sys.executable, "-m", "lab.bench.stream_server", kind]
    program = [kind] if kind.startswith("/") else module
    with _process(_on_core(0, [*program, str(clients), str(hz), str(SIZE)])) as process:
        server = StreamServerProcess(process)
        if not server.port:
            raise ValueError(f"the server {kind} did not start")
        yield server


@contextmanager
def hostile_clients(port: int, attackers: int) -> Generator[None]:
    """Run the given number of processes, with fifty hostile clients each, inside the context."""
    with ExitStack() as stack:
        for _ in range(attackers):
            argv = [sys.executable, "-m", "lab.bench.stream_hostile", str(port)]
            stack.enter_context(_process(_on_core(1, argv)))
        yield


@contextmanager
def _process(argv: list[str], stdio: int = subprocess.DEVNULL) -> Generator[subprocess.Popen[str]]:
    """Run the command ``argv`` and kill it when the context exits.

    The caller chooses whether its stdin and stderr are ``subprocess.DEVNULL`` or ``subprocess.PIPE``.
    """
    process = subprocess.Popen(argv, stdin=stdio, stdout=subprocess.PIPE, stderr=stdio, text=True)
    try:
        yield process
    finally:
        process.kill()
        process.wait()
        for pipe in (process.stdin, process.stdout, process.stderr):
            if pipe is not None:
                pipe.close()


def _on_core(number: int, argv: list[str]) -> list[str]:
    """Prefix a command with ``taskset`` to pin it to the given CPU core.

    The command is unchanged if only one core is available or ``taskset`` is missing.
    """
    cores = sorted(os.sched_getaffinity(0))
    taskset = shutil.which("taskset")
    return [taskset, "-c", str(cores[number]), *argv] if taskset and len(cores) > 1 else argv
