"""The stored results of the lab's commands, including those of earlier releases."""

from lab.harness.results import Result, ResultStore
from lab.harness.table import format_table
from lab.prevention.scoring import Run
from lab.scorecard.recording import Recording, Visit
from lab.soak.progress import SoakProgressFile


def test_a_result_is_read_as_it_was_stored_until_it_is_discarded(tmp_path):
    store = ResultStore(tmp_path / "vps", Run)
    result = Result("abc", "logs", Run(started_at=1.0, failures=(Visit(2.0, "home", "500"),)))
    store.save("control", result)
    assert store.load("control") == result
    store.discard("control")
    assert store.load("control") is None


def test_a_damaged_result_counts_as_missing(tmp_path):
    (tmp_path / "cut.json").write_text("{")
    (tmp_path / "other.json").write_text('{"commit": "", "logs": "", "recording": 1}')
    store = ResultStore(tmp_path, Recording)
    assert (store.load("cut"), store.load("other")) == (None, None)


def test_a_released_prevention_result_is_readable(tmp_path):
    (tmp_path / "control.json").write_text('{"started_at":1.5,"failures":[[2.0,"api","500",0.1]]}')
    result = ResultStore(tmp_path, Run).load("control")
    assert result.recording == Run(started_at=1.5, failures=(Visit(2.0, "api", "500", 0.1),))


def test_the_fault_that_a_released_soak_test_left_is_still_undone(tmp_path):
    (tmp_path / "day.v2-1f.json").write_text('{"results":{},"standing":"rm dump"}')
    assert SoakProgressFile(tmp_path / "day.v2-1f.json").sofar.pending_undo == "rm dump"


def test_a_table_is_aligned_or_markdown():
    rows = [("name", "n"), ("a", "100")]
    assert format_table(rows) == ["name  n", "a     100"]
    assert format_table(rows, markdown=True) == ["| name | n |", "| --- | --- |", "| a | 100 |"]
