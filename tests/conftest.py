"""Configuration shared by all tests."""

import gc
import signal

import pytest
from hypothesis import settings

# A wall-clock deadline would measure the machine's load and not the code.
settings.register_profile("patient", deadline=None, derandomize=True)
settings.load_profile("patient")

# A shell makes background jobs ignore SIGINT, and the processes that the tests interrupt would
# inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)

# With the default threshold, the tests spend a tenth of their time collecting young objects.
gc.set_threshold(20_000)


def pytest_collection_finish() -> None:
    """Freeze the collected modules and cases, which would cost each full GC half a second."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Group tests by file to share processes. Two full systems at once overload two cores."""
    for item in items:
        if item.get_closest_marker("fleet"):
            group = "worlds" if item.get_closest_marker("world") else item.path.stem
            item.add_marker(pytest.mark.xdist_group(group))
