"""Service names in a fleet are unique, whichever node joins first."""

from engine.server.nodes.names import resolve_name_conflicts, unique_service_name

TEXT = """\
name = "db1"

[[service]]             # supervisord
name = "search"
health = "http://127.0.0.1:1/"

[[service]]
name = "front"
calls = ["search"]
"""


def test_a_conflicting_new_service_gets_its_node_name_as_a_suffix() -> None:
    assert unique_service_name("search", "db1", {"search": "web1"}) == "search-db1"
    assert unique_service_name("search", "db1", {"search": "db1"}) == "search"
    assert unique_service_name("search", "db1", {}) == "search"


def test_the_suffix_also_applies_to_callers_and_is_dropped_when_the_conflict_ends() -> None:
    apart = resolve_name_conflicts(TEXT, "db1", {"search": "web1", "front": "db1"})

    assert apart == TEXT.replace('"search"', '"search-db1"')
    assert resolve_name_conflicts(apart, "db1", {"search": "web1", "search-db1": "db1"}) == apart
    assert resolve_name_conflicts(apart, "db1", {"search": "db1"}) == TEXT
    assert resolve_name_conflicts(TEXT, "db1", {"search": "db1"}) == TEXT
