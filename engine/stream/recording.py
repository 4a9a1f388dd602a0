"""Recordings for replay in a UI client: timestamped states and messages, as from a live engine."""

from collections.abc import Callable
from typing import Protocol

import msgspec

from engine.core.types import TraceEvent
from engine.stream.state import ScreenState


class RecordedState(msgspec.Struct, frozen=True, gc=False):
    """A snapshot of what UI clients display, and the time at which the engine produced it."""

    at_ns: int
    """The engine's CLOCK_MONOTONIC, as in ``TraceEvent``."""
    state: ScreenState


class RecordedAnswers(Protocol):
    """Answers the queries of ``engine.stream.queries`` from an instance's stored files."""

    def answer(self, query: msgspec.Struct, shown: ScreenState) -> msgspec.Struct:
        """Return the answer to ``query`` at the time of the replayed state. This reads files.

        Raises:
            QueryFailed: The data was not recorded.
        """
        ...


class StreamRecording(msgspec.Struct, frozen=True):
    """An instance's recorded states and consensus messages, for replay in a UI client.

    It is read from the ledger and from the message trace and state history files next to it.
    """

    source: str
    """The path of the ledger file."""
    frames: tuple[RecordedState, ...]
    """The recorded states in time order. There is at least one."""
    messages: tuple[TraceEvent, ...] = ()
    """The consensus trace messages, in the order in which the engine received them."""
    missing: tuple[str, ...] = ()
    """Descriptions of the files that were not found next to the ledger, for display."""
    answers: RecordedAnswers | None = None
    """The stored data for queries. None if the recording has only its states."""


Progress = Callable[[str], None]
"""Callback that receives progress messages while files are read."""
