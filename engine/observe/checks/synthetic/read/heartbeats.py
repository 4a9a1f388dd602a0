"""The collectors of heartbeats: the receiver of pings, and the reader of the files that a job writes."""

import stat
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import accumulate, islice
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.net.token import load_or_create_token
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
)
from engine.observe.checks.synthetic import heartbeats
from engine.observe.checks.synthetic.heartbeats import JobState
from engine.observe.checks.synthetic.read.ping_process import PingProcess
from engine.observe.checks.synthetic.read.ping_server import PingServer
from engine.observe.checks.synthetic.settings import HeartbeatConfig, host_and_port
from engine.observe.host import clock, identity
from engine.observe.host import files as host_files

SECRET_FILE, STATE_FILE = "heartbeats.token", "heartbeats.json"
SAVE_INTERVAL_MS = 60_000
MAX_GAP_MS = 120_000
"""A longer time between two runs means that the machine was suspended, or that its clock was set."""
MAX_STATE_BYTES = 1 << 20
MAX_FILES = 20_000
_BY_PRODUCTS = (".log", ".err", ".lock", ".pid", ".tmp", ".part")
MAX_FUTURE_MS = 3_600_000
"""A file dated further ahead is skipped, because it would count as new for too long."""


class StoredPings(msgspec.Struct):
    """The contents of the state file."""

    listened_ms: int = 0
    """The last time at which pings could be received."""
    jobs: dict[str, JobState] = {}


def load_pings(state_dir: Path) -> StoredPings:
    """Return the stored pings. A missing or damaged file counts as no pings."""
    try:
        data = read_bounded_bytes(state_dir / STATE_FILE, MAX_STATE_BYTES, "delete it")
        return msgspec.json.decode(data, type=StoredPings)
    except OSError, Malformed, msgspec.DecodeError:
        return StoredPings()


class PingCollector(Collector):
    """Receives the pings of jobs on an HTTP port, which it opens at its first run."""

    name = "heartbeats"
    checks = (heartbeats.MISSED.id,)
    interval_s = deep_interval_s = 5.0

    def __init__(
        self,
        jobs: Sequence[HeartbeatConfig],
        listen: str,
        state_dir: Path,
        now_ms: Callable[[], int] = lambda: clock.time_ns() // 1_000_000,
    ) -> None:
        """Receive the pings of ``jobs`` at the address ``listen``, and store them in ``state_dir``."""
        self._jobs = jobs
        self._listen = listen
        self._state_dir = state_dir
        self._now_ms = now_ms
        self._lock = threading.Lock()
        self._stored = StoredPings()
        self._saved_ms = 0
        self._names: dict[str, str] = {}
        self._server: PingServer | PingProcess | None = None

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return a finding for each job that is late, has failed or has never pinged."""
        with self._lock:
            now_ms = self._now_ms()
            if isinstance(self._server, PingProcess) and not self._server.is_running:
                self._server.stop()
                self._server = None
                self._save()
            if self._server is None:
                self._start(now_ms)
            self._advance(now_ms)
            if abs(now_ms - self._saved_ms) >= SAVE_INTERVAL_MS:
                self._save()
            states = self._stored.jobs
            found = (heartbeats.ping_finding(it, states[it.name], now_ms) for it in self._jobs)
            return CollectorResult(tuple(filter(None, found)))

    def close(self) -> None:
        """Stop listening for heartbeat pings, and record when listening stopped."""
        if self._server is not None:
            self._server.stop()
            with self._lock:
                self._server = None
                self._advance(self._now_ms())
                self._save()

    def _start(self, now_ms: int) -> None:
        try:
            self._state_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
            secret = load_or_create_token(self._state_dir / SECRET_FILE)
        except (OSError, Malformed) as error:
            raise CheckUnavailableError(f"The heartbeat URLs cannot be created: {error}") from None
        self._names = {heartbeats.ping_path(secret, it.name): it.name for it in self._jobs}
        serve = PingProcess if identity.is_root() else PingServer
        try:
            self._server = serve(host_and_port("heartbeat_listen", self._listen), self._ping)
        except OSError as error:
            raise CheckUnavailableError(
                f"Cannot listen on {self._listen} ({error.strerror})",
                remedy="Set heartbeat_listen in [checks] to a free port.",
            ) from None
        self._stored = load_pings(self._state_dir)
        self._excuse(now_ms)

    def _advance(self, now_ms: int) -> None:
        if now_ms - self._stored.listened_ms > MAX_GAP_MS:
            self._excuse(now_ms)
        self._stored.listened_ms = now_ms

    def _excuse(self, now_ms: int) -> None:
        """Record that no ping could be received between the last run and now."""
        from_ms, before = min(self._stored.listened_ms, now_ms), self._stored.jobs
        jobs = {
            it.name: heartbeats.after_downtime(it, before[it.name], from_ms, now_ms)
            if it.name in before
            else JobState(counted_from_ms=now_ms)
            for it in self._jobs
        }
        self._stored = StoredPings(now_ms, jobs)

    def _ping(self, path: str, signal: str) -> bool:
        with self._lock:
            if (name := self._names.get(path)) is None:
                return False
            self._advance(now_ms := self._now_ms())
            before = self._stored.jobs[name]
            if (state := heartbeats.after_ping(before, signal, now_ms)) is None:
                return False
            self._stored.jobs[name] = state
            # A job that pings in a loop must not keep the disk busy.
            if state.failure != before.failure or state.succeeded_ms - before.succeeded_ms >= 1_000:
                self._save()
            return True

    def _save(self) -> None:
        self._saved_ms = self._stored.listened_ms
        with suppress(OSError):  # On a full disk, the pings still count until the next restart.
            data = msgspec.json.encode(self._stored)
            replace_file(self._state_dir / STATE_FILE, data, mode=PRIVATE)


class JobFileCollector(Collector):
    """Reads the age of the newest file that a job has written."""

    checks = (heartbeats.MISSED.id,)
    interval_s = deep_interval_s = 60.0

    def __init__(self, job: HeartbeatConfig) -> None:
        self.name = f"files of {job.name}"
        self.service = job.service
        self._job = job

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return a finding if the newest matching file is too old, or if there is none."""
        job = self._job
        with suppress(FileNotFoundError):
            host_files.entries(
                heartbeats.fixed_directory(job.files), 0
            )  # glob hides denied access.
        paths = host_files.glob(job.files, MAX_FILES + 1)
        files: list[tuple[int, str]] = []
        for path in paths:
            with suppress(FileNotFoundError):
                status = host_files.status(path)
                modified_ms = status.st_mtime_ns // 1_000_000
                if modified_ms <= context.now_ms + MAX_FUTURE_MS:
                    files.append((modified_ms, path))
        complete = (it for it in sorted(files, reverse=True) if _has_size(it[1], job.min_bytes))
        newest = next(complete, None)
        if newest and heartbeats.file_finding(job, newest, context.now_ms):
            # Overwriting a file does not change the time of its directory.
            newest = max([newest, *_newest_contents(files, job.min_bytes, context.now_ms)])
        finding = heartbeats.file_finding(job, newest, context.now_ms)
        if finding and len(paths) > MAX_FILES:
            raise CheckUnavailableError(
                f"More than {MAX_FILES:,} files match {job.files}", remedy="Use a narrower pattern."
            )
        return CollectorResult((finding,) if finding else ())


def _newest_contents(
    matches: Sequence[tuple[int, str]], min_bytes: int, now_ms: int
) -> Iterator[tuple[int, str]]:
    """Yield, for each directory, the time and the file since which ``min_bytes`` were written below it."""
    entries_left = MAX_FILES
    for _, path in sorted(matches, reverse=True):
        directories, files = [path], list[tuple[int, str, int]]()
        for directory in directories:
            with suppress(OSError):
                for name in host_files.names(directory, entries_left):
                    entries_left -= 1
                    status = host_files.status(entry := str(Path(directory, name)), follow=False)
                    modified_ms = status.st_mtime_ns // 1_000_000
                    if stat.S_ISDIR(status.st_mode):
                        directories.append(entry)
                    elif stat.S_ISREG(status.st_mode) and modified_ms <= now_ms + MAX_FUTURE_MS:
                        files.append((modified_ms, entry, status.st_size))
        # A job that fails still writes its log.
        files = sorted((it for it in files if not it[1].endswith(_BY_PRODUCTS)), reverse=True)
        totals = zip(files, accumulate(it[2] for it in files), strict=True)
        yield from islice((it[:2] for it, total in totals if total >= min_bytes), 1)


def _has_size(path: str, min_bytes: int) -> bool:
    """Check whether a file, or the files below a directory together, have ``min_bytes``.

    Raises:
        CheckUnavailableError: The directory has too many entries, or unreadable ones, to tell.
    """
    found, size, denied = [Path(path)], 0, ""
    for index, entry in enumerate(found):
        if index > MAX_FILES:
            raise CheckUnavailableError(
                f"The first {MAX_FILES:,} entries in {path} have less than min_bytes",
                remedy="Lower it, or name a file that the job writes last.",
            )
        try:
            status = host_files.status(entry, follow=index == 0)
            if stat.S_ISDIR(status.st_mode):
                found += [
                    entry / it.name for it in host_files.entries(entry, MAX_FILES + 2 - len(found))
                ]
            elif stat.S_ISREG(status.st_mode):
                size += status.st_size
            if size >= min_bytes:
                return True
        except PermissionError:
            denied = denied or str(entry)
        except FileNotFoundError, NotADirectoryError:
            continue  # The job has replaced it.
    if denied:
        raise CheckUnavailableError(
            f"The size of {path} is unknown, because {denied} cannot be read.",
            f"read access to {denied}",
        )
    return False
