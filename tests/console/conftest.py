"""Console fixtures. They speed up the clock while tests wait for frames and idle screens."""

import pytest

from controlroom.console.app import ConsoleApp
from tests.hurried import Hurry, hurried

__all__ = ["hurried"]


@pytest.fixture(autouse=True)
def _one_time(hurried: Hurry, monkeypatch: pytest.MonkeyPatch) -> None:
    """Patch the fast clock into modules that bound the clock at import time."""
    monkeypatch.setattr("textual._time.get_time", hurried.monotonic)
    monkeypatch.setattr("textual._wait.monotonic", hurried.monotonic)
    monkeypatch.setitem(
        ConsoleApp.__init__.__kwdefaults__ or {}, "monotonic_ns", hurried.monotonic_ns
    )
