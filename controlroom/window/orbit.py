"""The orbit camera: rotation, pan and zoom around a target, and animated transitions. No I/O.

The Z axis always points up, so the user cannot lose orientation. The pose depends only on the
user's input and the time.
"""

import math
from typing import NamedTuple

import msgspec

from controlroom.window.scene.camera import ANGLE_DEG, SceneCamera, camera_looking_at, overview

FLIGHT_S = 0.9
MIN_ELEVATION_RAD, MAX_ELEVATION_RAD = math.radians(-8.0), math.radians(86.0)
MIN_DISTANCE, MAX_DISTANCE = 3.0, 90.0
DRAG_RAD = math.radians(0.32)
"""Rotation in radians per pixel of pointer drag."""
ZOOM = 0.88
"""Factor by which one mouse wheel step multiplies the camera distance."""
CLOSE_UP_DISTANCE = 9.5
"""Camera distance for a close-up of a single object."""
MAX_TARGET_OFFSET = 40.0
OVERVIEW_MARGIN = 1.2
"""Factor by which the overview camera moves back, because panels cover the corners of the view."""

Point3D = tuple[float, float, float]


class Pose(NamedTuple):
    """A camera pose: azimuth and elevation in radians, distance and target point."""

    azimuth: float
    elevation: float
    distance: float
    goal: Point3D

    @property
    def position(self) -> Point3D:
        """The camera's position."""
        flat = self.distance * math.cos(self.elevation)
        return (
            self.goal[0] + flat * math.cos(self.azimuth),
            self.goal[1] + flat * math.sin(self.azimuth),
            self.goal[2] + self.distance * math.sin(self.elevation),
        )


class CameraFollow(msgspec.Struct, frozen=True):
    """The camera's automatic mode: show the whole scene, or follow one object."""

    follows: str = ""
    """ID of the followed object. Empty in the overview and after the user has moved the camera."""


class Orbit:
    """A camera that the user can move and that can fly to a target.

    Args:
        still: Reduced motion. The camera jumps instead of flying.
    """

    def __init__(self, *, still: bool = False) -> None:
        self.still = still
        self.view = CameraFollow()
        self._from = self._to = _overview_pose(1280, 720, 5.2)
        self._since_s = -FLIGHT_S
        self._overview = True
        self._scene_radius = 5.2
        self.covered = 0.0
        """Fraction of the view's height that an overlay covers at the bottom. The overview avoids it."""
        self.shift = 0.0
        """Fraction of the view's width by which the overview moves the scene to the right."""

    # --- user input -------------------------------------------------------------------------------

    def rotate(self, dx: float, dy: float, now_s: float) -> None:
        """Orbit the camera by a pointer drag, given in pixels."""
        pose = self.pose(now_s)
        elevation = min(max(pose.elevation + dy * DRAG_RAD, MIN_ELEVATION_RAD), MAX_ELEVATION_RAD)
        self._hold(pose._replace(azimuth=pose.azimuth - dx * DRAG_RAD, elevation=elevation))

    def pan(self, dx: float, dy: float, height: int, now_s: float) -> None:
        """Pan the camera by a pointer drag of ``dx``, ``dy`` pixels. ``height`` is the view's height."""
        pose = self.pose(now_s)
        unit = 2 * pose.distance * math.tan(math.radians(ANGLE_DEG) / 2) / max(1, height)
        right = (-math.sin(pose.azimuth), math.cos(pose.azimuth))
        away = (-math.cos(pose.azimuth), -math.sin(pose.azimuth))
        lift = math.sin(pose.elevation)
        x, y, z = pose.goal
        goal = (
            _clamp(x - dx * unit * right[0] + dy * unit * away[0] * lift),
            _clamp(y - dx * unit * right[1] + dy * unit * away[1] * lift),
            _clamp(z + dy * unit * math.cos(pose.elevation)),
        )
        self._hold(pose._replace(goal=goal))

    def zoom(self, steps: float, now_s: float) -> None:
        """Zoom by ``steps`` mouse wheel steps: in if positive, out if negative.

        If the camera is following an object, it keeps following it.
        """
        pose = self.pose(now_s)
        distance = min(max(pose.distance * ZOOM**steps, MIN_DISTANCE), MAX_DISTANCE)
        follows = self.view
        self._hold(pose._replace(distance=distance))
        self.view = follows

    def home(self, width: int, height: int, now_s: float, scene_radius: float = 5.2) -> None:
        """Fly the camera to the overview of the whole scene, given the radius of the ring of agents."""
        self._scene_radius = scene_radius
        self._fly(self._all(width, height, scene_radius), now_s)
        self._overview = True
        self.view = CameraFollow()

    def go_to(
        self, thing: str, position: Point3D, now_s: float, distance: float = CLOSE_UP_DISTANCE
    ) -> None:
        """Fly the camera to the given scene object, and follow that object when it moves."""
        pose = self.pose(now_s)
        self._fly(pose._replace(goal=position, distance=min(pose.distance, distance)), now_s)
        self.view = CameraFollow(thing)

    def keep_up(self, position: Point3D, now_s: float) -> None:
        """Move the camera's target to the new position of the object that the camera follows."""
        if now_s - self._since_s < FLIGHT_S:
            self._to = self._to._replace(goal=position)
        else:
            self._to = self._from = self.pose(now_s)._replace(goal=position)

    def fit(self, width: int, height: int, now_s: float, scene_radius: float) -> None:
        """Fit the whole scene into view again after the window or the ring of agents changed size.

        This does nothing unless the camera rests in the overview position.
        """
        if self._overview and now_s - self._since_s >= FLIGHT_S:
            self._scene_radius = scene_radius
            self._from = self._to = self._all(width, height, scene_radius)

    # --- queries ----------------------------------------------------------------------------------

    def pose(self, now_s: float) -> Pose:
        """Return the camera pose at ``now_s``."""
        share = 1.0 if self.still else min(1.0, max(0.0, (now_s - self._since_s) / FLIGHT_S))
        if share >= 1.0:
            return self._to
        eased = share * share * (3 - 2 * share)
        start, end = self._from, self._to
        azimuth_delta = (end.azimuth - start.azimuth + math.pi) % (2 * math.pi) - math.pi
        return Pose(
            start.azimuth + azimuth_delta * eased,
            _lerp(start.elevation, end.elevation, eased),
            _lerp(start.distance, end.distance, eased),
            (
                _lerp(start.goal[0], end.goal[0], eased),
                _lerp(start.goal[1], end.goal[1], eased),
                _lerp(start.goal[2], end.goal[2], eased),
            ),
        )

    def eye(self, width: int, height: int, now_s: float) -> SceneCamera:
        """Return the camera projection at ``now_s`` for a view of the given size."""
        pose = self.pose(now_s)
        return camera_looking_at(pose.position, pose.goal, max(1, width), max(1, height))

    def _all(self, width: int, height: int, scene_radius: float) -> Pose:
        pose = pose_above_overlay(_overview_pose(width, height, scene_radius), self.covered)
        return _shifted(pose, self.shift, width / max(1, height)) if self.shift else pose

    def _fly(self, pose: Pose, now_s: float) -> None:
        self._from, self._to, self._since_s = self.pose(now_s), pose, now_s
        self._overview = False

    def _hold(self, pose: Pose) -> None:
        self._from = self._to = pose
        self._since_s = -FLIGHT_S
        self._overview = False
        self.view = CameraFollow()


def pose_of(eye: SceneCamera) -> Pose:
    """Return the orbit pose (angles, distance and target) that matches the given camera."""
    dx, dy, dz = (float(it) for it in eye.position - eye.goal)
    distance = math.sqrt(dx * dx + dy * dy + dz * dz)
    goal = (float(eye.goal[0]), float(eye.goal[1]), float(eye.goal[2]))
    return Pose(math.atan2(dy, dx), math.asin(dz / max(distance, 1e-9)), distance, goal)


def _overview_pose(width: int, height: int, scene_radius: float) -> Pose:
    pose = pose_of(overview(max(1, width), max(1, height), scene_radius))
    return pose._replace(distance=pose.distance * OVERVIEW_MARGIN)


def pose_above_overlay(pose: Pose, covered: float) -> Pose:
    """Return a camera pose moved back and down so that a panel at the bottom does not hide the scene.

    The panel's size is given as a fraction of the view's height.
    """
    distance = pose.distance / (1.0 - covered)
    down = covered * distance * math.tan(math.radians(ANGLE_DEG) / 2)
    back = down * math.sin(pose.elevation)
    x, y, z = pose.goal
    goal = (
        x + back * math.cos(pose.azimuth),
        y + back * math.sin(pose.azimuth),
        z - down * math.cos(pose.elevation),
    )
    return pose._replace(distance=distance, goal=goal)


def _shifted(pose: Pose, share: float, aspect: float) -> Pose:
    """Return a pose that shows the scene smaller, and a share of the view's width to the right."""
    distance = pose.distance / (1.0 - 1.6 * share)
    left = 2 * share * aspect * distance * math.tan(math.radians(ANGLE_DEG) / 2)
    x, y, z = pose.goal
    goal = (x + left * math.sin(pose.azimuth), y - left * math.cos(pose.azimuth), z)
    return pose._replace(distance=distance, goal=goal)


def _lerp(a: float, b: float, share: float) -> float:
    return a + (b - a) * share


def _clamp(value: float) -> float:
    return min(max(value, -MAX_TARGET_OFFSET), MAX_TARGET_OFFSET)
