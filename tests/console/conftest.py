"""Console fixtures. They speed up the clock while tests wait for frames and idle screens."""

import pytest

from controlroom.console.app import ConsoleApp
from tests.fast_clock import FastClock, fast_time

__all__ = ["fast_time"]


@pytest.fixture(autouse=True)
def _one_time(fast_time: FastClock, monkeypatch: pytest.MonkeyPatch) -> None:
    """Patch the fast clock into modules that bound the clock at import time."""
    monkeypatch.setattr("textual._time.get_time", fast_time.monotonic)
    monkeypatch.setattr("textual._wait.monotonic", fast_time.monotonic)
    monkeypatch.setitem(
        ConsoleApp.__init__.__kwdefaults__ or {}, "monotonic_ns", fast_time.monotonic_ns
    )
