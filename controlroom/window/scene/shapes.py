"""The 3D meshes of the scene's glyphs. Each role and each message kind has its own shape.

All meshes have a radius of about one unit and include normals. Directional shapes point along the X axis.
"""

import math

from vtkmodules.vtkCommonComputationalGeometry import vtkParametricTorus
from vtkmodules.vtkCommonCore import vtkPoints
from vtkmodules.vtkCommonDataModel import vtkCellArray, vtkPolyData
from vtkmodules.vtkCommonTransforms import vtkTransform
from vtkmodules.vtkFiltersCore import vtkAppendPolyData, vtkPolyDataNormals, vtkTriangleFilter
from vtkmodules.vtkFiltersGeneral import vtkTransformFilter
from vtkmodules.vtkFiltersSources import (
    vtkConeSource,
    vtkCubeSource,
    vtkParametricFunctionSource,
    vtkPlatonicSolidSource,
    vtkSphereSource,
)

SHARP_DEG = 30.0
"""Feature angle in degrees. Edges sharper than this are not smoothed."""


def _with_normals(data: vtkPolyData, *, sharp: bool = True) -> vtkPolyData:
    triangles = vtkTriangleFilter()
    triangles.SetInputData(data)
    normals = vtkPolyDataNormals()
    normals.SetInputConnection(triangles.GetOutputPort())
    normals.SetFeatureAngle(SHARP_DEG)
    normals.SetSplitting(sharp)
    normals.ConsistencyOn()
    normals.AutoOrientNormalsOn()
    normals.Update()
    out = vtkPolyData()
    out.ShallowCopy(normals.GetOutput())
    out.GetPointData().SetTCoords(None)
    return out


def _transformed(
    data: vtkPolyData,
    *,
    scale: tuple[float, float, float] = (1.0, 1.0, 1.0),
    rotation: tuple[float, float, float, float] = (0.0, 1.0, 0.0, 0.0),
    by: tuple[float, float, float] = (0.0, 0.0, 0.0),
) -> vtkPolyData:
    """Return a copy of the mesh that is scaled, then rotated (degrees and axis), then translated."""
    transform = vtkTransform()
    transform.Translate(*by)
    transform.RotateWXYZ(*rotation)
    transform.Scale(*scale)
    moved = vtkTransformFilter()
    moved.SetInputData(data)
    moved.SetTransform(transform)
    moved.Update()
    out = vtkPolyData()
    out.ShallowCopy(moved.GetOutput())
    return out


def _joined(parts: vtkAppendPolyData) -> vtkPolyData:
    parts.Update()
    out = vtkPolyData()
    out.ShallowCopy(parts.GetOutput())
    return out


def sphere(detail: int) -> vtkPolyData:
    """Return a sphere mesh with the given number of segments around its axis."""
    source = vtkSphereSource()
    source.SetRadius(1.0)
    source.SetThetaResolution(detail)
    source.SetPhiResolution(detail)
    source.Update()
    return _with_normals(source.GetOutput(), sharp=False)


def octahedron(stretch: float = 1.0) -> vtkPolyData:
    """Return an octahedron. Stretching it along the X axis gives a dart."""
    source = vtkPlatonicSolidSource()
    source.SetSolidTypeToOctahedron()
    source.Update()
    plain = vtkPolyData()
    plain.SetPoints(source.GetOutput().GetPoints())
    plain.SetPolys(source.GetOutput().GetPolys())
    return _with_normals(_transformed(plain, scale=(1.2 * stretch, 1.2, 1.2)))


def spike(height: float = 1.7, radius: float = 1.0, sides: int = 4) -> vtkPolyData:
    """Return a pyramid that points along the X axis."""
    source = vtkConeSource()
    source.SetHeight(height)
    source.SetRadius(radius)
    source.SetResolution(sides)
    source.SetDirection(1.0, 0.0, 0.0)
    source.Update()
    return _with_normals(source.GetOutput())


def pyramid() -> vtkPolyData:
    """Return an upright pyramid."""
    return _with_normals(
        _transformed(spike(1.75, 1.18), rotation=(-90.0, 0.0, 1.0, 0.0), by=(0, 0, 0.15))
    )


def cube(size: float = 1.45) -> vtkPolyData:
    """Return a cube that is rotated slightly, so that two of its sides are visible."""
    source = vtkCubeSource()
    source.SetXLength(size)
    source.SetYLength(size)
    source.SetZLength(size)
    source.Update()
    return _with_normals(_transformed(source.GetOutput(), rotation=(28.0, 0.0, 0.0, 1.0)))


def torus(hole: float, thick: float, detail: int, *, upright: bool) -> vtkPolyData:
    """Return a torus that lies flat or, if ``upright``, has its hole along the X axis."""
    shape = vtkParametricTorus()
    shape.SetRingRadius(hole)
    shape.SetCrossSectionRadius(thick)
    source = vtkParametricFunctionSource()
    source.SetParametricFunction(shape)
    source.SetUResolution(detail)
    source.SetVResolution(max(6, detail // 2))
    source.SetWResolution(1)
    source.GenerateTextureCoordinatesOff()
    source.Update()
    rotation = (90.0, 0.0, 1.0, 0.0) if upright else (0.0, 1.0, 0.0, 0.0)
    return _with_normals(_transformed(source.GetOutput(), rotation=rotation), sharp=False)


def ringed_ball() -> vtkPolyData:
    """Return a sphere inside a ring, the shape of the communication agent."""
    both = vtkAppendPolyData()
    both.AddInputData(_transformed(sphere(18), scale=(0.62, 0.62, 0.62)))
    both.AddInputData(torus(1.0, 0.17, 28, upright=False))
    return _joined(both)


def pair(detail: int) -> vtkPolyData:
    """Return two small spheres, one behind the other."""
    both = vtkAppendPolyData()
    for x in (-0.75, 0.75):
        both.AddInputData(_transformed(sphere(detail), scale=(0.72, 0.72, 0.72), by=(x, 0.0, 0.0)))
    return _joined(both)


def prism(sides: int, height: float, bevel: float = 0.14) -> vtkPolyData:
    """Return a flat prism with its base at z = 0 and a bevelled top edge."""
    points, faces = vtkPoints(), vtkCellArray()
    for z, radius in ((0.0, 1.0), (height - bevel, 1.0), (height, 1.0 - bevel)):
        for k in range(sides):
            angle = 2 * math.pi * (k + 0.5) / sides
            points.InsertNextPoint(radius * math.cos(angle), radius * math.sin(angle), z)
    for low in (0, sides):
        for k in range(sides):
            after = (k + 1) % sides
            faces.InsertNextCell(4, (low + k, low + after, low + after + sides, low + k + sides))
    faces.InsertNextCell(sides, tuple(range(2 * sides, 3 * sides)))
    data = vtkPolyData()
    data.SetPoints(points)
    data.SetPolys(faces)
    return _with_normals(data)


def cross() -> vtkPolyData:
    """Return three perpendicular bars, which look like an X from any direction."""
    both = vtkAppendPolyData()
    for lengths in ((2.0, 0.42, 0.42), (0.42, 2.0, 0.42), (0.42, 0.42, 2.0)):
        bar = vtkCubeSource()
        bar.SetXLength(lengths[0])
        bar.SetYLength(lengths[1])
        bar.SetZLength(lengths[2])
        bar.Update()
        tilted = _transformed(bar.GetOutput(), rotation=(45.0, 1.0, 0.0, 0.0))
        both.AddInputData(_with_normals(_transformed(tilted, rotation=(45.0, 0.0, 1.0, 0.0))))
    return _joined(both)


def agents(*, plain: bool) -> list[vtkPolyData]:
    """Return one 3D mesh per agent role, in the order of ``palette.ROLES``.

    If ``plain`` is true, the meshes use fewer polygons.
    """
    return [sphere(20 if plain else 32), octahedron(), pyramid(), cube(), ringed_ball()]


def services() -> list[vtkPolyData]:
    """Return the meshes of a service, an external caller, a site and an external dependency."""
    return [prism(6, 0.42), prism(28, 0.24), prism(4, 0.24), prism(3, 0.42)]


def actuator() -> vtkPolyData:
    """Return the actuator's mesh: two pyramids joined at their bases."""
    both = vtkAppendPolyData()
    for angle_deg in (-90.0, 90.0):
        half = _transformed(spike(1.5, 0.8, 6), by=(0.75, 0.0, 0.0))
        both.AddInputData(_transformed(half, rotation=(angle_deg, 0.0, 1.0, 0.0)))
    return _with_normals(_joined(both))


def heads(*, plain: bool) -> list[vtkPolyData]:
    """Return the 3D meshes for the scene's small objects.

    There is one mesh per kind of consensus message, followed by the cross, plate, spike and
    actuator meshes. With ``plain``, the most frequently drawn meshes use fewer polygons.
    """
    return [
        sphere(9 if plain else 14),
        pair(6 if plain else 8),
        octahedron(1.45),
        cube(1.3),
        torus(0.95, 0.3, 16, upright=True),
        sphere(6),
        cross(),
        _transformed(prism(6, 0.36), by=(0.0, 0.0, -0.18)),
        spike(1.6, 0.42, 5),
        actuator(),
    ]
