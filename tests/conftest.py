"""Configuration shared by all tests."""

import gc
import signal
from ctypes.util import find_library

import pytest
from hypothesis import find, settings
from hypothesis.strategies import just

pytest_plugins = ["tests.programs"]

# A wall-clock deadline would measure the machine's load and not the code.
settings.register_profile("patient", deadline=None, derandomize=True)
settings.load_profile("patient")

# A shell makes background jobs ignore SIGINT, and the processes that the tests interrupt would
# inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)

# With the default threshold, the tests spend a tenth of their time collecting young objects.
gc.set_threshold(20_000)


HAS_QT_LIBRARIES = all(
    map(find_library, ("GL", "EGL", "xkbcommon", "fontconfig", "dbus-1", "glib-2.0"))
)


def pytest_addoption(pluginmanager):
    """Turn off the Qt plugin on a system where Qt cannot be loaded, because it would end the run."""
    if not HAS_QT_LIBRARIES:
        pluginmanager.set_blocked("pytest-qt")


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """Skip a file that imports Qt on such a system."""
    report = yield
    if report.failed and not HAS_QT_LIBRARIES and "shared object file" in str(report.longrepr):
        report.outcome = "skipped"
        report.longrepr = (str(collector.path), 0, "Skipped: Qt needs what `make screen` installs")
    return report


def pytest_collection_finish() -> None:
    """Freeze the collected modules and cases, which would cost each full GC half a second."""
    # Hypothesis looks for the owner of its generator at the first use, and would miss a frozen one.
    find(just(0), lambda _: True)
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Group tests by file to share processes. Two full systems at once overload two cores."""
    for item in items:
        if item.get_closest_marker("fleet"):
            group = "worlds" if item.get_closest_marker("world") else item.path.stem
            item.add_marker(pytest.mark.xdist_group(group))
