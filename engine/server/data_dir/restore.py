"""Restores a data directory from a backup, without repeating votes or fixes made after the backup."""

from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple

from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.bootstrap import check_pins
from engine.consensus.effects import MinViewRecord
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.ledger.integrity import ledger_damage
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.sqlite import LedgerDamaged, SqliteLedger
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.vote_log import VoteLog, VotesDamaged
from engine.core.codec import Malformed
from engine.core.io.files import atomic_directory
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Verifier
from engine.remediation.actuator.journal import ActionJournal
from engine.server.data_dir.archive import BackupHeader, open_backup_reader
from engine.server.data_dir.backup import Progress, check_free_space, cumulative_progress
from engine.server.data_dir.lost_actions import note_lost_actions


class RestoreResult(NamedTuple):
    """A summary of a restored backup."""

    heading: BackupHeader
    entries: int
    """The number of entries in the longest ledger."""
    open_incidents: int
    lost_actions: int
    """The number of steps that may have been executed after the backup, with an unknown outcome."""
    frozen: bool
    """Whether automation was frozen when the backup was taken."""
    ledger_damage: str = ""
    """A description of damage in the engine's ledger. It can be non-empty only after a forced restore."""


def restore(
    archive: Path, data_dir: Path, now_ms: int, on_progress: Progress, *, force: bool = False
) -> RestoreResult:
    """Create a data directory from a backup archive, atomically.

    With ``force``, the backup is restored even if the engine's ledger in it has a gap or other damage.

    Raises:
        Malformed: The directory is not empty, the clock is behind the backup's time, or the file is
            not an intact backup.
    """
    if data_dir.exists() and (not data_dir.is_dir() or any(data_dir.iterdir())):
        raise Malformed(
            f"{data_dir} is not empty; specify a new directory, because a restore never overwrites data"
        )
    with open_backup_reader(archive) as backup:
        heading = backup.heading
        if now_ms <= heading.made_ms:
            raise Malformed(
                f"{archive}: the backup's time is "
                f"{(heading.made_ms - now_ms) // 1000 + 1} s ahead of this machine's "
                "clock; set the clock first, or the agents would reuse the counters of "
                "messages that they have signed"
            )
        data_dir.parent.mkdir(parents=True, exist_ok=True)
        check_free_space(data_dir.parent, heading.size)
        with atomic_directory(data_dir) as scratch:
            paths = DataPaths(scratch).make()
            # Unpacking is half of the progress. Replaying the log takes about as long.
            backup.unpack(
                scratch,
                cumulative_progress(heading.size, lambda done, all_: on_progress(done, 2 * all_)),
            )
            damage = _ledger_damage(paths)
            if damage and not force:
                raise Malformed(
                    f"{archive}: the engine's ledger in this backup is damaged: {damage}. Nothing was "
                    "restored. Use another backup, or add --force if agents still have the entries."
                )
            _abandon_old_views(paths, view=now_ms)
            return _replay_restored(paths, heading, now_ms, on_progress)._replace(
                ledger_damage=damage
            )


def _ledger_damage(paths: DataPaths) -> str:
    if not paths.engine_ledger.exists():
        return ""
    damage = ledger_damage(paths.engine_ledger, genesis_file.read(paths.genesis))
    return damage.replace(f"{paths.root}/", "")


def _abandon_old_views(paths: DataPaths, view: int) -> None:
    """Keep restored agents from voting again in consensus views (leader terms) used since the backup.

    The records of those votes are lost, so each agent must skip ahead to the view number ``view``,
    which is the current Unix time in milliseconds. A view change takes at least about 100 ms, so no
    view has reached that number, and each restore also skips the views that followed the previous
    one.
    """
    for votes in sorted(paths.agents.glob("*/votes")):
        try:
            log = VoteLog(votes, may_begin=False)
        except VotesDamaged:
            continue  # The agent will refuse to start and explain the fix.
        try:
            log.append((MinViewRecord(view),))
        finally:
            log.close()


def _replay_restored(
    paths: DataPaths, heading: BackupHeader, now_ms: int, on_progress: Progress
) -> RestoreResult:
    """Replay the restored ledgers, mark fixes that may have run since the backup, and return a summary."""
    genesis, verifier = genesis_file.read(paths.genesis), Ed25519Verifier()
    rules, manifest = check_pins(genesis, paths.policy, paths.manifest)
    state_machine = IncidentStateMachine(
        genesis, rules, manifest, verifier, make_evidence_checker(verifier)
    )
    replay = Replay(state_machine)
    ledgers = [paths.engine_ledger, *sorted(paths.agents.glob("*/ledger.sqlite"))]
    for path in filter(Path.exists, ledgers):
        # The owner of a damaged ledger reports that when it starts, and can fetch it from the others.
        with (
            suppress(LedgerDamaged),
            closing(SqliteLedger(path, genesis, detach_after_gap=path == ledgers[0])) as ledger,
        ):
            # An agent's ledger may be longer than the engine's, and may lack its oldest entries.
            head, last = replay.epochs.head, ledger.head[0]
            if ledger.chain_at(head[0]) == head[1]:
                for entry in ledger.read_all(head[0] + 1):
                    replay.apply(entry)
                    on_progress(last + entry.sequence_number, 2 * last)
    with closing(ActionJournal(paths.actuator / "journal.sqlite")) as journal:
        return RestoreResult(
            heading=heading,
            entries=replay.epochs.head[0],
            open_incidents=len(list(state_machine.open_incidents)),
            lost_actions=note_lost_actions(state_machine, journal, now_ms),
            frozen=journal.frozen,
        )
