"""The post office's faults in a Compose project, discovered only by ``main.py connect --yes``."""

import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fleet.docker_machine import docker_machine, needs_compose
from tests.fleet.post_office.faults import FAULTS, QUIET_S, check_fault_nightly
from tests.fleet.post_office.under_compose import ComposedOffice

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.world,
    pytest.mark.slow,
    pytest.mark.night,
    *needs_compose("node"),
]


@pytest.fixture(scope="module")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ComposedOffice]:
    with (
        tempfile.TemporaryDirectory(prefix="docker-") as directory,
        docker_machine(Path(directory), shares_network=True) as machine,
    ):
        office = ComposedOffice(tmp_path_factory.mktemp("office"), machine)
        try:
            office.start("--mode", "auto")
            time.sleep(QUIET_S)
            yield office
        finally:
            office.stop()


@pytest.mark.parametrize("name", FAULTS)
def test_every_nightly_fault_gets_the_expected_response(
    name: str, office: ComposedOffice, pytestconfig: pytest.Config
) -> None:
    assert pytestconfig.cache is not None
    check_fault_nightly(office, name, pytestconfig.cache, "composed-office/passed")
