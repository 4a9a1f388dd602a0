"""The console's tests wait for frames and for a screen to come to rest: that time hurries."""

import pytest

from controlroom.console.app import ConsoleApp
from tests.hurried import Hurry, hurried

__all__ = ["hurried"]


@pytest.fixture(autouse=True)
def _one_time(hurried: Hurry, monkeypatch: pytest.MonkeyPatch) -> None:
    """Who took the clock when he was imported gets the hurried one, too."""
    monkeypatch.setattr("textual._time.get_time", hurried.monotonic)
    monkeypatch.setattr("textual._wait.monotonic", hurried.monotonic)
    monkeypatch.setitem(
        ConsoleApp.__init__.__kwdefaults__ or {}, "monotonic_ns", hurried.monotonic_ns
    )
