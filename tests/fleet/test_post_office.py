"""Faults of many kinds on a fleet that the product was not made with, from ``main.py connect --yes`` alone.

``make bench-night`` has all of them, one after another on one fleet; what has passed there is not repeated when
a run that was cut off is given again. Some of them are in ``make test-full``: ``test_day.py``.
"""

import shutil
import time
from collections.abc import Iterator

import pytest

from tests.fleet.post_office import PostOffice
from tests.fleet.post_office.faults import FAULTS, QUIET_S, suffer_at_night

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.slow,
    pytest.mark.night,
    pytest.mark.skipif(shutil.which("node") is None, reason="one service needs Node.js"),
]
PASSED = "post-office/passed"
"""Where pytest keeps the names of the faults that have passed."""


@pytest.fixture(scope="module")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PostOffice]:
    office = PostOffice(tmp_path_factory.mktemp("office"))
    try:
        office.start("--may", "auto")
        time.sleep(QUIET_S)
        yield office
    finally:
        office.stop()


@pytest.mark.parametrize("name", FAULTS)
def test_every_fault_of_a_night(name: str, office: PostOffice, pytestconfig: pytest.Config) -> None:
    assert pytestconfig.cache is not None
    suffer_at_night(office, name, pytestconfig.cache, PASSED)
