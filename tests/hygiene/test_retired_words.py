"""The check for retired words finds them in prose and names, and leaves citations alone."""

import pytest

from tests.hygiene.retired_words import FROZEN, ROOT, in_file, in_message, in_source, in_text


def test_prose_is_checked_but_citations_are_not():
    assert in_text("The teller\nlooks after it.") == ["teller", "looks after"]
    assert in_text('The field `mended_by` and the button "I look after it" recommend it.') == []


def test_top_level_names_and_docstrings_are_checked():
    source = 'MOST_ROWS = 1\nclass DoorKeeper:\n    """Start anew."""\n    mend: str\n'

    assert sorted(at for at, _ in in_source(source)) == [1, 2, 3]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("the swarm waits for your word", ["for your word"]),
        ("run `main.py freeze` anew", ["main.py freeze", "anew"]),
        ("main.py --traceback shows more", ["main.py --traceback"]),
        ("thawed", []),
        ("see teller/teller.err and the column mended_by", []),
        ("run .venv/bin/python main.py doctor", []),
        ("main.py injects both", []),
    ],
)
def test_messages_are_checked_but_stored_names_are_not(text: str, words: list[str]):
    assert in_message(text) == words


def test_literals_are_checked_also_inside_f_strings():
    source = (
        'a = "start it anew"\nb = f"{a}: the door is {\'in vain\'}"\nc = f"{a}/teller.err here"\n'
    )

    assert list(in_source(source)) == [(1, "anew"), (2, "door"), (2, "in vain")]


def test_a_frozen_text_exempts_only_itself():
    assert in_message("not mended, so start anew", ["not mended"]) == ["anew"]


def test_comments_in_other_files_are_checked():
    assert list(in_file("a.yaml", "a: 1\n# the doors\n")) == ["a.yaml:2: doors"]


@pytest.mark.parametrize(("path", "text"), [(path, it) for path in FROZEN for it in FROZEN[path]])
def test_each_frozen_text_is_still_needed(path: str, text: str):
    others = [it for it in FROZEN[path] if it != text]

    assert list(in_file(path, (ROOT / path).read_text(), others))
