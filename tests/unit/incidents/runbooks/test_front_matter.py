"""Parsing of YAML front matter that a formatter has wrapped."""

import pytest

from engine.reports.incidents.runbooks.markdown import parse_runbook

TITLE = "Billing is slow when the pool is empty"


@pytest.mark.parametrize(
    "written",
    [
        ">-\n  Billing is slow when\n  the pool is empty",
        "|2 # wrapped\n  Billing is slow when\n\n  the pool is empty",
        "Billing is slow when\n  the pool is empty",
        '"Billing is slow when\n  the pool is empty"',
        "\n  'Billing is slow when\n  the pool is empty'",
    ],
)
def test_a_wrapped_title_is_read_whole(written):
    entry = parse_runbook("a.md", f"---\ntitle: {written}\nservice: billing\n---\nText")

    assert (entry.title, entry.services) == (TITLE, ("billing",))


@pytest.mark.parametrize("written", ["[\n  billing,\n  db,\n]", "\n- billing\n# old\n- db"])
def test_a_wrapped_list_is_read_whole(written):
    assert parse_runbook("a.md", f"---\nservices: {written}\n---\nText").services == (
        "billing",
        "db",
    )
