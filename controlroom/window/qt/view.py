"""The 3D view: a canvas that is redrawn every frame, and its mouse handling."""

from collections.abc import Callable
from typing import Any

from PySide6.QtCore import QPointF, Qt, Signal
from PySide6.QtGui import QMouseEvent, QResizeEvent, QWheelEvent
from PySide6.QtWidgets import QWidget

from controlroom.window.qt.canvas import Canvas, GpuCanvas, SoftwareCanvas
from controlroom.window.qt.graphics import RenderSettings
from controlroom.window.qt.pacer import FramePacer
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.model import Buffers

CLICK_PX = 4
"""Maximum pointer movement between press and release that still counts as a click."""

MakeFrame = Callable[[int, int], SceneCamera]
"""Callback that writes the next frame into the buffers for a view size, and returns the camera."""


class SceneView(QWidget):
    """Widget that renders the 3D scene's geometry on every frame and reports mouse input.

    Args:
        parent: The widget that the view fills.
        buffers: The arrays that hold the geometry of the current frame.
        make_frame: Fills the buffers and returns the camera. Called once per frame, in the GUI thread.
        drawing: The render settings.
    """

    clicked = Signal(QPointF)
    visited = Signal(QPointF)
    hovered = Signal(QPointF)
    turned = Signal(float, float)
    panned = Signal(float, float)
    zoomed = Signal(float)
    drawn = Signal()

    def __init__(
        self, parent: QWidget, buffers: Buffers, make_frame: MakeFrame, drawing: RenderSettings
    ) -> None:
        super().__init__(parent)
        self._make_frame = make_frame
        made = (SoftwareCanvas if drawing.painted else GpuCanvas)(self, buffers, drawing)
        made.setAttribute(Qt.WidgetAttribute.WA_TransparentForMouseEvents)
        made.setFocusPolicy(Qt.FocusPolicy.NoFocus)
        self._widget: QWidget = made
        self.canvas: Canvas = made
        self.pacer = FramePacer(self, self.canvas.shown, self._draw, self._prepare)
        self._eye: SceneCamera | None = None
        self._pressed: QPointF | None = None
        self._dragged: QPointF | None = None
        self.setMouseTracking(True)
        self.setFocusPolicy(Qt.FocusPolicy.NoFocus)

    # --- render loop ------------------------------------------------------------------------------

    @property
    def frames(self) -> int:
        """Number of frames shown so far."""
        return self.pacer.frames

    @property
    def renderer(self) -> Any:  # noqa: ANN401 -- VTK's stubs know its events by number only
        """The VTK renderer of the scene."""
        return self.canvas.renderer

    def start(self) -> None:
        """Start drawing frames."""
        self.pacer.start()

    def stop(self) -> None:
        """Stop drawing frames."""
        self.pacer.stop()

    def give_back(self) -> None:
        """Stop drawing permanently and release all rendering resources."""
        self.stop()
        self.canvas.give_back()

    def _prepare(self) -> None:
        self._eye = self._make_frame(max(1, self.width()), max(1, self.height()))

    def _draw(self) -> None:
        assert self._eye is not None
        self.canvas.show_frame(self._eye)
        self.drawn.emit()

    def resizeEvent(self, event: QResizeEvent) -> None:
        """Resize the canvas to fill the view."""
        super().resizeEvent(event)
        self._widget.setGeometry(self.rect())

    # --- mouse input ------------------------------------------------------------------------------

    def mousePressEvent(self, ev: QMouseEvent) -> None:
        """Record the start of a drag or a click."""
        self._pressed = self._dragged = ev.position()
        ev.accept()

    def mouseMoveEvent(self, ev: QMouseEvent) -> None:
        """Orbit on a left-button drag, and pan on a drag with Shift or another button."""
        at = ev.position()
        if self._dragged is None:
            self.hovered.emit(at)
            return
        moved = at - self._dragged
        self._dragged = at
        if not ev.buttons() & Qt.MouseButton.LeftButton or (
            ev.modifiers() & Qt.KeyboardModifier.ShiftModifier
        ):
            self.panned.emit(moved.x(), moved.y())
        else:
            self.turned.emit(moved.x(), moved.y())

    def mouseReleaseEvent(self, ev: QMouseEvent) -> None:
        """Emit ``clicked`` if the pointer has barely moved since the press."""
        pressed, self._pressed, self._dragged = self._pressed, None, None
        if pressed is None or ev.button() != Qt.MouseButton.LeftButton:
            return
        if (ev.position() - pressed).manhattanLength() <= CLICK_PX:
            self.clicked.emit(ev.position())

    def mouseDoubleClickEvent(self, ev: QMouseEvent) -> None:
        """Emit ``visited``, which moves the camera to the object under the pointer."""
        self.visited.emit(ev.position())

    def wheelEvent(self, ev: QWheelEvent) -> None:
        """Zoom in or out."""
        self.zoomed.emit(ev.angleDelta().y() / 120)
        ev.accept()
