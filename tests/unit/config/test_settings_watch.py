"""A running instance reloads edited settings and reports those that need a restart."""

import asyncio
from pathlib import Path

import pytest

from engine.cli.common.settings_reload import has_live_changes, reload_settings
from engine.config import reload
from engine.config.loader import prepare, read_settings, settings_of
from engine.config.reload import watch_settings
from engine.core.paths import DataPaths

FLEET = '[[service]]\nname = "web"\n'


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(reload, "POLL_INTERVAL_S", 0.001)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    file = tmp_path / "shop.toml"
    file.write_text(FLEET)
    return file


def edited(file: Path, paths: DataPaths, text: str) -> list[str]:
    former = settings_of(paths)
    file.write_text(text)
    return list(reload_settings(paths, file, former, read_settings(file)[0]))


async def test_a_changed_health_url_is_reloaded_but_unchanged_settings_are_not(
    file: Path, tmp_path: Path
) -> None:
    paths = DataPaths(tmp_path / "run").make()
    known = prepare(file, paths)
    changed = asyncio.Event()
    heeding = asyncio.create_task(watch_settings(paths, lambda: known, changed))

    assert edited(file, paths, f"# mine\n{FLEET}") == []
    await asyncio.sleep(0.05)
    assert not changed.is_set()

    page = 'health = "http://127.0.0.1:8080/up"\n'
    probe = '[promise]\nurl = "http://127.0.0.1:8080/"\n'
    file.write_text(f"{probe}{FLEET}{page}")
    assert has_live_changes(paths, read_settings(file)[0])
    messages = edited(file, paths, f"{probe}{FLEET}{page}")
    assert not has_live_changes(paths, read_settings(file)[0])

    assert messages == ["reloaded within seconds: health, promise"]
    await asyncio.wait_for(changed.wait(), 5)
    heeding.cancel()


async def test_a_change_made_before_the_first_check_is_reloaded(file: Path, tmp_path: Path) -> None:
    paths = DataPaths(tmp_path / "run").make()
    known, changed = prepare(file, paths), asyncio.Event()
    edited(file, paths, f'{FLEET}health = "http://127.0.0.1:8080/up"\n')

    heeding = asyncio.create_task(watch_settings(paths, lambda: known, changed))

    await asyncio.wait_for(changed.wait(), 5)
    heeding.cancel()


def test_a_change_that_must_be_applied_or_needs_a_restart_is_reported_with_its_command(
    file: Path, tmp_path: Path
) -> None:
    paths = DataPaths(tmp_path / "run").make()
    prepare(file, paths)

    messages = edited(file, paths, f'agents = 7\n[automation]\nlow = "ask"\n{FLEET}')

    assert messages == [
        f"not applied yet: automation. To apply: main.py policy set {file}",
        (
            "takes effect after an engine restart: agents. "
            f"To restart: stop the engine, then main.py serve engine --config {file}"
        ),
    ]
