"""A line is as loud as its level says, or as its form does."""

import pytest

from engine.telemetry.severity import LOUD, QUIET, UNEASY, has_form_of_failure, is_frame, of_level
from engine.telemetry.templates import TemplateMiner, typed


@pytest.mark.parametrize(
    ("word", "loudness"),
    [
        ("ERROR", LOUD),
        ("[error]", LOUD),
        ("E", LOUD),
        ("SEVERE", LOUD),
        ("Fehler", LOUD),
        ("ОШИБКА", LOUD),
        ("错误", LOUD),
        ("17", LOUD),
        ("50", LOUD),
        ("WARN", UNEASY),
        ("Warnung", UNEASY),
        ("13", UNEASY),
        ("40", UNEASY),
        ("30", QUIET),
        ("INFO", QUIET),
        ("9", QUIET),
        ("", QUIET),
        ("error" * 100, QUIET),
    ],
)
def test_words_and_numbers_for_levels(word: str, loudness: int) -> None:
    assert of_level(word) == loudness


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
    assert has_form_of_failure(typed(line))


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
def test_lines_that_do_not(line: str) -> None:
    assert not has_form_of_failure(typed(line))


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
        "goroutine 71 [running]:",
        "\tfrom /app/ledger.rb:77:in 'book'",
    ],
)
def test_a_frame_alone_is_no_failure(line: str) -> None:
    assert is_frame(line)
    assert is_frame(typed(line))
    assert not has_form_of_failure(typed(line))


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
