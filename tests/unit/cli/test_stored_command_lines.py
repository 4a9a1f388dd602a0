"""The command lines, settings and incidents that each release left on a machine can still be read."""

import argparse
from pathlib import Path
from typing import Any

import pytest

import main
from engine.config.loader import read_settings
from engine.config.services import read_fleet
from engine.consensus.cluster.policy import read_rules
from engine.migrations.command_lines import current_arguments
from incident_commander import read_incidents
from tests.stored_installations import RELEASES, command_lines, embedded_settings, stored_files

DATA = "root/srv/ops/.local/state/incident-commander/kept"
CURRENT_COMMANDS = {
    "engine": ["serve", "engine"],
    "actuator": ["serve", "actuator"],
    "agent": ["serve", "agent"],
    "bus": ["serve", "bus"],
    "join": ["node", "join"],
    "connect": ["connect"],
}
CURRENT_FLAGS = {
    "--run-dir": "--data-dir",
    "--elsewhere": "--external",
    "--hand-to": "--owner",
    "--let-in": "--remote-listen",
    "--door": "--freeze-at",
}
WITH_UNITS = RELEASES[1:]
"""The first release had no ``connect``, and generated only ECS tasks."""


def parse(words: list[str]) -> argparse.Namespace:
    """Parse a command line as the program does when a unit or a container starts it."""
    return main.make_parser().parse_args(current_arguments(words))


def meaning(words: list[str]) -> dict[str, Any]:
    """Return the function that a command line runs, and the values that the function receives."""
    values = vars(parse(words))
    values.pop("arguments", None)  # The words themselves.
    return values


def extract(release: str, directory: Path) -> Path:
    for name, content in stored_files(release).items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)
    return directory


@pytest.mark.parametrize("release", RELEASES)
def test_each_stored_command_line_means_the_same_as_its_current_spelling(release: str) -> None:
    started = set()
    for name, content in stored_files(release).items():
        for words in command_lines(name, content):
            command, *options = words
            current = [*CURRENT_COMMANDS[command], *(CURRENT_FLAGS.get(it, it) for it in options)]

            assert meaning(words) == meaning(current), f"{name}: {words}"
            started.add(command)

    assert started >= {"engine", "actuator", "agent", "bus"}


def test_every_kind_of_generated_file_has_command_lines() -> None:
    counts = {
        Path(name).name: count
        for name, content in stored_files(RELEASES[-1]).items()
        if (count := len(list(command_lines(name, content))))
    }

    assert counts == {
        "incident-commander-kept.service": 1,
        "incident-commander-kept-actuator.service": 2,
        "incident-commander-place-shop.service": 1,
        "incident-commander-monitor.service": 1,
        "user.service": 1,
        "compose.yaml": 4,
        "kept.compose.yaml": 3,
        "kept.kubernetes.yaml": 2,
        "chart.yaml": 2,
        "ecs.json": 10,
        "ecs-small.json": 1,
    }


@pytest.mark.parametrize("release", WITH_UNITS)
def test_each_stored_settings_file_loads_with_its_values(release: str, tmp_path: Path) -> None:
    stored = extract(release, tmp_path)
    files = [stored / "generated/connect.toml", stored / "root/srv/ops/kept.toml"]
    for manifest in stored.glob("generated/*.yaml"):
        for text in embedded_settings(manifest.read_bytes()):
            files.append(manifest.with_suffix(".toml"))
            files[-1].write_text(text)

    for file in files:
        settings, fleet, _ = read_settings(file)

        assert {service.name for service in fleet.service} == {"api", "search", "web"}, file
        assert settings.resources.keys() == {"api", "search", "web"}, file


@pytest.mark.parametrize("release", WITH_UNITS)
def test_the_fleet_and_the_policy_in_each_data_directory_load(release: str, tmp_path: Path) -> None:
    data = extract(release, tmp_path) / DATA

    assert {service.name for service in read_fleet(data / "fleet.toml").service} >= {"api", "web"}
    assert read_rules(data / "policy.toml").automation.low == "auto"


@pytest.mark.parametrize("release", WITH_UNITS)
def test_each_stored_ledger_has_a_fixed_and_an_open_incident(
    release: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))

    waiting, fixed = read_incidents(extract(release, tmp_path) / DATA)

    assert (fixed.root_cause_service, fixed.status) == ("api", "recovered")
    assert (waiting.root_cause_service, waiting.status) == ("web", "awaiting approval")
