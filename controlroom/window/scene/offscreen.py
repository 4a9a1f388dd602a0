"""Off-screen rendering of a scene for images and videos, on any machine.

VTK renders through EGL, in software if there is no GPU. No display server is needed.
"""

import os
import sys
from typing import Any

import numpy as np
from numpy.typing import NDArray

# Set before VTK is imported. Otherwise VTK tries an X server first and warns that there is none.
if sys.platform == "linux":
    os.environ.setdefault("VTK_DEFAULT_OPENGL_WINDOW", "vtkEGLRenderWindow")

from vtkmodules.util.numpy_support import vtk_to_numpy
from vtkmodules.vtkCommonCore import vtkUnsignedCharArray
from vtkmodules.vtkRenderingCore import vtkRenderer, vtkRenderWindow

from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.model import Buffers
from controlroom.window.scene.vtk_actors import SceneActors, point_camera

ANTIALIAS_SAMPLES = 8
"""Antialiasing samples per pixel. High, because an image is rendered once and viewed for long."""

ImageArray = NDArray[np.uint8]
"""An RGB image of shape ``(height, width, 3)``, starting at the top left."""


class OffscreenRenderer:
    """Renderer that draws one scene to images.

    Args:
        buffers: The geometry buffers of the scene.
        width: Image width in pixels.
        height: Image height in pixels.
        samples: Antialiasing samples per pixel. Use 0 for none, as in tests that compare pixels.
        plain: Whether to omit decorative effects that are expensive in software rendering.
    """

    def __init__(
        self, buffers: Buffers, width: int, height: int, samples: int = ANTIALIAS_SAMPLES, *,
        plain: bool = False,
    ) -> None:  # fmt: skip
        self._window = vtkRenderWindow()
        self._window.SetOffScreenRendering(1)
        self._window.SetSize(width, height)
        self._window.SetMultiSamples(samples)
        self.renderer = vtkRenderer()
        self._window.AddRenderer(self.renderer)
        # Dithering hides banding in the gradient, but triples the size of images and videos.
        self.renderer.DitherGradientOff()
        self.stage = SceneActors(self.renderer, buffers, plain=plain)
        self._read = vtkUnsignedCharArray()

    def resize(self, width: int, height: int) -> None:
        """Set the size of subsequent images."""
        if self._window.GetSize() != (width, height):
            self._window.SetSize(width, height)

    def draw(self, eye: SceneCamera) -> None:
        """Render the scene without reading the pixels back."""
        self._render(eye)
        self._window.WaitForCompletion()

    def _render(self, eye: SceneCamera) -> None:
        point_camera(self.renderer, eye)
        self.stage.refresh()
        self._window.Render()

    def pixels(self, eye: SceneCamera) -> ImageArray:
        """Render the scene from the given camera and return the raw pixels.

        Returns:
            An RGBX array of shape ``(height, width, 4)``, starting at the bottom left. The next
            render overwrites it.
        """
        self._render(eye)
        window: Any = self._window  # The stubs lack the overload that reads into a VTK array.
        width, height = window.GetSize()
        window.GetRGBACharPixelData(0, 0, width - 1, height - 1, 0, self._read)
        read: ImageArray = vtk_to_numpy(self._read)
        return read.reshape(height, width, 4)

    def picture(self, eye: SceneCamera) -> ImageArray:
        """Render the scene from the given camera and return a new RGB image."""
        return np.ascontiguousarray(self.pixels(eye)[::-1, :, :3])

    @property
    def renderer_name(self) -> str:
        """The name of the OpenGL renderer."""
        words = self._window.ReportCapabilities() or ""
        for line in words.splitlines():
            name, _, value = line.partition(":")
            if name.strip() == "OpenGL renderer string":
                return value.strip()
        return "unknown"

    def close(self) -> None:
        """Release all rendering resources."""
        self.stage.close()
        self._window.Finalize()
