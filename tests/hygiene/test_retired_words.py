"""The check for retired words finds them in prose and names, and leaves citations alone."""

from tests.hygiene.retired_words import in_source, in_text


def test_prose_is_checked_but_citations_are_not():
    assert in_text("The teller\nlooks after it.") == ["teller", "looks after"]
    assert in_text('The field `mended_by` and the button "I look after it" recommend it.') == []


def test_top_level_names_and_docstrings_are_checked():
    source = 'MOST_ROWS = 1\nclass DoorKeeper:\n    """Start anew."""\n    mend: str\n'

    assert sorted(at for at, _ in in_source(source)) == [1, 2, 3]
