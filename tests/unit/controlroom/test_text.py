"""Long text is truncated in the middle, because names come first and reasons last."""

from controlroom.console.draw.text import wrap_and_elide


def test_a_long_text_loses_its_middle_and_keeps_its_reason() -> None:
    notice = (
        f"payments: {'the service keeps failing and logs an error; ' * 6}in checkout-fees.php:12"
    )

    lines = wrap_and_elide(notice, 60, 2)

    assert len(lines) == 2
    assert lines[0].startswith("payments: the service keeps")
    assert lines[1].endswith("in checkout-fees.php:12")
    assert wrap_and_elide("short enough", 60, 2) == ["short enough"]
