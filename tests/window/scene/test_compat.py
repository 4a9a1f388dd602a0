"""Released functions that the window no longer uses still work as before."""

from controlroom.window.scene.bands import Bands
from controlroom.window.scene.buffers import CurveBuffer
from controlroom.window.scene.fixed_objects import drill
from controlroom.window.scene.fleet import lay_out_fleet
from engine.stream.state import DrillRow, ScreenState


def test_a_ring_is_put_around_the_service_that_a_drill_names() -> None:
    plan, bands = (
        lay_out_fleet(["cart", "payments"], [("cart", "payments")], CurveBuffer.POINTS),
        Bands(),
    )

    assert drill(plan, ScreenState(drill=DrillRow(running=True, text="some drill")), bands) == ""
    assert not len(bands.keep())
    named = ScreenState(drill=DrillRow(running=True, text="kill-payments"))
    assert drill(plan, named, bands) == "payments"
    assert len(bands.keep())
