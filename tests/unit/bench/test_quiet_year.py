"""Growth of the ledger and of startup work over a year, measured by counts instead of time."""

from pathlib import Path

from engine.consensus.ledger.snapshot import snapshot_path
from engine.core.types import StateDigestReported
from lab.bench.quiet_year import QuietYear, ReplayedLedger

PERIOD = 64
DAYS = 20


def test_a_start_replays_only_the_entries_after_the_newest_snapshot(tmp_path: Path) -> None:
    path = tmp_path / "ledger.sqlite"
    year = QuietYear(path, PERIOD)
    year.live(DAYS)
    head = year.replayed_ledger.store.head[0]
    state = year.replayed_ledger.replay.state()
    year.replayed_ledger.store.close()

    quick = ReplayedLedger(path, year.genesis, PERIOD)
    snapshot_path(path).unlink()
    whole = ReplayedLedger(path, year.genesis, PERIOD)

    assert quick.applied == head - quick.keeper.kept < 2 * PERIOD
    assert whole.applied == head > DAYS * 29
    assert quick.replay.state() == whole.replay.state() == state


def test_state_digests_add_only_a_few_entries_per_period(tmp_path: Path) -> None:
    year = QuietYear(tmp_path / "ledger.sqlite", PERIOD)
    year.live(DAYS)

    entries = list(year.replayed_ledger.store.read_all())
    sums = sum(
        StateDigestReported.__struct_config__.tag.encode() in entry.batch[0] for entry in entries
    )

    assert sums == 4 * (len(entries) // PERIOD)
