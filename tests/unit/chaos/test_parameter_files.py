"""The shop's runtime parameters are valid user-defined parameters, and their commands work."""

import asyncio
import tomllib
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import cast

import msgspec
import pytest

from chaos.drill.environment import manifest_path
from chaos.fleet.parameter_files import ShopParameterFiles
from chaos.fleet.service_manager import ShopServiceManager
from chaos.fleet.wiring import ReservedPorts, build_wiring
from engine.config.services import toml
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.process.fork_server import ForkServer
from engine.observe.fleet.manifest import read_manifest
from engine.observe.platforms.custom_parameters import CustomParameter
from engine.observe.platforms.user_commands import capture_output
from engine.remediation.resources.parameter_reader import read_parameter
from tests.until import until


@pytest.fixture
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ShopParameterFiles]:
    # No process is started, so PostgreSQL needs no access to the directory.
    monkeypatch.setattr("chaos.fleet.stores.inaccessible_parent", lambda _: None)
    paths, manifest = DataPaths(tmp_path).make(), read_manifest(manifest_path("shop"))
    with closing(ReservedPorts()) as ports:
        wiring, no_forks = build_wiring(manifest, ports), cast(ForkServer, None)
        manager = ShopServiceManager(paths, manifest.service, wiring, SystemClock(), no_forks)
        yield ShopParameterFiles(manager, paths.fleet)


def parameters_of(files: ShopParameterFiles, service: str) -> dict[str, CustomParameter]:
    tables = tomllib.loads(f"rows = {toml(files.definitions(service))}")["rows"]
    return {it.title: it for it in msgspec.convert(tables, list[CustomParameter])}


async def test_each_parameter_of_a_new_shop_has_its_normal_value(files: ShopParameterFiles) -> None:
    found = parameters_of(files, "payments")

    assert {title: (await read_parameter(it))[0] for title, it in found.items()} == {
        "settings": "r1",
        "admitted": "1000",
        "replicas": "1",
        "retries": "0",
        "route of orders": "first",
        "instance 2": "in",
        "instance 3": "in",
    }


async def test_the_set_command_changes_the_value(files: ShopParameterFiles) -> None:
    route = parameters_of(files, "payments")["route of orders"]
    watching = asyncio.create_task(files.watch())

    await capture_output(route.argv_for("standby"), 60)

    await until(lambda: Path(route.read[1]).read_text() == "standby\n")
    watching.cancel()
    await asyncio.wait([watching])
