"""The undo ledger stays readable after a crash."""

from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from chaos.faults.fault import InjectionState, KillService
from chaos.faults.undo import UndoEntry, UndoLedger, UndoState, latest_entries
from engine.core.types import InstanceId

FAULT = KillService("payments")
MARK = InjectionState(InstanceId(7, 8, "1.0.0"))


def entry(fault_id: str, state: UndoState) -> UndoEntry:
    return UndoEntry(fault_id, FAULT, MARK, state)


def test_a_fault_is_open_from_before_its_injection_until_it_is_undone(tmp_path: Path) -> None:
    path = tmp_path / "undo.jsonl"
    ledger = UndoLedger(path)
    open_after = []
    for state in UndoState:
        ledger.write(entry("a", state))
        open_after.append([open_entry.id for open_entry in UndoLedger(path).open_entries()])

    assert open_after == [["a"], ["a"], []]
    assert path.stat().st_mode & 0o777 == 0o600


def test_a_torn_last_line_is_dropped_and_what_follows_still_counts(tmp_path: Path) -> None:
    path = tmp_path / "undo.jsonl"
    UndoLedger(path).write(entry("a", UndoState.INJECTED))
    whole = path.read_bytes()
    path.write_bytes(whole + whole[: len(whole) // 2])

    ledger = UndoLedger(path)
    ledger.write(entry("b", UndoState.INJECTING))

    assert [found.id for found in UndoLedger(path).open_entries()] == ["a", "b"]


@given(st.binary(max_size=200), st.integers(0, 400))
def test_no_damage_hides_an_open_fault_that_has_its_own_line(garbage: bytes, length: int) -> None:
    import msgspec

    line = msgspec.json.encode(entry("a", UndoState.INJECTED)) + b"\n"

    found = latest_entries(garbage + b"\n" + line + line[: min(length, len(line) - 1)])

    assert found["a"].state is UndoState.INJECTED
