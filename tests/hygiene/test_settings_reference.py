"""The generated reference of all settings."""

from tests.hygiene.settings_reference import COMMAND, PAGE, page_text


def test_the_page_is_up_to_date() -> None:
    assert PAGE.read_text(encoding="utf-8") == page_text(), f"run: {COMMAND}"


def test_every_setting_has_a_meaning() -> None:
    unexplained = [row for row in page_text().splitlines() if row.endswith("|  |")]

    assert unexplained == [], "add a docstring below each of these fields"
