"""Scheduling of the slow per-frame tasks, so that they rarely fall into the same frame. No I/O.

Placing labels and refreshing panels each cost as much as drawing a frame, so a frame that does both
is the slowest of all.
"""

from enum import Enum

LABELS_S = 0.1
"""Interval between label placements while the camera is still. A moving camera does it every frame."""
PANELS_S = 0.025
"""Interval between refreshes of one of the five panel groups.

Each group is thus refreshed eight times a second, which is faster than anyone reads.
"""
MAX_PANEL_DELAY_S = 0.06
"""Maximum time that a panel refresh waits for a frame without label placement."""


class FrameTask(Enum):
    """The extra work that a frame does in addition to drawing."""

    NOTHING = "nothing"
    LABELS = "labels"
    PANELS = "panels"
    BOTH = "both"

    @property
    def places_labels(self) -> bool:
        """Whether this frame recomputes the positions of the scene's text labels."""
        return self in (FrameTask.LABELS, FrameTask.BOTH)

    @property
    def refreshes_panels(self) -> bool:
        """Whether this frame refreshes the panels."""
        return self in (FrameTask.PANELS, FrameTask.BOTH)


class FrameTaskScheduler:
    """Scheduler that tracks when the labels and the panels were last updated."""

    def __init__(self) -> None:
        self._labels_s = float("-inf")
        self._panels_s = float("-inf")
        self._seen_from: object = None
        self._has_waited = False

    def due(self, now_s: float, seen_from: object, *, is_busy: bool = False) -> FrameTask:
        """Return whether this frame must update the labels, the panels, both or neither.

        The returned tasks are recorded as done.

        Args:
            now_s: The current real time.
            seen_from: The camera position. If it has changed, all labels must be placed again.
            is_busy: Whether this frame has processed a new state. The tasks then wait for one frame.
        """
        can_wait = seen_from == self._seen_from and now_s - self._panels_s < MAX_PANEL_DELAY_S
        self._has_waited = is_busy and can_wait and not self._has_waited
        if self._has_waited:
            return FrameTask.NOTHING
        labels = seen_from != self._seen_from or now_s - self._labels_s >= LABELS_S
        waited_s = now_s - self._panels_s
        panels = waited_s >= (MAX_PANEL_DELAY_S if labels else PANELS_S)
        if labels:
            self._labels_s, self._seen_from = now_s, seen_from
        if panels:
            self._panels_s = now_s
        if labels:
            return FrameTask.BOTH if panels else FrameTask.LABELS
        return FrameTask.PANELS if panels else FrameTask.NOTHING
