"""What the manual of the last release shows still exists.

``released_manual.toml`` has the names. Remove one only with an upgrade step in the changelog.
"""

import dataclasses
import re
import shlex
import tomllib
from pathlib import Path

import pytest
from msgspec import inspect as types

import incident_commander
from engine.stream.state import ScreenState
from tests.hygiene import settings_reference
from tests.hygiene.test_documented_commands import objections

RELEASED = tomllib.loads(Path(__file__).with_name("released_manual.toml").read_text())


def settings_in(page):
    """Return the keys that a settings reference lists, by the file and the heading above them."""
    found, file, heading = {}, "", ""
    for line in page.splitlines():
        if line.startswith("## "):
            file = heading = line.removeprefix("## ")
        elif line.startswith("### "):
            heading = f"{file}: {line.removeprefix('### ').replace('`', '')}"
        elif key := re.match(r"[|-] `(\w+)`", line):
            found.setdefault(heading, []).append(key[1])
    return found


def columns_of(part):
    """Return the encoded names of the columns in one part of the stream's state."""
    (kind,) = (it.type for it in types.type_info(ScreenState).fields if it.encode_name == part)
    while not isinstance(kind, types.StructType):
        match kind:
            case types.DictType(value_type=inner) | types.VarTupleType(item_type=inner):
                kind = inner
            case types.UnionType(types=(inner, types.NoneType())):
                kind = inner
            case _:
                return []
    return [it.encode_name for it in kind.fields]


def test_each_command_line_is_accepted():
    found = {it: list(objections(shlex.split(it))) for it in RELEASED["commands"]}

    assert {line: why for line, why in found.items() if why} == {}


def test_each_setting_exists():
    # test_settings_reference.py proves that the page follows the types.
    current = settings_in(settings_reference.PAGE.read_text())

    assert [
        (heading, key)
        for heading, keys in RELEASED["settings"].items()
        for key in keys
        if key not in current.get(heading, ())
    ] == []


@pytest.mark.parametrize(("part", "columns"), RELEASED["stream"].items())
def test_the_columns_of_the_stream_keep_their_order(part, columns):
    assert columns_of(part)[: len(columns)] == columns


@pytest.mark.parametrize(("name", "fields"), RELEASED["python"].items())
def test_each_name_of_the_python_api_exists_with_its_fields(name, fields):
    value = getattr(incident_commander, name)
    current = dataclasses.fields(value) if dataclasses.is_dataclass(value) else ()

    assert set(fields) <= {it.name for it in current}
