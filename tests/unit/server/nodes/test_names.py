"""No two services of a fleet are called the same, whichever machine comes first."""

from engine.server.nodes.names import renamed, told_apart

TEXT = """\
name = "db1"

[[service]]             # supervisord
name = "search"
health = "http://127.0.0.1:1/"

[[service]]
name = "front"
calls = ["search"]
"""


def test_the_newcomer_gets_the_name_of_its_place() -> None:
    assert told_apart("search", "db1", {"search": "web1"}) == "search-db1"
    assert told_apart("search", "db1", {"search": "db1"}) == "search"
    assert told_apart("search", "db1", {}) == "search"


def test_it_is_called_so_by_its_callers_too_and_as_before_once_the_other_has_gone_or_come_here() -> (
    None
):
    apart = renamed(TEXT, "db1", {"search": "web1", "front": "db1"})

    assert apart == TEXT.replace('"search"', '"search-db1"')
    assert renamed(apart, "db1", {"search": "web1", "search-db1": "db1"}) == apart
    assert renamed(apart, "db1", {"search": "db1"}) == TEXT
    assert renamed(TEXT, "db1", {"search": "db1"}) == TEXT
