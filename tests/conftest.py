"""What holds for all tests."""

import gc
import signal

import pytest
from hypothesis import settings

# A deadline on the wall clock would say how busy the machine is, and nothing about the code.
settings.register_profile("patient", deadline=None, derandomize=True)
settings.load_profile("patient")

# A shell has what it starts in the background ignore SIGINT, and so would whatever the tests start and interrupt.
signal.signal(signal.SIGINT, signal.default_int_handler)

# With Python's own figure a tenth of the tests' work is to look for cycles among what has only just been made.
gc.set_threshold(20_000)


def pytest_collection_finish() -> None:
    """All modules and cases stay to the end; each deep look for garbage would take half a second to walk through them."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Tests of a file share the processes that they start; two worlds at once are too much for two cores."""
    for item in items:
        if item.get_closest_marker("fleet"):
            group = "worlds" if item.get_closest_marker("world") else item.path.stem
            item.add_marker(pytest.mark.xdist_group(group))
