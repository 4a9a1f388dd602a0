"""An instance is backed up while running, lost and restored, and then closes its open incident.

The instance itself starts from a backup that an earlier release made.
"""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from engine.server.data_dir.contents import usage_by_file
from engine.server.data_dir.snapshot import files_below
from tests.fleet.commands import by_hand
from tests.fleet.stored import FORMATS, GoingOn, run, unpacked

pytestmark = [pytest.mark.fleet, pytest.mark.world]


def is_open(cluster: GoingOn) -> bool:
    """Check whether the console shows an open incident."""
    return cluster.timeline_text.count("  triggered  ") > cluster.timeline_text.count(
        "closed        mine/"
    )


@pytest.fixture
def ends() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def test_a_restored_instance_continues_and_closes_the_open_incident(
    tmp_path: Path, ends: ExitStack
) -> None:
    stored = unpacked(FORMATS[1], tmp_path)
    backup, restored = tmp_path / "mine.backup", stored / "restored"
    released = run(stored, "admin", "restore", str(stored / "run.backup"), str(stored / "released"))
    lost = GoingOn(stored, "released")
    ends.callback(lost.kill)
    by_hand(lambda: "swarm         ready" in lost.timeline_text, 40, f"ready: {lost.timeline_text}")
    lost.page("firing")
    by_hand(lambda: is_open(lost), 40, lost.timeline_text)

    backup_output = run(stored, "admin", "backup", "--data-dir", str(lost.paths.root), str(backup))
    found = usage_by_file(files_below(lost.paths.root))
    # Decisions after this point are lost.
    lost.page("resolved")
    by_hand(lambda: not is_open(lost), 60, lost.timeline_text)
    lost.kill()
    restore_output = run(stored, "admin", "restore", str(backup), str(restored))
    *_, following = restore_output.splitlines()
    again = GoingOn(stored, "restored", *following.split("main.py ")[1].split())
    ends.callback(again.stop)

    assert "1 incident open" in released
    assert "the backup contains private keys" in backup_output
    assert [it.name for it in found if it.kind is None] == []
    assert [it.name for it in found if it.is_over] == []
    assert "1 incident open" in restore_output
    by_hand(
        lambda: "swarm         ready" in again.timeline_text, 40, f"ready: {again.timeline_text}"
    )
    again.page("resolved")
    by_hand(lambda: not is_open(again), 60, again.timeline_text)
    genesis, ledger = again.paths.genesis, again.paths.engine_ledger
    proof = run(stored, "admin", "verify", "--unsealed", "--trust", str(genesis), str(ledger))
    assert "hash chain and signatures are valid" in proof
    assert not list(again.paths.engine.glob("evidence/*"))
