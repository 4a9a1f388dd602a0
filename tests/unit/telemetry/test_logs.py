"""Logs become counted templates, even when the file is rotated, truncated or removed."""

import os
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from engine.observe.telemetry.logs import (
    MAX_LINE_BYTES,
    MAX_POLL_BYTES,
    MAX_TEMPLATE_CHARACTERS,
    MAX_TEMPLATES,
    LineAssembler,
    Tail,
    TemplateCounter,
    mask,
)


def test_mask_puts_a_typed_placeholder_for_each_variable_part() -> None:
    text = "user bob@example.org paid 12.50 from 10.0.0.7:443 for '/etc/passwd' at /srv/shop/a.py"

    assert mask(text) == "user <mail> paid <number> from <address> for <text> at <path>"


def test_mask_hides_identifiers() -> None:
    assert mask("order 0a1b2c3d4e5f failed") == "order <hex> failed"
    assert mask("id 123e4567-e89b-12d3-a456-426614174000") == "id <id>"


@given(st.text(max_size=2_000))
def test_a_template_is_one_short_line_without_control_characters(text: str) -> None:
    masked = mask(text)

    assert len(masked) <= MAX_TEMPLATE_CHARACTERS
    assert masked.isprintable() or all(c >= " " and c != "\x7f" for c in masked)
    assert "\n" not in masked


@given(st.lists(st.binary(max_size=30).filter(lambda b: b"\n" not in b)), st.randoms())
def test_lines_come_out_whole_however_they_are_cut(lines: list[bytes], random: object) -> None:
    data = b"".join(line + b"\n" for line in lines)
    assembler, found, offset = LineAssembler(), [], 0
    while offset < len(data):
        size = random.randint(1, 40)  # type: ignore[attr-defined]
        found += assembler.feed(data[offset : offset + size])
        offset += size

    assert found == lines


def test_too_long_a_line_is_dropped_once_and_the_next_one_kept() -> None:
    assembler = LineAssembler()

    found = assembler.feed(b"x" * (MAX_LINE_BYTES + 1))
    found += assembler.feed(b"x" * MAX_LINE_BYTES) + assembler.feed(b"x\nshort\n")

    assert found == [b"short"]
    assert assembler.dropped == 1


def test_counts_by_level_and_template() -> None:
    counter = TemplateCounter()
    for number in range(3):
        counter.count(b'{"level":"error","msg":"took %d ms","exception":"TimeoutError"}' % number)
    counter.count(b'{"level":"info","msg":"served"}')

    assert counter.take() == {
        ("error", "took <number> ms [TimeoutError]"): 3,
        ("info", "served"): 1,
    }
    assert counter.take() == {}


def test_keeps_a_bounded_number_of_templates_and_counts_the_rest() -> None:
    counter = TemplateCounter()
    letters = "abcdefghijklmnopqrstuvwxyz"
    for first in letters:
        for second in letters:
            counter.count(f'{{"level":"error","msg":"{first} {second}"}}'.encode())

    assert len(counter.take()) == MAX_TEMPLATES
    assert counter.overflowed == 26 * 26 - MAX_TEMPLATES


@given(st.binary(max_size=200))
def test_a_counter_takes_any_bytes(line: bytes) -> None:
    TemplateCounter().count(line)


def test_an_unknown_level_counts_as_unreadable() -> None:
    counter = TemplateCounter()
    counter.count(b'{"level":"restart payments","msg":"x"}')

    assert counter.take() == {}
    assert counter.unreadable == 1


def test_an_invalid_byte_loses_no_line() -> None:
    counter = TemplateCounter()
    counter.count(b'{"level":"error","msg":"K\xf6ln is closed"}')

    assert counter.take() == {("error", "K\ufffdln is closed"): 1}


def test_a_template_records_the_cause_found_in_its_lines() -> None:
    counter = TemplateCounter()
    counter.count(b'{"level":"error","msg":"write failed","exception":"OSError: [Errno 28] x"}')
    counter.count(b'{"level":"error","msg":"order 7 refused"}')
    first, second = (template for _, template in counter.take())

    assert (counter.cause_of(first), counter.cause_of(second)) == ("disk-full", "")
    counter.count(b'{"level":"error","msg":"order 7 refused"}')
    assert counter.cause_of(first) == "", "it belongs to the look in which it was counted"


def test_only_warnings_and_worse_yield_a_cause() -> None:
    for level, cause in {"info": "", "debug": "", "warning": "disk-full"}.items():
        counter = TemplateCounter()
        counter.add("info", "disk is full")
        counter.add(level, "disk is full")

        assert counter.cause_of("disk is full") == cause


def test_a_failing_monitored_service_is_not_an_external_cause() -> None:
    lines = {
        "500 Server Error: no for url: http://Payments:8080/charge": "",
        "getaddrinfo ENOTFOUND payments.shop.svc.cluster.local": "",
        "500 Server Error: no for url: http://api.pay.example/charge": "dependency-fails",
        "getaddrinfo ENOTFOUND api.pay.example": "name-not-resolved",
        "503 Server Error: no for url: https://orders.pay.com/v1": "dependency-fails",
    }
    for line, cause in lines.items():
        counter = TemplateCounter(["orders", "payments"])
        counter.add("error", line)
        ((_, template),) = counter.take()

        assert counter.cause_of(template) == cause, line


def test_a_long_line_is_truncated_around_its_cause() -> None:
    counter = TemplateCounter()
    for number, name in enumerate(("ann", "bob")):
        message = f"could not save report {number} of '{name}' " + "after all of its parts " * 12
        counter.add("error", f"{message}: java.io.IOException: No space left on device")
    ((_, template),) = counter.take()

    assert template.startswith("… ")
    assert template.endswith("java.io.IOException: No space left on device")
    assert len(template) <= MAX_TEMPLATE_CHARACTERS


def test_a_template_truncated_around_a_cause_contains_no_user_input() -> None:
    counter = TemplateCounter()
    secret = "password=hunter22 " * 30
    counter.add("error", f'review "{"ann was here " * 20}" {secret} lost: disk is full')
    ((_, template),) = counter.take()

    assert "disk is full" in template
    assert "ann" not in template
    assert "hunter" not in template


def test_a_tail_begins_at_the_end_and_follows_growth(tmp_path: Path) -> None:
    path = tmp_path / "a.log"
    path.write_bytes(b"old\n")
    tail = Tail(path)
    assert tail.poll() == []

    with path.open("ab") as file:
        file.write(b"one\ntw")
    assert tail.poll() == [b"one"]
    with path.open("ab") as file:
        file.write(b"o\n")

    assert tail.poll() == [b"two"]


def test_a_tail_survives_rotation_absence_and_truncation(tmp_path: Path) -> None:
    path = tmp_path / "a.log"
    tail = Tail(path)
    assert tail.poll() == []

    path.write_bytes(b"first\n")
    assert tail.poll() == [b"first"]
    path.rename(tmp_path / "a.log.1")
    assert tail.poll() == []
    path.write_bytes(b"second, longer than before\n")
    assert tail.poll() == [b"second, longer than before"]
    path.write_bytes(b"third\n")

    assert tail.poll() == [b"third"]


def test_a_tail_that_falls_behind_skips_and_reports_it(tmp_path: Path) -> None:
    path = tmp_path / "a.log"
    path.touch()
    tail = Tail(path)
    tail.poll()

    path.write_bytes(b"0123456789\n" * (MAX_POLL_BYTES // 11 * 3))
    lines = tail.poll()

    assert set(lines) == {b"0123456789"}
    assert tail.skipped_bytes > MAX_POLL_BYTES


def test_a_burst_keeps_its_first_line_and_its_last(tmp_path: Path) -> None:
    path = tmp_path / "a.log"
    path.touch()
    tail = Tail(path)
    tail.poll()

    frame = b"\tat shop.Discount.apply(Discount.java:41)\n"
    path.write_bytes(b"StackOverflowError\n" + frame * (MAX_POLL_BYTES // 20) + b"served\n")
    lines = tail.poll()

    assert (lines[0], lines[-1]) == (b"StackOverflowError", b"served")
    assert set(lines[1:-1]) == {frame.rstrip(b"\n")}
    assert sum(map(len, lines)) < MAX_POLL_BYTES


def test_what_a_dying_process_wrote_before_a_rotation_is_read(tmp_path: Path) -> None:
    path, old = tmp_path / "a.log", tmp_path / "a.log.1"
    path.touch()
    tail = Tail(path)
    tail.poll()

    path.write_bytes(b"heap is used up\n")
    path.rename(old)
    path.write_bytes(b"started again\n")
    assert tail.poll() == [b"heap is used up", b"started again"]
    with old.open("ab") as file:
        file.write(b"a last word\n")
    assert tail.poll() == [b"a last word"]
    with path.open("ab") as file:
        file.write(b"ready\n")
    path.unlink()
    path.write_bytes(b"a third one\n")

    assert tail.poll() == [b"ready", b"a third one"]
    assert tail.dropped == 0


def _open_files() -> int:
    return len(list(Path("/proc/self/fd").iterdir()))


def test_a_tail_holds_no_removed_file_and_never_more_than_two(tmp_path: Path) -> None:
    path = tmp_path / "a.log"
    before = _open_files()
    tail = Tail(path)
    tail.poll()
    for number in range(5):
        path.write_bytes(b"%d\n" % number)
        assert tail.poll() == [b"%d" % number]
        path.rename(tmp_path / f"a.log.{number}")
        assert _open_files() <= before + 2
    for old in tmp_path.iterdir():
        old.unlink()
    tail.poll()

    assert _open_files() == before


def test_a_pipe_or_directory_at_the_log_path_yields_nothing(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")

    assert Tail(tmp_path / "pipe").poll() == []
    assert Tail(tmp_path).poll() == []
