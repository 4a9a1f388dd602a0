"""Parsing of the ``stat`` files of processes and of the host."""

import pytest

from engine.core.procfs.stat import (
    CpuTimes,
    ProcessStat,
    parse_boot_time_s,
    parse_cpu_times,
    parse_process_stat,
    parse_process_state,
)
from engine.observe.host.procfs import MAX_HOST_STAT_BYTES
from tests.parser_limits import assert_held_at_its_limit

HOST_STAT = (
    b"cpu  1 2 4 8 16 32 64 128 256 512\ncpu0 1 2 4 8 16 32 64 128 256 512\n"
    b"intr 9 0 0\nbtime 1700000000\nprocesses 5\n"
)


def stat_file(name: bytes = b"api", state: bytes = b"S") -> bytes:
    """Return a ``stat`` file in which each number is its own field number in proc(5)."""
    return b"42 (%s) %s %s\n" % (name, state, b" ".join(b"%d" % it for it in range(4, 53)))


@pytest.mark.parametrize(
    ("stored", "name"),
    [
        (b"api", "api"),
        (b"", ""),
        (b"Web Content", "Web Content"),
        (b"(sd-pam)", "(sd-pam)"),
        (b"a) T 1 (b", "a) T 1 (b"),
        (b"two\nlines", "two\nlines"),
        (b"th\xc3", "th\ufffd"),
    ],
)
def test_fields_are_found_after_any_command_name(stored: bytes, name: str) -> None:
    assert parse_process_state(stat_file(stored)) == "S"
    assert parse_process_stat(stat_file(stored)) == ProcessStat(
        pid=42,
        name=name,
        state="S",
        parent_pid=4,
        process_group=5,
        cpu_ticks=14 + 15,
        children_cpu_ticks=16 + 17,
        threads=20,
        start_ticks=22,
        resident_pages=24,
    )


@pytest.mark.parametrize(("state", "has_exited"), [(b"Z", True), (b"X", True), (b"T", False)])
def test_zombies_and_dead_processes_have_exited(state: bytes, has_exited: bool) -> None:
    stat = parse_process_stat(stat_file(state=state))

    assert stat is not None
    assert stat.has_exited is has_exited


def test_a_truncated_file_never_gives_a_wrong_value() -> None:
    process = stat_file(b"a) Test")
    for parse, content in (
        (parse_process_stat, process),
        (parse_process_state, process),
        (parse_cpu_times, HOST_STAT),
        (parse_boot_time_s, HOST_STAT),
    ):
        assert {parse(content[:end]) for end in range(len(content))} == {None, parse(content)}


@pytest.mark.parametrize(
    "content", [b"1 " * 60, stat_file().replace(b" 22 ", b" x "), stat_file(state=b"\xff")]
)
def test_malformed_content_gives_none(content: bytes) -> None:
    assert parse_process_stat(content) is None


def test_cpu_times_count_io_wait_as_idle_and_do_not_count_guests_twice() -> None:
    assert parse_cpu_times(HOST_STAT) == CpuTimes(total_ticks=255, idle_ticks=24, steal_ticks=128)


def test_the_boot_time_is_found() -> None:
    assert parse_boot_time_s(HOST_STAT) == 1_700_000_000


def test_the_search_for_the_boot_time_is_linear() -> None:
    assert_held_at_its_limit(
        parse_boot_time_s, lambda share: b"\nbtime 1 " * int(share * MAX_HOST_STAT_BYTES / 9)
    )
