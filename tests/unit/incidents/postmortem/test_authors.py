"""The JSON export keeps the released names of a timeline's authors, and documents translate them."""

from pathlib import Path

from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.timeline import format_authors
from tests.cluster_harness import CHECKOUT
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger


def test_the_agents_as_a_whole_keep_their_stored_name(tmp_path: Path) -> None:
    history = IncidentHistory(write_ledger(fixed_crash(), tmp_path), tmp_path / "cache")
    history.all()

    closed = history.postmortem(CHECKOUT).timeline[-1]

    assert closed.who == ("council",)
    assert format_authors(closed.who) == "agents"
