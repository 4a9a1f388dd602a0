"""A second operator views, approves and freezes from another machine, with a separate key."""

import asyncio
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from controlroom.console.app import ConsoleApp
from controlroom.shared.command_rules import can_approve
from engine.server.data_dir.contents import kind_of
from engine.stream.remote import find_remote_engine
from engine.stream.saved_engines import SavedEngines
from tests.fleet.commands import command, environment
from tests.fleet.own_fleet import OwnFleet, free_ports
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.slow, pytest.mark.timeout(300)]


class Machine:
    """An operator's own machine, which has only the files created on it."""

    def __init__(self, home: Path) -> None:
        self.home = home
        home.mkdir()

    def does(self, *words: str, code: int = 0) -> str:
        own = {"HOME": str(self.home), "XDG_CONFIG_HOME": str(self.home / "config")}
        done = subprocess.run(
            command(*words), env=environment(self.home / "state") | own, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, timeout=120, check=False,
        )  # fmt: skip
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    @property
    def engines(self) -> SavedEngines:
        return SavedEngines(self.home / "config" / "incident-commander" / "engines")


@pytest.fixture
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OwnFleet]:
    fleet = OwnFleet(tmp_path_factory.mktemp("own"))
    settings = fleet.directory / "tickets.toml"
    settings.write_text(settings.read_text().replace('low = "auto"', 'low = "ask"'))
    try:
        fleet.start()
        yield fleet
    finally:
        fleet.stop()


async def test_an_invited_operator_approves_with_their_own_key_until_it_is_revoked(
    fleet: OwnFleet, tmp_path: Path
) -> None:
    here = ("--data-dir", str(fleet.paths.root))
    owner, ana = Machine(tmp_path / "owner"), Machine(tmp_path / "ana")
    fleet.wait_for("swarm         ready", 40)
    assert "access invite ana --listen " in owner.does("access", "invite", "ana", *here, code=1)
    at = f"127.0.0.2:{free_ports(1)}"
    invited = owner.does("access", "invite", "ana", "--role", "admin", "--listen", at, *here)
    (word,) = re.findall(r"access accept (\S+)", invited)

    ana.does("access", "accept", word)
    assert "you are already registered as the operator ana" in ana.does("access", "accept", word)
    assert ana.engines.key_file("tickets").stat().st_mode & 0o777 == 0o600
    remote = find_remote_engine("tickets", engines=ana.engines)
    assert remote is not None
    before = fleet.pid("stock")
    fleet.kill("stock")
    console = ConsoleApp(remote)
    async with console.run_test(size=(140, 45)) as pilot:
        await until(lambda: can_approve(console.store.live), 60)
        await pilot.press("a", "y")
        await asyncio.to_thread(fleet.wait_for, "recovered", 60)
        assert fleet.pid("stock") != before
        assert "approved      ana" in fleet.read_output()

        assert "stock" in ana.does("ask", "what happened to stock?")
        assert "tickets/stock#1" in ana.does("incident", "list", "--connect", "tickets")
        assert ana.does("freeze").startswith("frozen")
        assert "unfrozen" in ana.does("unfreeze")
        assert "in effect from epoch" in ana.does("policy", "trust", "stock", "observe")

        await asyncio.to_thread(owner.does, "access", "revoke", "ana", *here)
        await until(lambda: "key" in console.store.reason, 10)
    assert "your key is unknown or was revoked" in ana.does("unfreeze", code=1)
    root = fleet.paths.root
    files = [str(it.relative_to(root)) for it in root.rglob("*") if it.is_file()]
    assert [it for it in files if kind_of(it) is None] == []
