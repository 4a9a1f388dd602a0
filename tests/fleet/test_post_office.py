"""Many faults on a fleet that was not used in development, set up by ``main.py connect --yes``.

``make bench-night`` runs all of them in sequence on one fleet, and skips those that passed when an
interrupted run is repeated. ``make test-full`` runs some of them in the soak test.
"""

import time
from collections.abc import Iterator

import pytest

from tests.fleet.post_office import PostOffice
from tests.fleet.post_office.faults import FAULTS, QUIET_S, check_fault_nightly

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.slow,
    pytest.mark.night,
]
PASSED = "post-office/passed"
"""The pytest cache key for the names of the faults that have passed."""


@pytest.fixture(scope="module")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PostOffice]:
    office = PostOffice(tmp_path_factory.mktemp("office"))
    try:
        office.start("--mode", "auto")
        time.sleep(QUIET_S)
        yield office
    finally:
        office.stop()


@pytest.mark.parametrize("name", FAULTS)
def test_every_nightly_fault_gets_the_expected_response(
    name: str, office: PostOffice, pytestconfig: pytest.Config
) -> None:
    assert pytestconfig.cache is not None
    check_fault_nightly(office, name, pytestconfig.cache, PASSED)
