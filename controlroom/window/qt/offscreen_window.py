"""Off-screen rendering of the window's scene, labels and panels to images.

Used for videos and for the documentation's screenshots. No display is needed: VTK renders off
screen, and Qt uses its ``offscreen`` platform.
"""

import os
from datetime import UTC

import numpy as np
from PySide6.QtCore import QPoint, QRect
from PySide6.QtGui import QImage, QPainter, QRegion
from PySide6.QtWidgets import QApplication, QWidget

from controlroom.window.qt.drawer import Drawer
from controlroom.window.qt.fonts import load_fonts
from controlroom.window.qt.painting import LabelPainter
from controlroom.window.qt.panels import Panels
from controlroom.window.qt.style import SHEET
from controlroom.window.qt.transport_bar import TransportBar
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.label_layout import place_labels
from controlroom.window.scene.labels import labels
from controlroom.window.scene.model import SceneFrame
from controlroom.window.scene.offscreen import ANTIALIAS_SAMPLES, ImageArray, OffscreenRenderer
from controlroom.window.session import Session

CAMERA_SETTLE_S = 5.0
"""Time after which any camera flight has certainly finished."""


def application() -> QApplication:
    """Return the running ``QApplication``, or create an off-screen one with the window's fonts."""
    running = QApplication.instance()
    if running is None:
        os.environ["QT_QPA_PLATFORM"] = "offscreen"
        running = QApplication(["main.py"])
        load_fonts()
    assert isinstance(running, QApplication)
    return running


class OffscreenWindow:
    """Renderer that produces images of what the 3D window would show, without opening a window.

    Args:
        session: The data, playback position and camera to render, usually of a recording.
        width: Image width in pixels.
        height: Image height in pixels.
        presenting: Whether to show captions instead of panels.
        samples: Antialiasing samples per pixel.
    """

    def __init__(
        self,
        session: Session,
        width: int = 1280,
        height: int = 800,
        *,
        presenting: bool = False,
        samples: int = ANTIALIAS_SAMPLES,
    ) -> None:
        self._app = application()
        self._session = session
        self._image = QImage(width, height, QImage.Format.Format_RGB888)
        self._container = QWidget()
        self._container.setStyleSheet(SHEET)
        self._container.resize(width, height)
        drawer = Drawer(self._container, {}, replayed=not session.live)
        self.panels = Panels(self._container, session, drawer, TransportBar(self._container, UTC))
        self.panels.presenting = presenting
        self._free = self.panels.lay_out()
        self._labels = LabelPainter()
        self._framed = False
        self.studio = OffscreenRenderer(
            session.scene.buffers, self._free.width(), self._free.height(), samples
        )

    @property
    def renderer_name(self) -> str:
        """The name of the OpenGL renderer."""
        return self.studio.renderer_name

    def picture(self, now_s: float) -> ImageArray:
        """Render the window at time ``now_s`` to an array of shape ``(height, width, 3)``."""
        frame, eye = self.frame(now_s)
        scene = self.studio.picture(eye)
        height, width, _ = scene.shape
        self._image.fill(0)
        painter = QPainter(self._image)
        drawn = QImage(scene.tobytes(), width, height, 3 * width, QImage.Format.Format_RGB888)
        painter.drawImage(0, 0, drawn)
        self.panels.refresh(frame, now_s)
        self.write_labels(painter, frame, eye)
        self.write_panels(painter)
        painter.end()
        return pixels_of(self._image)

    def frame(self, now_s: float) -> tuple[SceneFrame, SceneCamera]:
        """Compute the frame and the camera for time ``now_s``."""
        width, height = self._free.width(), self._free.height()
        if not self._framed:
            # The camera needs one frame to learn the size of the ring of agents, and then flies to
            # fit it.
            first, _ = self._session.frame(now_s - CAMERA_SETTLE_S, width, height)
            if not self.panels.presenting:
                self.panels.refresh(first, now_s - CAMERA_SETTLE_S)
            self._session.frame(now_s - CAMERA_SETTLE_S, width, height)
            self._framed = True
        return self._session.frame(now_s, width, height)

    def write_labels(self, painter: QPainter, frame: SceneFrame, eye: SceneCamera) -> int:
        """Paint the scene's text labels where no panel covers them, and return how many were painted."""
        covered = [_box(it) for it in self.panels.covered()]
        found = place_labels(labels(frame, eye), eye, self._labels.measure, covered)
        self._labels.paint(painter, found)
        return len(found)

    def write_panels(self, painter: QPainter) -> None:
        """Paint the panels with the content of their last refresh."""
        self._container.render(painter, QPoint(), QRegion(), QWidget.RenderFlag.DrawChildren)

    def close(self) -> None:
        """Release all rendering resources."""
        self.studio.close()
        self._container.close()
        self._container.deleteLater()


def _box(it: QRect) -> tuple[float, float, float, float]:
    return float(it.left()), float(it.top()), float(it.right()), float(it.bottom())


def pixels_of(image: QImage) -> ImageArray:
    """Convert a ``QImage`` to an RGB array of shape ``(height, width, 3)``."""
    image = image.convertToFormat(QImage.Format.Format_RGB888)
    rows = np.frombuffer(image.constBits(), np.uint8).reshape(image.height(), image.bytesPerLine())
    return rows[:, : 3 * image.width()].reshape(image.height(), image.width(), 3).copy()
