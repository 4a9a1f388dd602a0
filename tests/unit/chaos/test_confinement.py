"""With the demo's settings, nothing is read but the shop's own data stores and release links."""

import os
import tomllib
from pathlib import Path

import msgspec

from chaos.fleet.release_directories import release_link, select_release
from chaos.fleet.shop_settings import CONFINED
from engine.config.loader import EngineSettings
from engine.core.paths import DataPaths
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.collectors import machine_collectors
from engine.observe.checks.host.collectors import host_collectors
from engine.server.changes.change_service import machine_observers

SETTINGS = msgspec.convert(tomllib.loads(CONFINED), EngineSettings)
CART = ServiceTarget(name="cart", pids=(os.getpid(),))
"""This process runs in a git checkout and has variables, which discovery would record."""


def test_the_host_is_not_checked() -> None:
    running = {it.name for it in machine_collectors([CART], SETTINGS.checks, None)}

    assert running.isdisjoint(it.name for it in host_collectors(()))


def test_only_the_release_link_is_observed(tmp_path: Path) -> None:
    select_release(tmp_path, "cart", "1.0.0")
    link = str(release_link(tmp_path, "cart"))
    bindings = {"cart": Supervisord(str(tmp_path / "supervisor.sock"), "cart", release_link=link)}

    (observer,) = machine_observers(SETTINGS, bindings, DataPaths(tmp_path))
    reading = observer.read(CheckContext(now_ms=1, services=(CART,)), {})

    assert [(it.name, it.version) for it in reading.parts] == [(link, "1.0.0")]
