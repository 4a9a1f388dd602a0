"""No I/O-free core imports a module that does I/O. The import contracts cannot express this."""

import tomllib
from pathlib import Path

import grimp
import pytest

REPOSITORY = Path(__file__).resolve().parents[2]


def test_no_core_imports_a_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(REPOSITORY)
    settings = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["tool"]["importlinter"]
    contract = next(it for it in settings["contracts"] if it["id"] == "pure")
    graph = grimp.build_graph(*settings["root_packages"], cache_dir=None)
    allowed = [line.split(" -> ") for line in contract["ignored_imports"]]
    shells = {
        module
        for name, imported in allowed
        if imported == "**"
        for module in graph.find_matching_modules(name)
    }
    watched = {
        module
        for package in contract["source_modules"]
        for module in {package} | graph.find_descendants(package)
    }

    found = {
        (core, shell)
        for core in watched - shells
        for shell in graph.find_modules_directly_imported_by(core) & shells
    }

    assert len(shells) < len(watched - shells)
    assert sorted(found - {(core, shell) for core, shell in allowed}) == []
