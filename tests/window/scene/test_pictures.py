"""Off-screen rendering: baselines for Mesa's software renderer, and checks for any GPU.

The images are small and not anti-aliased. Set ``REBASE=1`` in the environment to regenerate them. A
baseline is compared strictly on the renderer that made it, and loosely on any other.
"""

import os
from collections.abc import Iterator
from ctypes.util import find_library
from pathlib import Path

import imageio.v3 as iio
import numpy as np
import pytest
from msgspec.structs import replace

from controlroom.window.scene.camera import SceneCamera, overview
from controlroom.window.scene.model import SceneFrame, SceneModel
from controlroom.window.scene.offscreen import ImageArray, OffscreenRenderer
from controlroom.window.scene.palette import BAD, CONFLICT_COLOUR, GOLD, OK
from engine.stream.state import Health, ScreenState
from tests.incident_states import calm, failing
from tests.window.rounds import FIVE, Writer
from tests.window.scene.test_recorded import Played

# Without a driver, VTK crashes the whole process.
pytestmark = pytest.mark.skipif(not find_library("EGL_mesa"), reason="not installed: libegl-mesa0")
BASELINES = Path(__file__).parent / "baselines"
MADE_BY = (BASELINES / "renderer.txt").read_text().strip()
WIDTH, HEIGHT = 400, 240
EYE = overview(WIDTH, HEIGHT)
CLOSE, LOOSE = 2.0, 9.0
"""Allowed mean difference per channel (0 to 255) between an image and its baseline."""


class Stand:
    """A recording and its renderer."""

    def __init__(self, name: str) -> None:
        self.played = Played(name)
        self.studio = OffscreenRenderer(self.played.scene.buffers, WIDTH, HEIGHT, samples=0)

    def at(self, t_s: float) -> tuple[ImageArray, SceneFrame]:
        """Return the image and frame ``t_s`` seconds after the start."""
        t_s += self.played.timeline.first_s
        known = [it for it in self.played.timeline.states_around(t_s) if it.t_s <= t_s]
        frame = self.played.scene.frame(t_s, known[-1] if known else None, EYE)
        return self.studio.picture(EYE), frame


@pytest.fixture(scope="module")
def byzantine_drill() -> Iterator[Stand]:
    stand = Stand("equivocating-primary")
    yield stand
    stand.studio.close()


@pytest.fixture(scope="module")
def plain() -> Iterator[Stand]:
    stand = Stand("kill-payments")
    yield stand
    stand.studio.close()


def near(picture: ImageArray, colour: tuple[int, int, int], tolerance: int = 60) -> int:
    """Count the pixels that are close to ``colour``."""
    apart = np.abs(picture.astype(int) - np.array(colour)).sum(axis=-1)
    return int((apart < tolerance).sum())


def around(
    picture: ImageArray, eye: SceneCamera, position: np.ndarray, pixels: int = 26
) -> ImageArray:
    """Return the part of the image around a point of the scene."""
    (x, y), _ = (it[0] for it in eye.project(position[None]))
    top, left = max(0, int(y) - pixels), max(0, int(x) - pixels)
    return picture[top : int(y) + pixels, left : int(x) + pixels]


def moments(stand: Stand) -> dict[str, float]:
    """Return the times of the recording's notable moments, in seconds from its start."""
    first = stand.played.timeline.first_s
    it = stand.played.at(stand.played.timeline.last_s - first).episode
    assert it is not None
    rows = stand.played.scene.messages.rows
    found = {
        "quiet": it.opened_s - 5.0 - first,
        "incident": it.opened_s + 0.7 - first,
        "certificate": it.sealed_s + 0.3 - first,
        "action": it.acted_s + 0.35 - first,
        "recovery": it.closed_s + 0.8 - first,
    }
    if rows.twin.any():
        found["equivocation"] = float(rows.leave_s[rows.twin > 0].min()) + 0.3 - first
    return found


@pytest.mark.parametrize("name", ["quiet", "incident", "certificate", "action", "recovery"])
def test_a_moment_looks_like_its_baseline(plain: Stand, name: str) -> None:
    picture, _ = plain.at(moments(plain)[name])

    compare(picture, name, plain.studio.renderer_name)


@pytest.mark.parametrize("name", ["equivocation"])
def test_an_equivocation_looks_like_its_baseline(byzantine_drill: Stand, name: str) -> None:
    picture, _ = byzantine_drill.at(moments(byzantine_drill)[name])

    compare(picture, name, byzantine_drill.studio.renderer_name)


def compare(picture: ImageArray, name: str, renderer: str) -> None:
    path = BASELINES / f"{name}.png"
    if os.environ.get("REBASE"):
        iio.imwrite(path, picture, optimize=True)
        (BASELINES / "renderer.txt").write_text(renderer + "\n")
    wanted = iio.imread(path)
    assert wanted.shape == picture.shape
    apart = float(np.abs(wanted.astype(int) - picture.astype(int)).mean())
    limit = CLOSE if renderer == MADE_BY else LOOSE
    assert apart <= limit, f"{name} on {renderer} is {apart:.2f} apart from {MADE_BY}"


# --- checks for any renderer ----------------------------------------------------------------------


def test_conflicting_messages_have_two_colours_only_while_in_flight(byzantine_drill: Stand) -> None:
    t_s = moments(byzantine_drill)["equivocation"]

    before, _ = byzantine_drill.at(t_s - 3.0)
    during, _ = byzantine_drill.at(t_s)

    assert near(during, CONFLICT_COLOUR, 120) > near(before, CONFLICT_COLOUR, 120) + 20
    assert near(during, BAD, 120) > near(before, BAD, 120) + 20


def test_the_quarantined_agent_is_red_at_its_model_position(byzantine_drill: Stand) -> None:
    picture, frame = byzantine_drill.at(20.0)
    row = frame.seats.row_of["detection-1"]

    assert near(around(picture, EYE, frame.agents[row]), BAD, 150) > 60


def test_the_failing_service_is_red_and_the_recovered_one_is_not(plain: Stand) -> None:
    found = moments(plain)
    broken, frame = plain.at(found["incident"])
    position = frame.fleet_layout.positions[frame.fleet_layout.row_of["payments"]]
    fixed, _ = plain.at(found["recovery"])

    assert near(around(broken, EYE, position), BAD, 150) > 40
    assert near(around(fixed, EYE, position), BAD, 150) < 10


def test_the_certificate_is_gold_on_its_way_to_the_actuator(plain: Stand) -> None:
    found = moments(plain)

    without, _ = plain.at(found["quiet"])
    with_it, _ = plain.at(found["certificate"])

    assert near(with_it, GOLD, 110) > near(without, GOLD, 110) + 25


def test_gauges_turn_green_when_a_quorum_has_voted(plain: Stand) -> None:
    rows = plain.played.scene.messages.rows
    first = plain.played.timeline.first_s
    last_s = float(rows.arrive_s[rows.sequence_number == 1].max()) - first

    young, _ = plain.at(float(rows.leave_s[rows.sequence_number == 1].min()) - first + 0.2)
    full, frame = plain.at(last_s + 0.05)

    assert frame.tally is not None
    assert frame.tally.commits.min() >= 4
    assert near(full, OK, 90) > near(young, OK, 90) + 200


def _drawn(state: ScreenState, focus: frozenset[str] = frozenset()) -> ImageArray:
    scene = SceneModel()
    scene.show(0.0, state)
    scene.focus = focus
    writer = Writer()
    writer.round(1.0, 1, FIVE[0])
    scene.ingest(writer.records)
    from controlroom.window.timeline import TimedState

    scene.frame(1.6, TimedState(0.0, state), EYE)
    studio = OffscreenRenderer(scene.buffers, WIDTH, HEIGHT, samples=0)
    picture = studio.picture(EYE)
    studio.close()
    return picture


def test_objects_out_of_focus_are_dimmed() -> None:
    state = failing(calm())

    whole, focused = _drawn(state), _drawn(state, frozenset({"agent:detection-1"}))

    assert focused.astype(int).sum() < 0.93 * whole.astype(int).sum()


def test_health_is_shown_by_more_than_colour() -> None:
    unhealthy = calm()
    services = {
        name: replace(row, health=Health.BROKEN) if name == "cart" else row
        for name, row in unhealthy.services.items()
    }

    healthy, broken = _drawn(calm()), _drawn(replace(unhealthy, services=services))

    # The cross and the dashes are distinguishable in greyscale too.
    apart = np.abs(healthy.mean(axis=-1) - broken.mean(axis=-1))
    assert int((apart > 20).sum()) > 40
