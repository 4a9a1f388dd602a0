"""A running shop that the tests of one file share."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fleet.shop import RunningShop


@pytest.fixture(scope="module")
def shop() -> Iterator[RunningShop]:
    # Not tmp_path: under root, PostgreSQL runs as user nobody, who cannot enter pytest's directory.
    with tempfile.TemporaryDirectory(prefix="shop-") as directory:
        running = RunningShop(Path(directory))
        try:
            running.wait_until_up()
            yield running
        finally:
            running.stop()
