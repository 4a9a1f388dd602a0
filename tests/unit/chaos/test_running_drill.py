"""The marker of a running drill reveals only that it is running."""

import json
from pathlib import Path

from chaos.drill.active_marker import clear_drill_marker, is_drill_active, mark_drill_active
from engine.core.paths import DataPaths


def test_a_drill_is_announced_while_it_runs(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path).make()
    assert not is_drill_active(paths)

    mark_drill_active(paths)
    assert is_drill_active(paths)
    assert paths.drill_note.stat().st_mode & 0o777 == 0o600

    clear_drill_marker(paths)
    clear_drill_marker(paths)
    assert not is_drill_active(paths)


def test_a_drill_whose_process_is_gone_does_not_run(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path).make()
    paths.drill_note.write_text('{"pid": 999999999}')
    assert not is_drill_active(paths)

    paths.drill_note.write_text("nonsense")
    assert not is_drill_active(paths)


def test_the_marker_contains_only_a_pid(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path).make()
    mark_drill_active(paths)

    assert set(json.loads(paths.drill_note.read_bytes())) == {"pid"}
