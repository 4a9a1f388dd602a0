"""The installed product, tested against a script that stands in for the hosts."""

import asyncio
import sqlite3
import tomllib
from contextlib import closing

import pytest

from engine.core.paths import DataPaths
from engine.stream.connection import EventsReceived
from engine.stream.state import TimelineEntry
from engine.stream.wire import Lane, LaneEvent
from lab.harness.fleets import Installation
from lab.harness.player import HarnessError
from lab.scorecard import installed_product
from lab.scorecard.data_copy import copy_data_dir
from lab.scorecard.installed_product import DATA_DIR, InstalledProduct

HOSTS = Installation("lb", ("app1", "db"), "10.77.0.10:8700")
ON_HOST = """
host=$1
shift 3
echo "$host $*" >>commands
echo "a message for people" >&2
case "$host $*" in
  *--no-start) printf '[automation]\\nlow = "auto"\\n' >mounts/lb/root/root/incident-commander.toml ;;
  *"token create"*) echo token:made-up ;;
  *" list "*) echo '[]' ;;
  broken*) exit 1 ;;
esac
"""


@pytest.fixture
def home(tmp_path, monkeypatch):
    (tmp_path / "on.sh").write_text(ON_HOST)
    monkeypatch.setattr(installed_product, "ON_HOST", ("sh", str(tmp_path / "on.sh")))
    home = tmp_path / "mounts" / "lb" / "root" / "root"
    (home / DATA_DIR).mkdir(parents=True)
    return home


async def test_the_engine_is_installed_first_and_the_nodes_join_in_order(tmp_path, home):
    async with InstalledProduct(tmp_path, HOSTS).running():
        pass
    assert (tmp_path / "commands").read_text().splitlines()[1:] == [
        "lb connect --yes --install",
        "lb node token create scorecard --mode auto --quiet --listen 10.77.0.10:8700",
        "app1 node join token:made-up --yes --install",
        "db node join token:made-up --yes --install",
        "lb node spread --yes",
    ]
    settings = tomllib.loads((home / "incident-commander.toml").read_text())
    assert set(settings["notify"]) == {"webhook", "ntfy"}
    assert settings["recording"] == {"keep": "all"}


async def test_a_failed_join_names_its_host_and_the_data_is_still_copied(tmp_path, home):
    (home / DATA_DIR / "genesis.json").write_text("{}")
    product = InstalledProduct(tmp_path, Installation("lb", ("broken",), "10.77.0.10:8700"))
    with pytest.raises(ExceptionGroup) as caught:
        async with product.running():
            pass
    assert caught.group_contains(HarnessError, match="`node join` failed on broken")
    assert (tmp_path / "data" / "genesis.json").exists()


async def test_a_list_holds_only_the_standard_output_of_its_command(tmp_path, home):
    await InstalledProduct(tmp_path, HOSTS).read_diagnoses()
    assert (tmp_path / "incidents.json").read_text() == "[]\n"


async def test_an_engine_that_stays_away_after_a_scenario_ends_the_run(tmp_path, home, monkeypatch):
    monkeypatch.setattr(installed_product, "RETURN_TIMEOUT_S", 0)
    (home / DATA_DIR / "genesis.json").write_text("{}")
    with pytest.raises(HarnessError, match=r"journal-lb\.log"):
        async with InstalledProduct(tmp_path, HOSTS).undoing():
            await asyncio.sleep(0)
    assert (tmp_path / "data" / "genesis.json").exists()


def test_an_action_that_a_restarted_engine_sends_again_counts_once(tmp_path):
    product = InstalledProduct(tmp_path, HOSTS)
    for at_ms in (1_000, 1_020):
        entry = TimelineEntry(at_ms, 7, "acted", "actuator", "restarted shop", "done")
        product._on_event(EventsReceived((LaneEvent(Lane.TIMELINE, "lb/shop#1", timeline=entry),)))
    assert len(product.observations.actions) == 1


def write(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def test_the_copy_has_the_usual_layout_and_no_secret(tmp_path, monkeypatch):
    source, target = tmp_path / "source", tmp_path / "target"
    monkeypatch.setattr(DataPaths, "is_isolated", property(lambda paths: paths.root == source))
    wanted = {"genesis.json", "fleet.toml", "policy.toml", "settings.toml"}
    wanted |= {"agents/diagnosis-1/inputs/1.journal", "engine/ledger.archive/1"}
    for name in (*wanted, "agents/diagnosis-1/key", "secrets/stream.token"):
        write(source / name)
    write(DataPaths(source).epoch_configs)
    assert copy_data_dir(source, target) == []
    copied = {str(it.relative_to(target)) for it in target.rglob("*") if it.is_file()}
    assert copied == wanted | {"charters.json"}


def test_the_copy_of_a_ledger_in_use_has_its_newest_entries(tmp_path):
    source, target = DataPaths(tmp_path / "source").make(), DataPaths(tmp_path / "target")
    with closing(sqlite3.connect(source.engine_ledger, isolation_level=None)) as ledger:
        ledger.executescript("pragma journal_mode = wal; create table entries (number)")
        for count in (1, 2):
            ledger.execute("insert into entries values (?)", (count,))
            assert copy_data_dir(source.root, target.root) == []
            with closing(sqlite3.connect(target.engine_ledger)) as copy:
                assert copy.execute("select count(*) from entries").fetchone() == (count,)


def test_a_file_that_cannot_be_read_is_reported_and_keeps_its_earlier_copy(tmp_path):
    source, target = DataPaths(tmp_path / "source"), DataPaths(tmp_path / "target")
    write(source.engine_ledger, "This is not a database.")
    write(target.engine_ledger, "earlier")
    (problem,) = copy_data_dir(source.root, target.root)
    assert "ledger.sqlite was not copied" in problem
    assert target.engine_ledger.read_text() == "earlier"
