"""A line's severity comes from its level or from its format."""

import pytest

from engine.core.truncate import truncate_log_line
from engine.observe.telemetry.severity import (
    HIGH_SEVERITY,
    LOW_SEVERITY,
    WARNING_SEVERITY,
    is_frame,
    looks_like_failure,
    severity_rank,
)
from engine.observe.telemetry.templates import TemplateMiner, mask_variables


@pytest.mark.parametrize(
    ("word", "loudness"),
    [
        ("ERROR", HIGH_SEVERITY),
        ("[error]", HIGH_SEVERITY),
        ("E", HIGH_SEVERITY),
        ("SEVERE", HIGH_SEVERITY),
        ("Fehler", HIGH_SEVERITY),
        ("ОШИБКА", HIGH_SEVERITY),
        ("错误", HIGH_SEVERITY),
        ("17", HIGH_SEVERITY),
        ("50", HIGH_SEVERITY),
        ("WARN", WARNING_SEVERITY),
        ("Warnung", WARNING_SEVERITY),
        ("13", WARNING_SEVERITY),
        ("40", WARNING_SEVERITY),
        ("30", LOW_SEVERITY),
        ("INFO", LOW_SEVERITY),
        ("9", LOW_SEVERITY),
        ("", LOW_SEVERITY),
        ("error" * 100, LOW_SEVERITY),
    ],
)
def test_words_and_numbers_for_levels(word: str, loudness: int) -> None:
    assert severity_rank(word) == loudness


@pytest.mark.parametrize(
    "line",
    [
        "java.lang.NullPointerException: order 8812",
        "Caused by: java.io.IOException: closed",
        "Traceback (most recent call last):",
        "KeyError: 'currency'",
        "panic: runtime error: index out of range [5] with length 2",
        "thread 'main' panicked at src/main.rs:3:5",
        "System.NullReferenceException: Object reference not set",
        "TypeError: undefined is not a function",
        "2026-01-02 03:04:05 ERROR ledger is closed",
        "[ERROR] ledger is closed",
        "E0102 03:04:05 1 ledger.go:77] closed",
        "fatal: no ledger",
        "エラー: 台帳に接続できません",
    ],
)
def test_lines_that_have_the_form_of_a_failure(line: str) -> None:
    assert looks_like_failure(mask_variables(line))


@pytest.mark.parametrize(
    "line",
    [
        "served 17 requests without error",
        "errorCount: 0",
        "numErrors=0",
        "ErrorHandlerRegistry is ready",
        'note "java.lang.OutOfMemoryError: ERROR"',
        "comment=ERROR",
        "GET /errors/500 took 3 ms",
        "meet at noon (or later)",
    ],
)
def test_ordinary_lines_do_not_look_like_failures(line: str) -> None:
    assert not looks_like_failure(mask_variables(line))


@pytest.mark.parametrize(
    "line",
    [
        "\tat shop.pay.Ledger.book(Ledger.java:77)",
        "at java.lang.Thread.sleep(java.base@17.0.9/Native Method)",
        "   at Shop.Ledger.Book(Order order) in /src/Ledger.cs:line 77",
        "    at Object.<anonymous> (/app/ledger.js:77:12)",
        "    at async /app/ledger.js:77:12",
        '  File "/app/ledger.py", line 77, in book',
        "\t... 12 more",
        " 5: 0x7fbe738fbd65  [/lib/x86_64-linux-gnu/libnode.so.108]",
        "#3  0x00007fbe738fbd65 in abort () from /lib/libc.so.6",
        "goroutine 71 [running]:",
        "\tfrom /app/ledger.rb:77:in 'book'",
    ],
)
def test_a_frame_alone_is_no_failure(line: str) -> None:
    assert is_frame(line)
    assert is_frame(mask_variables(line))
    assert not looks_like_failure(mask_variables(line))


@pytest.mark.parametrize(
    "line", ["at noon (or later)", "at last", "File is closed", "from 12 to 14"]
)
def test_a_sentence_is_no_frame(line: str) -> None:
    assert not is_frame(line)


def test_a_template_keeps_the_form_of_its_first_line() -> None:
    miner = TemplateMiner()
    numbers = [miner.number(f"KeyError: order {n} is gone") for n in range(5)]

    assert len(set(numbers)) == 1
    assert miner.is_failure(numbers[0])
    assert not miner.is_failure(miner.number("served order 7"))
    assert not miner.is_failure(0)


def test_a_truncated_native_frame_is_still_a_frame() -> None:
    line = mask_variables(f"6: 0x7fbe738fbd65 heap::Collect({'heap::Space, ' * 20})")
    assert is_frame(truncate_log_line(line, 120))
