"""``main.py admin uninstall`` lists a fleet's leftovers and prints one command that removes them."""

import shlex
import subprocess
from pathlib import Path

import pytest

import main
from engine.cli.common.instance_config import data_dir_for
from engine.core.paths import DataPaths
from engine.reports.incidents.postmortem.index import index_of
from engine.reports.incidents.runbooks.keyword_search import open_runbook_search
from engine.stream.local_instances import register


def test_one_line_removes_all_of_a_fleet_and_nothing_of_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in ("STATE", "CACHE", "CONFIG"):
        monkeypatch.setenv(f"XDG_{name}_HOME", str(tmp_path / name.lower()))
    config, other = tmp_path / "shop.toml", tmp_path / "bank.toml"
    kept = set[Path]()
    for file in (config, other):
        file.write_text('[[service]]\nname = "web"\n')
        paths = DataPaths(data_dir_for(file)).make()
        before = {it for it in tmp_path.rglob("*") if it.is_file()}
        register(paths, 2**22 + 1)
        open_runbook_search((), None, paths.engine_ledger).close()
        index = index_of(paths.engine_ledger)
        index.parent.mkdir(exist_ok=True)
        index.touch()
        kept = {it for it in tmp_path.rglob("*") if it.is_file()} - before

    assert main.main(["admin", "uninstall", str(config)]) == 0

    output = capsys.readouterr().out
    assert f"the other files in {tmp_path}/state" in output
    line = next(it for it in output.splitlines() if "rm -r " in it).partition(": ")[2]
    subprocess.run(shlex.split(line), check=True)
    assert {it for it in tmp_path.rglob("*") if it.is_file()} == {other, *kept}
