"""The jobs of a test fleet without a website, as counted by their submitters outside the fleet."""

import asyncio
import time
from collections import deque
from pathlib import Path

import msgspec

from lab.scorecard.recording import SERVED, JobCounts, Visit
from lab.scorecard.visitors import MAX_VISITS

SAMPLE_EVERY_S = 1.0
LOST_AFTER_S = 90.0
"""A job is lost if it is unfinished this long after its scenario was undone."""


class _Submitted(msgspec.Struct, frozen=True, tag="submitted"):
    at: float
    id: str
    kind: str
    due_s: float
    is_scheduled: bool = False
    """Whether this is the next result of a schedule, which a later run can still deliver."""


class _Finished(msgspec.Struct, frozen=True, tag="finished"):
    id: str


_EVENTS: msgspec.json.Decoder[_Submitted | _Finished] = msgspec.json.Decoder(_Submitted | _Finished)


class JobLog:
    """A file with one line of JSON for each submitted and each finished job.

    Its samples take the place of visits. The result is ``late-KIND`` for each kind of job that is
    overdue, and ``ok`` if none is.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0
        self._submitted: list[_Submitted] = []
        self._pending: dict[str, _Submitted] = {}
        self._samples: deque[Visit] = deque(maxlen=MAX_VISITS)

    def since(self, start: float) -> tuple[Visit, ...]:
        """Return the samples from ``start`` on."""
        return tuple(it for it in self._samples if it.started_at >= start)

    async def run(self) -> None:
        """Take samples until cancelled."""
        while True:
            self.sample(time.time())
            await asyncio.sleep(SAMPLE_EVERY_S)

    def sample(self, now: float) -> None:
        """Record which kinds of job are overdue at ``now``."""
        self._read()
        late = {f"late-{it.kind}" for it in self._pending.values() if now > it.at + it.due_s}
        self._samples.extend(Visit(now, "jobs", it) for it in sorted(late) or [SERVED])

    async def drain(self) -> JobCounts:
        """Wait for the queued jobs that were submitted since the last call, and count them.

        A lost job is then forgotten, so that it is not late in the next scenario.
        """
        self._read()
        jobs, self._submitted = [it.id for it in self._submitted if not it.is_scheduled], []
        deadline = time.monotonic() + LOST_AFTER_S
        while not self._pending.keys().isdisjoint(jobs) and time.monotonic() < deadline:
            await asyncio.sleep(SAMPLE_EVERY_S)
            self._read()
        return JobCounts(len(jobs), tuple(it for it in jobs if self._pending.pop(it, None)))

    def _read(self) -> None:
        with self._path.open("rb") as file:
            file.seek(self._offset)
            lines, newline, _incomplete = file.read().rpartition(b"\n")
        self._offset += len(lines) + len(newline)
        for event in _EVENTS.decode_lines(lines):
            if isinstance(event, _Submitted):
                self._submitted.append(event)
                self._pending[event.id] = event
            else:
                self._pending.pop(event.id, None)
