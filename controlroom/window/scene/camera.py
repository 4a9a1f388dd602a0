"""Camera geometry and the projection of scene points to pixels. No I/O."""

import math
from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Floats

ANGLE_DEG = 32.0
"""Vertical field of view in degrees."""


class SceneCamera(NamedTuple):
    """A camera's position, orientation, projection matrix and image size."""

    position: Floats
    goal: Floats
    right: Floats
    up: Floats
    view_projection: Floats
    """The ``(4, 4)`` matrix that transforms scene coordinates to clip space."""
    width: int
    height: int

    def project(self, positions: Floats) -> tuple[Floats, Floats]:
        """Project 3D scene points, an array of shape ``(m, 3)``, onto the image.

        Returns:
            The pixel coordinates from the top left, of shape ``(m, 2)``, and each point's depth in
            scene units. A depth of 0 or less is behind the camera.
        """
        points = np.concatenate([positions, np.ones((len(positions), 1))], axis=1)
        clip = points @ self.view_projection.T
        depth = clip[:, 3]
        safe = np.where(np.abs(depth) < 1e-6, 1e-6, depth)
        x = (clip[:, 0] / safe * 0.5 + 0.5) * self.width
        y = (0.5 - clip[:, 1] / safe * 0.5) * self.height
        return np.stack([x, y], axis=1), depth

    def scale(self, depth: Floats) -> Floats:
        """Return the number of pixels that one scene unit covers at ``depth``."""
        pixels: Floats = self.height / (
            2 * np.tan(np.radians(ANGLE_DEG) / 2) * np.maximum(depth, 1e-6)
        )
        return pixels


def camera_looking_at(
    position: tuple[float, float, float],
    goal: tuple[float, float, float],
    width: int,
    height: int,
) -> SceneCamera:
    """Return a camera at the given position that looks at the given target, with the Z axis up."""
    where, towards = np.array(position, float), np.array(goal, float)
    # The cross product is written out, because numpy's costs more than the rest of this function.
    fx, fy, fz = _unit(*(towards - where).tolist())
    rx, ry, rz = _unit(fy, -fx, 0.0)
    forward, right = np.array((fx, fy, fz)), np.array((rx, ry, rz))
    up = np.array((ry * fz - rz * fy, rz * fx - rx * fz, rx * fy - ry * fx))
    view = np.eye(4)
    view[0, :3], view[1, :3], view[2, :3] = right, up, -forward
    view[:3, 3] = -view[:3, :3] @ where
    near, far = 0.1, 200.0
    focal_length = 1.0 / np.tan(np.radians(ANGLE_DEG) / 2)
    projection = np.zeros((4, 4))
    projection[0, 0], projection[1, 1] = focal_length * height / width, focal_length
    projection[2, 2] = (far + near) / (near - far)
    projection[2, 3] = 2 * far * near / (near - far)
    projection[3, 2] = -1.0
    return SceneCamera(where, towards, right, up, projection @ view, width, height)


def _unit(x: float, y: float, z: float) -> tuple[float, float, float]:
    length = max(1e-9, math.sqrt(x * x + y * y + z * z))
    return x / length, y / length, z / length


def overview(width: int, height: int, scene_radius: float = 5.2) -> SceneCamera:
    """Return a camera that shows the whole scene, given the radius of the ring of agents."""
    away = max(1.0, scene_radius / 6.2) * max(1.0, 1.62 / (width / height))
    return camera_looking_at(
        (1.0 * away, -19.6 * away, 12.6 * away), (-0.4, -0.2, 0.6), width, height
    )
