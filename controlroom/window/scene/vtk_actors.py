"""The VTK actors, about a dozen, that display the scene on a ``vtkRenderer``.

Nothing is allocated after startup, and nothing is copied in Python, because VTK references the
buffers' arrays directly. Each buffer has views of several sizes (tiers), so that a quiet scene does
not pay for the capacity that a busy one needs.
"""

import math
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import numpy as np
import vtkmodules.vtkRenderingOpenGL2  # noqa: F401 -- registers the OpenGL classes
from numpy.typing import NDArray
from vtkmodules.util.numpy_support import numpy_to_vtk, numpy_to_vtkIdTypeArray
from vtkmodules.vtkCommonCore import vtkPoints
from vtkmodules.vtkCommonDataModel import vtkCellArray, vtkPolyData
from vtkmodules.vtkRenderingCore import (
    vtkActor,
    vtkGlyph3DMapper,
    vtkLight,
    vtkMapper,
    vtkPointGaussianMapper,
    vtkPolyDataMapper,
    vtkRenderer,
)

from controlroom.window.scene import ground_plane, shapes
from controlroom.window.scene.buffers import Bytes, CurveBuffer, Floats, PointBuffer, RibbonBuffer
from controlroom.window.scene.camera import ANGLE_DEG, SceneCamera
from controlroom.window.scene.model import Buffers
from controlroom.window.scene.palette import FLOOR, SKY, Colour

SMALLEST_TIER = 32
_SPLAT = """//VTK::Color::Impl
float left = 1.0 - dot(offsetVCVSOutput.xy, offsetVCVSOutput.xy) / 6.0;
if (left <= 0.0) { discard; }
opacity = opacity * left * left * left;
"""
"""Shader that fades a splat by (1 - d²/6)³.

This approximates a Gaussian without its invisible outer rim, so a software renderer fills a third
fewer pixels.
"""
_TIER_FACTOR = 2
"""Ratio between the capacities of consecutive tiers."""


class Tiers:
    """VTK views of one geometry buffer, each covering a different number of its rows.

    VTK renders the smallest view that includes all rows in use, which keeps a quiet scene cheap.
    """

    def __init__(
        self, mapper: vtkMapper, sizes: Sequence[int], make: Callable[[int], vtkPolyData]
    ) -> None:
        """Create a VTK view of the geometry buffer for each row count in ``sizes``."""
        self._mapper = mapper
        self._sizes = sizes
        self._sets = [make(size) for size in sizes]
        self._shown = -1
        self._version = -1

    def refresh(self, count: int, version: int) -> None:
        """Make VTK render the smallest view of the buffer that includes its first ``count`` rows.

        Does nothing if the buffer's change counter ``version`` is the same as in the previous call.
        """
        if version == self._version:
            return
        self._version = version
        chosen = next((i for i, size in enumerate(self._sizes) if count <= size), -1)
        data = self._sets[chosen]
        if chosen != self._shown:
            self._mapper.SetInputDataObject(data)
            self._shown = chosen
        data.GetPoints().Modified()
        arrays = data.GetPointData()
        for number in range(arrays.GetNumberOfArrays()):
            arrays.GetArray(number).Modified()
        data.Modified()


class SceneActors:
    """The VTK actors that display the scene's geometry on a renderer.

    Args:
        renderer: A window's renderer or an off-screen renderer.
        buffers: The geometry buffers of the scene.
        plain: Whether to omit decorative effects that are expensive in software rendering.
    """

    def __init__(self, renderer: vtkRenderer, buffers: Buffers, *, plain: bool = False) -> None:
        self._renderer = renderer
        self._buffers = buffers
        self._actors: list[vtkActor] = []
        self._tiers: list[tuple[Tiers, PointBuffer | CurveBuffer | RibbonBuffer]] = []
        self._backdrop(gradient=not plain)
        for mesh in ground_plane.meshes():
            self._add(_flat(mesh), translucent=True)
        self._glyphs(buffers.services, shapes.services(), directed=False)
        self._glyphs(buffers.agents, shapes.agents(plain=plain), directed=False)
        self._glyphs(buffers.heads, shapes.heads(plain=plain), directed=True)
        for lines in (buffers.links, buffers.lines):
            self._strips(lines, partial(_polylines, lines))
        for ribbons in (buffers.floor, buffers.gauges, buffers.ribbons):
            self._strips(ribbons, partial(_quads, ribbons))
        self._splats(buffers.splats)

    @property
    def actors(self) -> int:
        """The number of actors."""
        return len(self._actors)

    def refresh(self) -> None:
        """Notify VTK that the buffers hold a new frame."""
        for tiers, buffer in self._tiers:
            tiers.refresh(buffer.count, buffer.version)

    def close(self) -> None:
        """Remove all actors and lights from the renderer."""
        for actor in self._actors:
            self._renderer.RemoveActor(actor)
        self._renderer.RemoveAllLights()
        self._actors.clear()
        self._tiers.clear()

    # --- background and lights --------------------------------------------------------------------

    def _backdrop(self, *, gradient: bool) -> None:
        renderer = self._renderer
        renderer.SetBackground(*_unit_rgb(FLOOR))
        renderer.SetBackground2(*_unit_rgb(SKY))
        renderer.SetGradientBackground(gradient)
        # Translucent objects here are either in their own plane or blended additively, so they need
        # no order-independent transparency (VTK's default). It would cost a software renderer two
        # more full-screen passes, a quarter of the total time.
        renderer.UseOITOff()
        renderer.RemoveAllLights()
        for position, colour, strength in (
            ((6.0, -16.0, 18.0), (226, 236, 255), 1.0),
            ((-14.0, 8.0, 7.0), (255, 196, 148), 0.55),
            ((10.0, 14.0, 3.0), (120, 170, 255), 0.5),
        ):
            light = vtkLight()
            light.SetLightTypeToSceneLight()
            light.SetPosition(*position)
            light.SetFocalPoint(0.0, 0.0, 0.0)
            light.SetColor(*_unit_rgb(colour))
            light.SetIntensity(strength)
            renderer.AddLight(light)

    # --- actors ---------------------------------------------------------------------------------

    def _add(self, mapper: vtkMapper, *, translucent: bool) -> vtkActor:
        actor = vtkActor()
        actor.SetMapper(mapper)
        actor.PickableOff()
        if translucent:
            actor.ForceTranslucentOn()
            actor.GetProperty().LightingOff()
        else:
            actor.ForceOpaqueOn()
        self._renderer.AddActor(actor)
        self._actors.append(actor)
        return actor

    def _glyphs(
        self, points: PointBuffer, bodies: Sequence[vtkPolyData], *, directed: bool
    ) -> None:
        mapper = vtkGlyph3DMapper()
        for number, body in enumerate(bodies):
            mapper.SetSourceData(number, body)
        mapper.SetSourceIndexing(True)
        mapper.SetSourceIndexArray("shape")
        mapper.SetScaling(True)
        mapper.SetScaleModeToScaleByMagnitude()
        mapper.SetScaleArray("size")
        mapper.SetOrient(directed)
        if directed:
            mapper.SetOrientationArray("direction")
            mapper.SetOrientationModeToDirection()
        _coloured(mapper)
        surface = self._add(mapper, translucent=False).GetProperty()
        surface.SetInterpolationToPhong()
        surface.SetAmbient(0.2)
        surface.SetDiffuse(0.86)
        surface.SetSpecular(0.4)
        surface.SetSpecularPower(34)
        self._follow(mapper, points, points.capacity, partial(_points, points))

    def _splats(self, points: PointBuffer) -> None:
        mapper = vtkPointGaussianMapper()
        mapper.SetScaleArray("size")
        mapper.SetScaleFactor(1.0)
        mapper.SetEmissive(True)
        mapper.SetBoundScale(math.sqrt(6.0))
        mapper.SetSplatShaderCode(_SPLAT)
        _coloured(mapper)
        # Emissive splats blend additively in any order, so they are drawn at the end of the opaque
        # pass.
        self._add(mapper, translucent=False)
        self._follow(mapper, points, points.capacity, partial(_points, points))

    def _strips(
        self, buffer: CurveBuffer | RibbonBuffer, make: Callable[[int], vtkPolyData]
    ) -> None:
        mapper = vtkPolyDataMapper()
        _coloured(mapper)
        actor = self._add(mapper, translucent=True)
        actor.GetProperty().SetLineWidth(1.6)
        self._follow(mapper, buffer, buffer.capacity, make)

    def _follow(
        self,
        mapper: vtkMapper,
        buffer: PointBuffer | CurveBuffer | RibbonBuffer,
        capacity: int,
        make: Callable[[int], vtkPolyData],
    ) -> None:
        sizes = [SMALLEST_TIER]
        while sizes[-1] < capacity:
            sizes.append(min(capacity, sizes[-1] * _TIER_FACTOR))
        tiers = Tiers(mapper, sizes, make)
        tiers.refresh(0, 0)
        self._tiers.append((tiers, buffer))


# --- data sets over the buffers' memory -----------------------------------------------------------


def _coloured(mapper: Any) -> None:  # noqa: ANN401 -- VTK's mappers have no common type for this
    """Configure ``mapper`` to use the data set's scalars directly as colours."""
    mapper.SetColorModeToDirectScalars()
    mapper.SetScalarModeToUsePointData()
    mapper.ScalarVisibilityOn()


def _named(array: NDArray[Any], name: str) -> Any:  # noqa: ANN401 -- VTK's arrays differ by type
    wrapped = numpy_to_vtk(array, deep=0)
    wrapped.SetName(name)
    return wrapped


def _polydata_view(positions: Floats, colours: Bytes) -> vtkPolyData:
    data = vtkPolyData()
    points = vtkPoints()
    points.SetData(numpy_to_vtk(positions, deep=0))
    data.SetPoints(points)
    data.GetPointData().SetScalars(_named(colours, "rgba"))
    return data


def _points(buffer: PointBuffer, count: int) -> vtkPolyData:
    data = _polydata_view(buffer.positions[:count], buffer.colours[:count])
    arrays = data.GetPointData()
    arrays.AddArray(_named(buffer.sizes[:count], "size"))
    arrays.AddArray(_named(buffer.shapes[:count], "shape"))
    arrays.AddArray(_named(buffer.directions[:count], "direction"))
    return data


def _cells(corners: NDArray[np.int64]) -> vtkCellArray:
    count, size = corners.shape
    cells = vtkCellArray()
    offsets = np.arange(count + 1, dtype=np.int64) * size
    cells.SetData(
        numpy_to_vtkIdTypeArray(offsets, deep=1),
        numpy_to_vtkIdTypeArray(np.ascontiguousarray(corners).ravel(), deep=1),
    )
    return cells


def _polylines(buffer: CurveBuffer, count: int) -> vtkPolyData:
    rows = count * CurveBuffer.POINTS
    data = _polydata_view(buffer.positions[:rows], buffer.colours[:rows])
    data.SetLines(_cells(buffer.cells()[:count]))
    return data


def _quads(buffer: RibbonBuffer, count: int) -> vtkPolyData:
    rows = count * (RibbonBuffer.PARTS + 1) * 2
    data = _polydata_view(buffer.positions[:rows], buffer.colours[:rows])
    data.SetPolys(_cells(buffer.quads()[: count * RibbonBuffer.PARTS]))
    return data


def _flat(mesh: ground_plane.Mesh) -> vtkMapper:
    """Return a mapper for a static mesh."""
    data = vtkPolyData()
    points = vtkPoints()
    points.SetData(numpy_to_vtk(mesh.positions, deep=1))
    data.SetPoints(points)
    colours = numpy_to_vtk(mesh.colours, deep=1)
    colours.SetName("rgba")
    data.GetPointData().SetScalars(colours)
    (data.SetLines if mesh.curves else data.SetPolys)(_cells(mesh.cells))
    mapper = vtkPolyDataMapper()
    _coloured(mapper)
    mapper.SetInputData(data)
    return mapper


def _unit_rgb(colour: Colour) -> tuple[float, float, float]:
    return colour[0] / 255, colour[1] / 255, colour[2] / 255


# --- the camera -----------------------------------------------------------------------------------


def point_camera(renderer: vtkRenderer, eye: SceneCamera) -> None:
    """Move the VTK renderer's camera to the position and target of the given scene camera."""
    camera = renderer.GetActiveCamera()
    camera.SetPosition(*eye.position)
    camera.SetFocalPoint(*eye.goal)
    camera.SetViewUp(0.0, 0.0, 1.0)
    camera.SetViewAngle(ANGLE_DEG)
    camera.SetClippingRange(0.1, 200.0)
