"""Labels and panels are updated often enough, and rarely in the same frame."""

from collections import Counter
from itertools import pairwise

from controlroom.window.frame_tasks import (
    LABELS_S,
    MAX_PANEL_DELAY_S,
    PANELS_S,
    FrameTask,
    FrameTaskScheduler,
)

FRAME_S = 1 / 60


def longest_gap(times: list[float]) -> float:
    return max(b - a for a, b in pairwise(times))


def test_with_a_still_camera_both_are_done_in_frames_of_their_own() -> None:
    chores = FrameTaskScheduler()
    done = [(n * FRAME_S, chores.due(n * FRAME_S, "here")) for n in range(600)]

    assert Counter(chore for _, chore in done[1:])[FrameTask.BOTH] == 0
    assert longest_gap([t for t, it in done if it.places_labels]) <= LABELS_S + 2 * FRAME_S
    assert longest_gap([t for t, it in done if it.refreshes_panels]) <= PANELS_S + 2 * FRAME_S


def test_with_a_moving_camera_labels_move_every_frame_and_panels_still_update() -> None:
    chores = FrameTaskScheduler()
    done = [(n * FRAME_S, chores.due(n * FRAME_S, n)) for n in range(600)]

    assert all(chore.places_labels for _, chore in done)
    assert (
        longest_gap([t for t, it in done if it.refreshes_panels]) <= MAX_PANEL_DELAY_S + 2 * FRAME_S
    )
