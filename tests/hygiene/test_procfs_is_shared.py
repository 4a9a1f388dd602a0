"""Only ``engine/core/procfs/`` parses the ``stat`` files and TCP tables in ``/proc``."""

import ast
import re
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).resolve().parents[2]
PACKAGES = ("engine", "controlroom", "chaos", "infra", "lab")
PROCFS = REPOSITORY / "engine" / "core" / "procfs"
READER = REPOSITORY / "engine" / "observe" / "host" / "procfs.py"
# The word "tcp" alone also names a protocol, but a reader of the tables needs "tcp6" too.
FILE_NAME = re.compile(r"(^|/)(stat|tcp6)$|(^|/)net/tcp$|/proc/(\S+/)?(stat|net/tcp6?)\b")


def lines_that_name_the_files(source: str) -> list[int]:
    """Return the lines with a string, other than a docstring, that names one of the files."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {it.value for it in nodes if isinstance(it, ast.Expr)}
    return [
        it.lineno
        for it in nodes
        if isinstance(it, ast.Constant)
        and isinstance(it.value, str)
        and it not in docstrings
        and FILE_NAME.search(it.value)
    ]


def test_no_other_module_reads_the_files() -> None:
    sources = {
        path.relative_to(REPOSITORY): path.read_text()
        for package in PACKAGES
        for path in (REPOSITORY / package).rglob("*.py")
        if PROCFS not in path.parents and path != READER
    }

    found = [
        f"{path}:{line}"
        for path, source in sources.items()
        if re.search(r"\b(stat|tcp6?)\b", source)
        for line in lines_that_name_the_files(source)
    ]

    assert found == [], "use engine.observe.host.procfs"


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ('open(f"/proc/{pid}/stat")', True),
        ('read("/proc/stat")', True),
        ('(folder / "stat").read_bytes()', True),
        ('root.glob("[0-9]*/task/*/stat")', True),
        ('proc_text(pid, "net/tcp")', True),
        ('[read(f"/proc/net/{it}") for it in ("tcp", "tcp6")]', True),
        ('run("cat /proc/net/tcp | wc -l")', True),
        ('"""Unlike /proc/net/tcp, this needs no parsing."""', False),
        ('read(f"/proc/{pid}/statm"), read(f"/proc/{pid}/status")', False),
        ('read(group / "cpu.stat"), protocol == "tcp"', False),
    ],
)
def test_the_usual_ways_to_name_the_files_are_recognised(source: str, is_found: bool) -> None:
    assert bool(lines_that_name_the_files(source)) is is_found
