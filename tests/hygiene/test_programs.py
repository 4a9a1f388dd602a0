"""A test finds only the programs that it declares."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.programs import installed, require

TESTS = Path(__file__).resolve().parents[1]


def is_found(program):
    return not subprocess.run(["sh", "-c", f"command -v {program}"], check=False).returncode


@pytest.mark.programs("no-such-program|tac")
def test_a_declared_program_is_found():
    assert is_found("tac")


def test_an_installed_program_is_not_found_until_it_is_required():
    assert installed("tac")
    assert not is_found("tac")
    require("tac")
    assert is_found("tac")


def test_a_missing_program_skips_the_test_with_its_name():
    with pytest.raises(pytest.skip.Exception, match=r"not installed: no-such-program$"):
        require("tac", "no-such-program")


def test_no_test_searches_the_restricted_path():
    """Such a search finds no undeclared program, so its test would be skipped on every machine."""
    search = re.compile(r"shutil\.which\b(?!\(\w+, path=)")

    assert [path for path in TESTS.rglob("*.py") if search.search(path.read_text())] == []
