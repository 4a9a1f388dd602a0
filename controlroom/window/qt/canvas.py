"""Widgets that display the scene: rendered directly by the GPU, or off screen by the CPU."""

from math import sqrt
from typing import Any, Protocol

from PySide6.QtCore import QRectF, QSize, Qt, Signal
from PySide6.QtGui import QImage, QPainter, QPaintEvent
from PySide6.QtWidgets import QWidget
from pyvistaqt import QtInteractor
from vtkmodules.vtkRenderingCore import vtkRenderer

from controlroom.window.qt.graphics import RenderSettings
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.model import Buffers
from controlroom.window.scene.offscreen import OffscreenRenderer
from controlroom.window.scene.vtk_actors import SceneActors, point_camera


class Canvas(Protocol):
    """A widget that shows the scene."""

    stage: SceneActors
    shown: Any
    """Qt signal that is emitted when a frame is on screen."""

    @property
    def renderer(self) -> vtkRenderer: ...

    def show_frame(self, eye: SceneCamera) -> None:
        """Render the 3D scene as seen from the given camera."""
        ...

    def give_back(self) -> None:
        """Release all rendering resources."""
        ...


class GpuCanvas(QtInteractor):
    """Canvas on which the GPU renders directly into the window.

    Always call ``update()``, because ``render()`` would draw each frame twice.
    """

    def __init__(self, parent: QWidget, buffers: Buffers, drawing: RenderSettings) -> None:
        super().__init__(parent, auto_update=False, multi_samples=drawing.samples)
        self.stage = SceneActors(self.renderer, buffers, plain=drawing.plain)
        self.shown = self.frameSwapped
        self._over = False

    def show_frame(self, eye: SceneCamera) -> None:
        """Render the 3D scene as seen from the given camera."""
        point_camera(self.renderer, eye)
        self.stage.refresh()
        self.update()  # type: ignore[no-untyped-call]

    def paintGL(self) -> None:
        """Draw the scene, unless the window is closing."""
        if not self._over:
            super().paintGL()  # type: ignore[no-untyped-call]

    def give_back(self) -> None:
        """Release all rendering resources."""
        self._over = True
        self.stage.close()
        self.close()


class SoftwareCanvas(QWidget):
    """Canvas on which the CPU renders to an image, which Qt paints like any other widget."""

    shown = Signal()

    def __init__(self, parent: QWidget, buffers: Buffers, drawing: RenderSettings) -> None:
        super().__init__(parent)
        self.setAttribute(Qt.WidgetAttribute.WA_OpaquePaintEvent)
        self._max_pixels = drawing.max_pixels
        self._studio = OffscreenRenderer(buffers, 1, 1, drawing.samples, plain=drawing.plain)
        self.renderer, self.stage = self._studio.renderer, self._studio.stage
        self._image = QImage()
        self._fresh = False

    @property
    def picture(self) -> QImage:
        """The most recently rendered image."""
        return self._image

    def show_frame(self, eye: SceneCamera) -> None:
        """Render the 3D scene as seen from the given camera."""
        size = drawn_size(self.size() * self.devicePixelRatioF(), self._max_pixels)
        self._studio.resize(size.width(), size.height())
        pixels = self._studio.pixels(eye)
        height, width, depth = pixels.shape
        drawn = QImage(pixels.data, width, height, depth * width, QImage.Format.Format_RGBX8888)
        # OpenGL stores rows bottom first. An image in the screen's native format is painted faster.
        self._image = drawn.flipped().convertToFormat(QImage.Format.Format_RGB32)
        self._fresh = True
        self.update()

    def paintEvent(self, _event: QPaintEvent) -> None:
        """Paint the most recently rendered image of the scene onto the widget."""
        painter = QPainter(self)
        painter.setRenderHint(
            QPainter.RenderHint.SmoothPixmapTransform, self._image.width() < self.width()
        )
        painter.drawImage(QRectF(self.rect()), self._image)
        painter.end()
        if self._fresh:
            self._fresh = False
            self.shown.emit()

    def give_back(self) -> None:
        """Release all rendering resources."""
        self._studio.close()


def drawn_size(wanted: QSize, max_pixels: int) -> QSize:
    """Scale an image size down to a maximum number of pixels, keeping its aspect ratio.

    A maximum of 0 means no limit.
    """
    pixels = max(1, wanted.width() * wanted.height())
    share = min(1.0, sqrt(max_pixels / pixels)) if max_pixels else 1.0
    return QSize(max(1, int(share * wanted.width())), max(1, int(share * wanted.height())))
