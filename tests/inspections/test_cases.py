"""Discovery, the map, the checks, the walk and the decision reach the same conclusions as before."""

import json
import re
import subprocess
import sys

import pytest

from tests.inspections.cases import ARCHIVE, HERE, stored

FLEETS = sorted(it.parent.name for it in HERE.glob(f"*/{ARCHIVE}"))
MIN_CASES, MAX_TOTAL_BYTES = 60, 7_000_000
MACHINE_PATH = re.compile(
    rb"/\.cache/incident-commander|/runs/\d{8}-|/\.venv/|[\"= ]/(?:work|Users)/"
)


@pytest.mark.parametrize("fleet", FLEETS)
def test_each_replay_reaches_the_expected_conclusions(fleet):
    command = [sys.executable, "-m", "tests.inspections.cases", "--print", fleet]

    printed = subprocess.run(
        command, cwd=HERE.parents[1], stdout=subprocess.PIPE, check=True
    ).stdout

    results, differences = json.loads(printed), {}
    assert results.keys() == {it.stem for it in (HERE / fleet).glob("*.txt")}
    for name, result in results.items():
        expected = set((HERE / fleet / f"{name}.txt").read_text().splitlines())
        found = set(result["outline"])
        changed = [*(f"- {it}" for it in expected - found), *(f"+ {it}" for it in found - expected)]
        if changed or result["gaps"]:
            differences[name] = [*sorted(changed), *result["gaps"]]
    assert differences == {}


def test_the_cases_are_many_and_small():
    assert len(list(HERE.glob("*/*.txt"))) >= MIN_CASES
    assert sum(it.stat().st_size for it in HERE.glob(f"*/{ARCHIVE}")) <= MAX_TOTAL_BYTES


@pytest.mark.parametrize("fleet", FLEETS)
def test_no_case_names_a_directory_of_the_machine_that_recorded_it(fleet):
    assert [name for name, it in stored(fleet).items() if MACHINE_PATH.search(it)] == []
