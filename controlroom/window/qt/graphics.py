"""Detection of the OpenGL renderer, and the choice of render settings for it."""

from typing import NamedTuple

from PySide6.QtGui import QOffscreenSurface, QOpenGLContext

SOFTWARE_RENDERERS = ("llvmpipe", "softpipe", "swrast", "software rasterizer")
"""Names of the software renderers (Mesa's CPU drivers)."""
SMOOTH_SAMPLES = 4
MAX_SOFTWARE_PIXELS = 1280 * 720
"""Maximum number of pixels that the CPU renders at low quality.

In a larger window the scene is upscaled, while labels and panels stay sharp.
"""
_GL_RENDERER = 0x1F01


class RenderSettings(NamedTuple):
    """The settings with which the scene is rendered."""

    painted: bool
    """Whether to render off screen and paint the result like any other widget.

    With a software renderer, compositing the scene and the panels in OpenGL costs more than
    rendering the scene.
    """
    samples: int
    """Antialiasing samples per pixel. 0 disables antialiasing."""
    plain: bool
    """Whether to omit expensive, purely decorative effects."""
    max_pixels: int
    """Maximum number of pixels in the rendered scene, or 0 for the window's full resolution."""


def choose_render_settings(quality: str, renderer: str) -> RenderSettings:
    """Return the render settings for a quality level.

    Args:
        quality: ``low``, ``high`` or ``auto``. ``auto`` means high unless rendering is in software.
        renderer: The OpenGL renderer's name. An empty name means that there is no GPU.
    """
    software = not renderer or any(name in renderer.lower() for name in SOFTWARE_RENDERERS)
    if quality == "high" or (quality == "auto" and not software):
        return RenderSettings(software, SMOOTH_SAMPLES, plain=False, max_pixels=0)
    return RenderSettings(
        software, 0, plain=True, max_pixels=MAX_SOFTWARE_PIXELS if software else 0
    )


def renderer_name() -> str:
    """Return the OpenGL renderer's name, or "" without OpenGL. Requires a ``QApplication``."""
    surface, context = QOffscreenSurface(), QOpenGLContext()
    surface.create()
    if not context.create() or not context.makeCurrent(surface):
        return ""
    name: object = context.functions().glGetString(_GL_RENDERER)
    context.doneCurrent()
    return str(name or "")
