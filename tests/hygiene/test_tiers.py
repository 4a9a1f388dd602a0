"""The lists that divide the tests between ``make test`` and ``make test-rest`` are sound."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
IMPORT = re.compile(r"(?m)^\s*(?:from (\S+) import \(?\s*(\w+)|import (\S+))")


def listed(name):
    lines = (ROOT / "tests" / name).read_text().splitlines()
    return [entry for it in lines if (entry := it.partition("#")[0].strip())]


@pytest.mark.parametrize("name", ["slow.txt", "smoke.txt"])
def test_every_listed_test_exists(name):
    entries = [it.partition("::") for it in listed(name)]

    assert entries
    assert [path for path, _, _ in entries if not (ROOT / path).is_file()] == []
    assert [
        test
        for path, _, test in entries
        if test and f"def {test}(" not in (ROOT / path).read_text()
    ] == []


def test_a_quick_test_imports_every_package():
    skipped = {ROOT / it for it in listed("slow.txt")} | {*ROOT.glob("tests/fleet/*.py")}
    imported = {
        ".".join(".".join(filter(None, found)).split(".")[:2])
        for path in ROOT.glob("tests/**/test_*.py")
        if path not in skipped
        for found in IMPORT.findall(path.read_text())
    }
    packages = {
        f"{top}.{it.parent.name}"
        for top in ("engine", "controlroom", "chaos", "infra", "lab")
        for it in ROOT.glob(f"{top}/*/__init__.py")
    }

    assert packages - imported == set()
