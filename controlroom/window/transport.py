"""Playback control for the window: follow live, play or pause. No I/O.

The position is computed from the clock and the last user command instead of being accumulated, so
it does not drift.
"""

from enum import StrEnum

import msgspec

from controlroom.window.timeline import Timeline

BEHIND_S = 0.075
"""Delay of the live view: 75 ms, or 1.5 update intervals, so that a next state is always available."""
SPEEDS = (0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0)
QUIET_S = 3.0
"""Minimum time without events for a stretch of a recording to be skipped."""
LEAD_S = 1.0
"""How long before the next event a skip ends."""
_EPSILON_S = 1e-6


class Mode(StrEnum):
    """The playback mode."""

    FOLLOWING = "following"
    PLAYING = "playing"
    PAUSED = "paused"


class PlaybackStatus(msgspec.Struct, frozen=True):
    """The playback mode, speed and position that the playback bar displays."""

    mode: Mode
    speed: float
    t_s: float
    skipping: bool


class Transport:
    """Controller of the playback mode, speed and position.

    Args:
        timeline: The data to play.
        live: Whether the timeline is live and can be followed. A recording can only be played.
    """

    def __init__(self, timeline: Timeline, *, live: bool) -> None:
        self._timeline = timeline
        self._live = live
        self.mode = Mode.FOLLOWING if live else Mode.PLAYING
        self.speed = 1.0
        self.skip_quiet = not live
        self._from_s = 0.0
        """The position at the time ``_since_s``, while playing or paused."""
        self._since_s: float | None = None

    def position(self, now_s: float) -> float:
        """Return the time on the timeline that the window should display at the clock time ``now_s``."""
        if self.mode is Mode.FOLLOWING:
            return now_s - BEHIND_S
        if self._since_s is None:
            self._from_s, self._since_s = self._timeline.first_s, now_s
        if self.mode is Mode.PAUSED:
            return self._from_s
        return self._played(now_s)

    def _played(self, now_s: float) -> float:
        assert self._since_s is not None
        t_s = self._from_s + (now_s - self._since_s) * self.speed
        if self.skip_quiet:
            ahead = self.next_thing_s(t_s)
            behind = self._previous_thing_s(t_s)
            if ahead is not None and ahead - t_s > QUIET_S and t_s - behind > QUIET_S:
                t_s = ahead - LEAD_S
                self._set(t_s, now_s)
        if self._live and t_s >= now_s - BEHIND_S:
            self.mode, self.speed = Mode.FOLLOWING, 1.0
            return now_s - BEHIND_S
        end_s = self._timeline.last_s
        if not self._live and t_s >= end_s:
            self.mode = Mode.PAUSED
            self._set(end_s, now_s)
            return end_s
        return t_s

    # --- user commands ----------------------------------------------------------------------------

    def pause(self, now_s: float) -> None:
        """Pause at the current position."""
        self._set(self.position(now_s), now_s)
        self.mode = Mode.PAUSED

    def play(self, now_s: float) -> None:
        """Play from the current position, or from the beginning if a recording has ended."""
        t_s = self.position(now_s)
        ended = not self._live and t_s >= self._timeline.last_s - _EPSILON_S
        self._set(self._timeline.first_s if ended else t_s, now_s)
        self.mode = Mode.PLAYING

    def toggle(self, now_s: float) -> None:
        """Switch between playing and paused."""
        if self.mode is Mode.PAUSED:
            self.play(now_s)
        else:
            self.pause(now_s)

    def follow(self, now_s: float) -> None:
        """Follow the live engine, or jump to the end of a recording."""
        if self._live:
            self.mode = Mode.FOLLOWING
        else:
            self.scrub(self._timeline.last_s, now_s)
            self.mode = Mode.PAUSED

    def scrub(self, t_s: float, now_s: float) -> None:
        """Jump to the time ``t_s``.

        If playback is running, it continues from there. If the window was showing live data, it pauses.
        """
        clamped_s = min(max(t_s, self._timeline.first_s), self._timeline.last_s)
        self._set(clamped_s, now_s)
        if self.mode is Mode.FOLLOWING:
            self.mode = Mode.PAUSED

    def faster(self, by: int, now_s: float) -> None:
        """Raise the playback speed by the given number of steps, or lower it if the number is negative.

        The steps are those in ``SPEEDS``. A speed below 1× switches from the live view to playback.
        """
        t_s = self.position(now_s)
        nearest = min(range(len(SPEEDS)), key=lambda index: abs(SPEEDS[index] - self.speed))
        self.speed = SPEEDS[min(max(nearest + by, 0), len(SPEEDS) - 1)]
        self._set(t_s, now_s)
        if self.mode is Mode.FOLLOWING and self.speed < 1:
            self.mode = Mode.PLAYING

    def pace(self, speed: float, now_s: float) -> None:
        """Set the playback speed. A speed below 1× switches from the live view to playback."""
        if speed != self.speed:
            self._set(self.position(now_s), now_s)
            self.speed = speed
        if self.mode is Mode.FOLLOWING and speed < 1:
            self.mode = Mode.PLAYING

    def step(self, by: int, now_s: float) -> None:
        """Pause playback at the next event, or at the previous one if the step is negative."""
        t_s = self.position(now_s)
        self.mode = Mode.PAUSED
        times = sorted({mark.t_s for mark in self._timeline.marks()})
        if by > 0:
            later = [time_s for time_s in times if time_s > t_s + _EPSILON_S]
            t_s = later[min(by, len(later)) - 1] if later else self._timeline.last_s
        else:
            earlier = [time_s for time_s in times if time_s < t_s - _EPSILON_S]
            t_s = earlier[max(by, -len(earlier))] if earlier else self._timeline.first_s
        self._set(t_s, now_s)

    # --- queries ----------------------------------------------------------------------------------

    def shown(self, now_s: float) -> PlaybackStatus:
        """Return the playback mode, speed and position, for the playback bar."""
        t_s = self.position(now_s)
        return PlaybackStatus(self.mode, self.speed, t_s, self.skip_quiet)

    def next_thing_s(self, t_s: float) -> float | None:
        """Return the time of the first event after ``t_s``, or None if there is none."""
        ahead = self._timeline.marks(t_s + _EPSILON_S)
        return ahead[0].t_s if ahead else None

    def _previous_thing_s(self, t_s: float) -> float:
        behind = self._timeline.marks(to_s=t_s)
        return behind[-1].t_s if behind else float("-inf")

    def _set(self, t_s: float, now_s: float) -> None:
        self._from_s, self._since_s = t_s, now_s
