"""A timeline calls an event the first only if no such event precedes it."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from engine.reports.incidents.postmortem.builder import _timeline
from engine.reports.incidents.postmortem.history import IncidentHistory
from tests.cluster_harness import CHECKOUT
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger


def test_no_report_of_an_agent_is_called_the_first(tmp_path: Path) -> None:
    history = IncidentHistory(write_ledger(fixed_crash(), tmp_path), tmp_path / "cache")
    history.all()

    texts = {it.text.partition(":")[0] for it in history.postmortem(CHECKOUT).timeline}

    assert {it for it in texts if it.startswith("detected")} == {"detected it"}


@pytest.mark.parametrize(("failed_ms", "which"), [(900, "the first"), (1_200, "a")])
def test_only_a_failure_before_the_detection_is_the_first(failed_ms: int, which: str) -> None:
    gathered = Mock(record=[], phrases={}, opened_ms=1_000)
    gathered.state_machine.genesis.f = 1

    (moment,) = _timeline(gathered, Mock(bad=[(failed_ms, 0)], subject="checkout"))

    assert moment.text == f"measured {which} failed checkout request"
