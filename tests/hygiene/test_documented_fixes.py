"""The table of faults in docs/how-to/fixes.md agrees with the action catalogue."""

from typing import NamedTuple

import pytest

from engine.consensus.cluster.catalogues import NEWEST, ActionRule
from tests.hygiene.test_repository import REPOSITORY


class Row(NamedTuple):
    """The cells of one row that the catalogue determines."""

    action: str
    risk: str
    approval: str


def documented_rows() -> list[Row]:
    """Return the rows of the page's first table that name an action."""
    blocks = (REPOSITORY / "docs/how-to/fixes.md").read_text(encoding="utf-8").split("\n\n")
    table = next(it for it in blocks if it.startswith("|"))
    cells = ([it.strip(" `") for it in line.split("|")[3:-1]] for line in table.splitlines()[2:])
    return [row for row in map(Row._make, cells) if row.action]


def test_the_table_has_exactly_the_actions_of_the_catalogue() -> None:
    assert {it.action for it in documented_rows()} == {it.action for it in NEWEST.rules}


@pytest.mark.parametrize("rule", NEWEST.rules, ids=lambda it: it.action)
def test_an_actions_first_row_has_the_risk_of_the_catalogue(rule: ActionRule) -> None:
    row = next(it for it in documented_rows() if it.action == rule.action)
    stateful = "" if rule.risk_if_stateful is rule.risk else f" ({rule.risk_if_stateful})"

    assert row.risk == f"{rule.risk}{stateful}"


def test_an_action_that_always_needs_approval_is_marked() -> None:
    approval_actions = {it.action for it in NEWEST.rules if it.always_asks}

    assert {it.approval for it in documented_rows() if it.action in approval_actions} == {"always"}
