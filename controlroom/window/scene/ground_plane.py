"""The static floor under the fleet: a grid and a glow that fade towards the edges. No I/O."""

from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Bytes, Floats, Numbers
from controlroom.window.scene.fleet import FLOOR

GRID_RADIUS, GLOW_RADIUS = 15.0, 11.0
"""Radii of the grid and the glow. The glow's filled area is expensive in software rendering."""
_RINGS = 14
_SPOKES = 72
_STEP = 1.25
_DOTS = 60


class Mesh(NamedTuple):
    """Coloured points that are connected into curves or faces."""

    positions: Floats
    colours: Bytes
    cells: Numbers
    """Point indexes, with one curve or face per row."""
    curves: bool


def meshes() -> tuple[Mesh, ...]:
    """Return the glow mesh and the grid mesh, in drawing order."""
    return _glow(), _grid()


def _fade(positions: Floats, fade_radius: float) -> Floats:
    distance = np.hypot(positions[:, 0], 1.25 * positions[:, 1])
    faded: Floats = np.clip(1.0 - distance / fade_radius, 0.0, 1.0) ** 1.5
    return faded


def _glow() -> Mesh:
    radius, angle = np.meshgrid(
        np.linspace(0.0, GLOW_RADIUS, _RINGS),
        np.linspace(0.0, 2 * np.pi, _SPOKES + 1),
        indexing="ij",
    )
    positions = np.stack(
        [radius * np.cos(angle), radius * np.sin(angle), np.full_like(radius, FLOOR - 0.06)],
        axis=-1,
    ).reshape(-1, 3)
    positions = positions.astype(np.float32)
    colours = np.empty((len(positions), 4), np.uint8)
    colours[:, :3] = (20, 44, 92)
    colours[:, 3] = 150 * _fade(positions, GLOW_RADIUS)
    low = (np.arange(_RINGS - 1)[:, None] * (_SPOKES + 1) + np.arange(_SPOKES)).ravel()
    cells = np.stack([low, low + 1, low + _SPOKES + 2, low + _SPOKES + 1], axis=1)
    return Mesh(positions, colours, cells.astype(np.int64), curves=False)


def _grid() -> Mesh:
    along = np.linspace(-GRID_RADIUS, GRID_RADIUS, _DOTS)
    at = np.arange(-GRID_RADIUS, GRID_RADIUS + 0.01, _STEP)
    first = np.stack(np.meshgrid(at, along, indexing="ij"), axis=-1)
    second = first[..., ::-1]
    flat = np.concatenate([first, second]).reshape(-1, 2)
    positions = np.empty((len(flat), 3), np.float32)
    positions[:, :2] = flat
    positions[:, 2] = FLOOR - 0.03
    colours = np.empty((len(positions), 4), np.uint8)
    colours[:, :3] = (64, 104, 178)
    colours[:, 3] = 74 * _fade(positions, GRID_RADIUS)
    cells = np.arange(len(positions), dtype=np.int64).reshape(-1, _DOTS)
    return Mesh(positions, colours, cells, curves=True)
