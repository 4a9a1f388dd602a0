"""Discovery does a bounded amount of work on each line of a possible log."""

from unittest.mock import Mock

from engine.config.discovery import log_selection


def test_only_the_start_of_a_long_line_is_examined(monkeypatch):
    pattern = Mock(wraps=log_selection._SENTENCE)
    monkeypatch.setattr(log_selection, "_SENTENCE", pattern)

    assert not log_selection.looks_like_log(b"x" * 10_000)
    assert log_selection.looks_like_log(b"imported " + b"x" * 10_000)
    assert [len(it.args[0]) for it in pattern.match.call_args_list] == [4_096, 4_096]
