"""Maintenance of ``released_names.txt``, the released API that ``test_former_names.py`` checks.

``python -m tests.hygiene.released COMMIT`` adds the API at ``COMMIT``. The list has each module
with its functions, and its classes with their methods and attributes. ``=`` after a parameter marks
it as optional. After a module, ``=`` gives the next release's location of all names not listed
below it. A name whose signature differs between two releases is listed twice.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

from engine._compat.import_hook import present_name
from tests.hygiene.offered import ANYTHING, Program

LIST = Path(__file__).with_name("released_names.txt")
WORD = re.compile(r"(\.?)(\w+)(\(.*?\))?")


class Released:
    """One module of the list."""

    def __init__(self, moved_to: str = "") -> None:
        self.moved_to = moved_to
        self.names: dict[str, list[str]] = {}
        """All released signatures of each name. A class's members are prefixed with the class name."""


Listed = dict[str, Released]


def read() -> Listed:
    listed: Listed = {}
    released = Released()
    for line in LIST.read_text().splitlines():
        if not line.startswith(" "):
            module, _, moved_to = line.partition(" = ")
            released = listed[module] = Released(moved_to)
            continue
        owner = ""
        for dot, name, taken in WORD.findall(line):
            owner = owner if dot else name
            released.names.setdefault(f"{owner}.{name}" if dot else name, []).append(taken)
    return listed


def write(listed: Listed) -> None:
    LIST.write_text("".join(f"{line}\n" for line in _lines(listed)))


def _lines(listed: Listed) -> Iterator[str]:
    for module, released in sorted(listed.items()):
        yield f"{module} = {released.moved_to}" if released.moved_to else module
        lines: dict[str, list[str]] = {}
        for name, ways in sorted(released.names.items()):
            owner, dot, member = name.partition(".")
            words = lines.setdefault(owner, [owner] if dot else [])
            words += [f"{dot}{member or owner}{taken}" for taken in ways]
        yield from (f" {' '.join(words)}" for words in lines.values())


def add(listed: Listed, release: Program) -> None:
    """Add the API of ``release``. Its signatures replace earlier ones that they are compatible with."""
    for module, released in listed.items():
        there = module if module in release.modules else present_name(module)
        if there in release.modules:
            released.moved_to = there if there != module else ""
            released.names = _left(released.names, there, release)
    for module in release.modules:
        names = listed.setdefault(module, Released()).names
        for name, taken in release.offers(module).items():
            names.setdefault(name, []).append(taken)


def _left(names: dict[str, list[str]], module: str, release: Program) -> dict[str, list[str]]:
    offered, left = release.offers(module), {}
    for name, ways in names.items():
        taken = release.taken(module, name)
        if taken is not None:
            both = [_as_both_take(it, taken) for it in ways]
            left[name] = [it for it in both if not fits(it, taken)]
            if name not in offered and "." not in name:
                left[name].append("")
        else:
            left[name] = ways
    return {name: ways for name, ways in left.items() if ways}


def _as_both_take(released: str, later: str) -> str:
    """Return the released signature, with parameters that later moved made keyword-only."""
    places, places_later = _parts(released)[0], _parts(later)[0]
    same = next((i for i, it in enumerate(places) if places_later[i : i + 1] != [it]), None)
    if same is None:
        return released
    words = released.strip("()").split(", ")
    return f"({', '.join([*words[:same], '*', *(it for it in words[same:] if it != '*')])})"


def fits(released: str, today: str) -> bool:
    """Check whether every call valid for the released signature is valid for the current one."""
    if released == today or not released or today == ANYTHING:
        return True
    places, names, needed = _parts(released)
    places_now, names_now, needed_now = _parts(today)
    return places == places_now[: len(places)] and names <= names_now and needed_now <= needed


def _parts(taken: str) -> tuple[list[str], set[str], set[str]]:
    """Return a signature's positional, keyword and required parameters."""
    words = [it for it in taken.strip("()").split(", ") if it]
    by_place = next((i for i, it in enumerate(words) if it.startswith("*")), len(words))
    needed = {it for it in words if not it.startswith("*") and not it.endswith("=")}
    return (
        [it.rstrip("=") for it in words[:by_place]],
        {it.rstrip("=") for it in words} - {"*"},
        needed,
    )


if __name__ == "__main__":
    so_far = read()
    for commit in sys.argv[1:]:
        add(so_far, Program.at(commit))
    write(so_far)
