"""Labels are placed next to objects, cover one only if necessary, and never cover urgent ones."""

from controlroom.window.scene.camera import camera_looking_at
from controlroom.window.scene.label_layout import (
    URGENT,
    Label,
    LabelSide,
    PlacedLabel,
    place_labels,
)
from controlroom.window.scene.palette import DIM, INK

EYE = camera_looking_at((0.0, -10.0, 0.0), (0.0, 0.0, 0.0), 800, 600)
RIGHT_OF_IT = (2.4, 0.0, 0.0)


def measure(_: Label) -> tuple[float, float]:
    return 120.0, 30.0


def label(name: str, at: tuple[float, float, float], priority: int, *sides: LabelSide) -> Label:
    return Label(name, at, name, "", INK, priority, sides, DIM, 1.0)


def placed_label(found: list[PlacedLabel], name: str) -> PlacedLabel:
    return next(it for it in found if it.label.id == name)


def test_a_label_takes_its_second_side_where_the_first_lies_over_a_thing() -> None:
    wanted = [
        label("chosen", (0.0, 0.0, 0.0), URGENT + 1, LabelSide.RIGHT, LabelSide.LEFT),
        label("neighbour", RIGHT_OF_IT, URGENT + 2, LabelSide.ABOVE),
    ]

    alone = placed_label(place_labels(wanted[:1], EYE, measure), "chosen")
    beside = placed_label(place_labels(wanted, EYE, measure), "chosen")

    assert alone.x > EYE.width / 2
    assert beside.x < EYE.width / 2


def test_a_label_lies_over_a_thing_rather_than_nowhere_but_never_over_an_urgent_one() -> None:
    only = label("chosen", (0.0, 0.0, 0.0), URGENT + 2, LabelSide.RIGHT)
    calm = label("neighbour", RIGHT_OF_IT, URGENT + 1, LabelSide.ABOVE)
    urgent = label("neighbour", RIGHT_OF_IT, URGENT, LabelSide.ABOVE)

    assert {it.label.id for it in place_labels([calm, only], EYE, measure)} == {
        "neighbour",
        "chosen",
    }
    assert {it.label.id for it in place_labels([urgent, only], EYE, measure)} == {"neighbour"}


def test_what_a_panel_covers_is_not_named() -> None:
    wanted = [label("chosen", (0.0, 0.0, 0.0), 1, LabelSide.RIGHT, LabelSide.LEFT)]
    panel = (EYE.width / 2 - 5.0, EYE.height / 2 - 5.0, EYE.width / 2 + 5.0, EYE.height / 2 + 5.0)

    assert place_labels(wanted, EYE, measure)
    assert not place_labels(wanted, EYE, measure, [panel])


def test_a_label_moves_sideways_rather_than_cover_a_healthy_neighbour() -> None:
    chosen = label("chosen", (0.0, 0.0, 0.0), URGENT, LabelSide.BELOW, LabelSide.RIGHT)
    neighbour = label("neighbour", RIGHT_OF_IT, URGENT + 1, LabelSide.ABOVE)
    below = placed_label(place_labels([chosen], EYE, measure), "chosen")
    corner = (0.0, below.y, below.x - 55.0, below.y + 30.0)

    moved = placed_label(place_labels([chosen, neighbour], EYE, measure, [corner]), "chosen")

    assert moved.y == below.y
    assert below.x < moved.x < below.x + 60.0
