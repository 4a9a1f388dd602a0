"""The render settings depend on the requested quality and on the renderer."""

import pytest

from controlroom.window.qt.graphics import MAX_SOFTWARE_PIXELS, choose_render_settings

MESA = "llvmpipe (LLVM 15.0.6, 256 bits)"
CARD = "NVIDIA GeForce RTX 4060/PCIe/SSE2"


@pytest.mark.parametrize("software", [MESA, "softpipe", ""])
def test_software_rendering_is_painted_and_low_quality_by_default(
    software: str,
) -> None:
    assert (
        choose_render_settings("auto", software)
        == choose_render_settings("low", software)
        == (True, 0, True, MAX_SOFTWARE_PIXELS)
    )
    high = choose_render_settings("high", software)
    assert high.painted
    assert high.samples > 0
    assert not high.plain


def test_a_gpu_renders_into_the_window_with_smoothing_by_default() -> None:
    assert choose_render_settings("auto", CARD) == choose_render_settings("high", CARD)
    assert not choose_render_settings("auto", CARD).painted
    assert choose_render_settings("auto", CARD).samples > 0
    assert choose_render_settings("low", CARD) == (False, 0, True, 0)
