"""Playback of a recording as if it were a live engine, with the same events and timing."""

import asyncio
from collections.abc import Callable
from typing import Protocol

from engine.stream.commands import Operator
from engine.stream.connection import Connected, LinkEvent, StateReceived
from engine.stream.link import EngineUnavailable, NotConnected
from engine.stream.queries import QuerySource
from engine.stream.query_client import ReplayQueries
from engine.stream.recording import StreamRecording
from engine.stream.wire import SignedCommand, StateSnapshot

MAX_GAP_S = 3.0
"""Longest pause between two frames during playback. Longer gaps are shortened to this."""
REPLAY_EPOCH = 0
"""The epoch number used for recordings. No live engine has this epoch."""


class StreamConnection(Protocol):
    """The interface of a UI client's connection to an engine or a recording."""

    @property
    def queries(self) -> QuerySource:
        """The source of the data that is too large for the state, such as logs and diffs."""
        ...

    async def run(self) -> None:
        """Deliver events until the task is cancelled."""

    def hurry(self) -> None:
        """Retry the connection now instead of waiting for the backoff."""

    async def send(self, command: SignedCommand) -> None:
        """Send a command.

        Raises:
            NotConnected: The command was not sent.
        """


class StreamSource(Protocol):
    """The data source of a UI client: an engine (``engine.stream.local_instances.EngineLocator``) or a recording."""

    def operator(self) -> Operator:
        """Return the operator identity that signs commands for this source.

        Raises:
            EngineUnavailable: No operator key is available.
        """
        ...

    def link(self, on_event: Callable[[LinkEvent], None]) -> StreamConnection:
        """Create a connection that passes every event to ``on_event``."""
        ...


class RecordingSource:
    """A data source that plays a recording instead of connecting to an engine."""

    def __init__(
        self, recording: StreamRecording, monotonic_ns: Callable[[], int], *, at_once: bool = False
    ) -> None:
        """Prepare to play ``recording`` at its original speed, or without pauses if ``at_once`` is True."""
        self._recording = recording
        self._monotonic_ns = monotonic_ns
        self._longest_s = 0.0 if at_once else MAX_GAP_S

    def operator(self) -> Operator:
        """Fail, because a replay accepts no commands.

        Raises:
            EngineUnavailable: Always.
        """
        raise EngineUnavailable("this is a replay: commands are disabled")

    def link(self, on_event: Callable[[LinkEvent], None]) -> ReplayLink:
        """Create a connection that plays the recording to ``on_event``."""
        return ReplayLink(self._recording, on_event, self._monotonic_ns, self._longest_s)


class ReplayLink:
    """A stand-in for an engine connection that plays a recording from start to end."""

    def __init__(
        self,
        recording: StreamRecording,
        on_event: Callable[[LinkEvent], None],
        monotonic_ns: Callable[[], int],
        longest_s: float,
    ) -> None:
        """Prepare the playback, which ``run`` starts. No pause is longer than ``longest_s``."""
        self._longest_s = longest_s
        self._recording = recording
        self._on_event = on_event
        self._monotonic_ns = monotonic_ns
        self._played = recording.frames[0].state
        self.queries = ReplayQueries(recording, lambda: self._played)

    async def run(self) -> None:
        """Play the recording and return at its end."""
        self._on_event(Connected(self._recording.source))
        due_s = self._monotonic_ns() / 1e9
        before_ns = self._recording.frames[0].at_ns
        for number, frame in enumerate(self._recording.frames, 1):
            due_s += min(self._longest_s, max(0, frame.at_ns - before_ns) / 1e9)
            before_ns = frame.at_ns
            await asyncio.sleep(max(0.0, due_s - self._monotonic_ns() / 1e9))
            self._played = frame.state
            snapshot = StateSnapshot(REPLAY_EPOCH, number, frame.state)
            self._on_event(StateReceived(snapshot, self._monotonic_ns()))

    def hurry(self) -> None:
        """Do nothing, because a replay never reconnects."""

    async def send(self, command: SignedCommand) -> None:
        """Reject the command, because a replay accepts no commands.

        Raises:
            NotConnected: Always.
        """
        raise NotConnected(f"{command.id}: this is a replay, nothing was sent")
