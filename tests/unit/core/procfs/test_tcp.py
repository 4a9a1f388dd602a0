"""Parsing of the TCP tables."""

import ipaddress
import struct
from itertools import repeat

import pytest

from engine.core.procfs.tcp import TcpState, parse_tcp_rows, parse_tcp_sockets
from engine.observe.checks.host.tables import busiest_destination
from engine.observe.host.procfs import MAX_TCP_ROW_LENGTH, MAX_TCP_ROWS
from tests.parser_limits import assert_held_at_its_limit

HEADER = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"


def table_row(
    host: str = "127.0.0.1", port: int = 8080, state: str = "0A", peer: str = "10.0.0.2"
) -> str:
    """Return a row as the kernel prints it, with the peer's port 5432, user 1000 and inode 4711."""
    local, remote = (
        "".join(f"{word:08X}" for (word,) in struct.iter_unpack("=I", it.packed))
        for it in map(ipaddress.ip_address, (host, peer))
    )
    return (
        f"   0: {local}:{port:04X} {remote}:1538 {state} 00000000:00000000 00:00000000 00000000"
        "  1000        0 4711 1 0000000000000000 100 0 0 10 0\n"
    )


def test_a_row_gives_the_addresses_the_state_and_the_owner() -> None:
    (found,) = parse_tcp_sockets([HEADER, table_row(state="01")])

    assert (found.local, found.remote) == (("127.0.0.1", 8080), ("10.0.0.2", 5432))
    assert (found.local_port, found.uid, found.inode) == (8080, 1000, 4711)
    assert found.state is TcpState.ESTABLISHED


@pytest.mark.parametrize(
    ("bound", "host"),
    [
        ("0.0.0.0", "0.0.0.0"),
        ("::", "::"),
        ("::1", "::1"),
        ("2001:db8::8:800:200c:417a", "2001:db8::8:800:200c:417a"),
        ("::ffff:192.0.2.7", "192.0.2.7"),
        ("::ffff:0.0.0.0", "0.0.0.0"),
    ],
)
def test_addresses_are_decoded_and_mapped_ones_become_ipv4(bound: str, host: str) -> None:
    assert [it.local.host for it in parse_tcp_sockets([table_row(bound)])] == [host]


@pytest.mark.parametrize("state", TcpState)
def test_sockets_are_selected_by_state(state: TcpState) -> None:
    lines = [table_row(state=it) for it in TcpState]

    assert [it.state for it in parse_tcp_sockets(lines, {state})] == [state]
    assert [it.state for it in parse_tcp_rows(lines)] == list(TcpState)


def test_a_truncated_row_never_gives_a_wrong_value() -> None:
    row = table_row()
    for parse in (parse_tcp_sockets, parse_tcp_rows):
        assert set(parse(row[:end] for end in range(len(row)))) == set(parse([row]))


@pytest.mark.parametrize(
    "line",
    ["", HEADER, table_row(state="FF"), table_row().replace("1F90", "1G90"), "\ufffd " * 20],
)
def test_malformed_rows_are_skipped(line: str) -> None:
    assert [*parse_tcp_sockets([line]), *parse_tcp_rows([line])] == []


def test_rows_are_parsed_on_demand() -> None:
    assert next(parse_tcp_sockets(repeat(table_row()), {TcpState.LISTEN})).inode == 4711


def test_the_largest_table_is_parsed_in_linear_time() -> None:
    row = table_row().rjust(MAX_TCP_ROW_LENGTH)

    assert_held_at_its_limit(
        lambda lines: list(parse_tcp_sockets(lines)),
        lambda share: [row] * int(share * MAX_TCP_ROWS),
    )


def test_mapped_and_plain_connections_count_for_the_same_destination() -> None:
    rows = [table_row(state="01"), table_row("::ffff:10.0.0.1", 8081, "01", "::ffff:10.0.0.2")]

    assert busiest_destination(rows, range(8000, 9000)) == ("10.0.0.2 port 5432", 2)
