"""docs/reference/stream.md must match the code, because client authors have no other source."""

import re
from pathlib import Path

import msgspec
import pytest

from engine.stream import (
    admission,
    hub,
    pace,
    peer,
    publication,
    wire,
)
from engine.stream.binary import BinaryFrameKind
from engine.stream.client import COMMANDS_PER_SECOND, MESSAGES_PER_SECOND
from engine.stream.connection import FIRST_DELAY_S, MAX_DELAY_S
from engine.stream.sections import COLUMNS, LIST_COLUMNS, LISTS, SINGLES, TABLES, Section

PAGE = " ".join((Path(__file__).parents[3] / "docs/reference/stream.md").read_text().split())


@pytest.mark.parametrize("part", COLUMNS)
def test_the_columns_of_each_row_are_written_down_in_order(part: str) -> None:
    row = re.search(rf"\| `{part}` \| [^|]+ \| ([^|]+) \|", PAGE)

    assert row is not None
    assert tuple(re.findall(r"`(\w+)`", row[1])) == COLUMNS[part]


def test_the_columns_that_hold_lists_are_written_down() -> None:
    table = PAGE.partition("| row | list columns |")[2].partition("## ")[0]
    rows = {frozenset(re.findall(r"`(\w+)`", cell)) for cell in table.split("|")}
    in_code = {
        LIST_COLUMNS[kind] & set(COLUMNS[section.name.lower()])
        for section, kind in (SINGLES | TABLES | LISTS).items()
    }

    assert rows == in_code


@pytest.mark.parametrize("section", Section)
def test_the_documented_section_numbers_match_the_code(section: Section) -> None:
    assert re.search(rf"\b{section.value} `{section.name.lower()}`", PAGE)


@pytest.mark.parametrize("kind", BinaryFrameKind)
def test_the_documented_frame_kinds_match_the_code(kind: BinaryFrameKind) -> None:
    assert f"{kind.value} {kind.name.lower()}" in PAGE


@pytest.mark.parametrize("message", [*wire.ServerMessage.__args__, *wire.ClientMessage.__args__])
def test_each_message_is_named_with_all_of_its_fields(message: type[msgspec.Struct]) -> None:
    config = message.__struct_config__
    assert f"`{config.tag}`" in PAGE or f'"op":"{config.tag}"' in PAGE
    for name in message.__struct_fields__:
        assert re.search(rf"[`\"{{, ]{name}[`\":}}, ]", PAGE), f"{config.tag}.{name}"


def test_the_figures_are_those_of_the_code() -> None:
    for phrase in (
        f"no `start` within {hub.START_TIMEOUT_S:.0f} s",
        f"handshakes were not finished within {peer.HANDSHAKE_TIMEOUT_S:.0f} s",
        f"a close was not acknowledged within {peer.CLOSE_TIMEOUT_S:.0f} s",
        f"a message of more than {wire.MAX_UPSTREAM_BYTES >> 10} KiB",
        f"≤ {wire.MAX_COMMAND_BYTES >> 10} KiB",
        f"close {admission.UNAUTHORISED}",
        f"data for {pace.DEMOTE_S:.0f} s (or has sent no `ack` for {pace.ACK_S:.0f} s)",
        f"no unsent data for {pace.PROMOTE_S:.0f} s",
        f"unsent data for {pace.EVICT_S:.0f} s, the engine closes",
        f"newest {publication.STATE_RING_SIZE} states",
        f"newest {publication.EVENT_RING_SIZE:,}",
        f"{COMMANDS_PER_SECOND:.0f} commands a second",
        f"{MESSAGES_PER_SECOND:.0f} messages a second",
        f"{FIRST_DELAY_S} s, 0.5 s, … {MAX_DELAY_S:.0f} s",
    ):
        assert phrase in PAGE, phrase
