"""Builds a replayable recording from the ledger and the agents' journals in a data directory."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.agents.recording.file import (
    IncidentRecording,
    RecordedEntry,
    RecordedInput,
    require_size,
)
from engine.agents.recording.journal import DIRECTORY, read_journal
from engine.config.loader import EngineSettings, demo_settings_of, settings_of
from engine.consensus.clients import ClientTable
from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.types import (
    AgentId,
    EntryTimes,
    EvidenceSaved,
    FactsRecorded,
    ImpactMeasured,
    ProbeSummary,
    StateDigestReported,
)
from engine.observe.changes.store.change_log import read_changes
from engine.reports.incidents.bootstrap_files import read_bootstrap_files
from engine.reports.incidents.replay import read_stamped
from engine.reports.incidents.replay_frames import Stamped

BASELINE_MS = 180_000
"""How much telemetry from before its start a recording has."""
MAX_CHANGES = 200
_INFORMATIONAL = (
    EntryTimes | EvidenceSaved | FactsRecorded | ImpactMeasured | ProbeSummary | StateDigestReported
)
"""The operations on which no decision depends."""


class RecordingSource:
    """The data directory of a running or stopped instance, from which recordings are built."""

    def __init__(self, directory: Path, release: str) -> None:
        """Read the instance's ledger and settings. ``release`` is this program's version.

        Raises:
            Malformed: The ledger, the policy, the fleet or the settings cannot be read.
        """
        self._paths = paths = DataPaths(directory)
        genesis, entries = read_stamped(paths.engine_ledger)
        rules, manifest, _ = read_bootstrap_files(paths.engine_ledger, genesis)
        own = settings_of(paths)
        settings = own or demo_settings_of(paths) or EngineSettings()
        self._whole = IncidentRecording(
            recording_format=1,
            release=release,
            start_ms=0,
            end_ms=0,
            genesis=genesis,
            rules=rules.ordered,
            manifest=manifest,
            resources=settings.resources,
            alerts_last_ms=settings.alerts.last_ms,
            is_demo=own is None,
            ledger=tuple(_decisive_entries(entries)),
        )

    def recording(self, start_ms: int, end_ms: int) -> IncidentRecording:
        """Return the recording of a period. It has no inputs if no agent has stored any.

        Raises:
            Malformed: A journal is from a newer release, or the period has too much telemetry.
            PermissionError: A journal belongs to another user.
        """
        whole, from_ms = self._whole, start_ms - BASELINE_MS
        try:
            inputs = list(self._inputs(from_ms, end_ms))
        except msgspec.DecodeError as error:
            raise Malformed(f"an agent's journal is from another release: {error}") from None
        changes = []
        with suppress(Malformed):  # The agents' reports have the same changes, without diffs.
            changes = read_changes(self._paths.change_log, until_ms=end_ms, limit=MAX_CHANGES)
        return replace(
            whole,
            start_ms=start_ms,
            end_ms=min(end_ms, max((it.at_ms for it in inputs), default=end_ms)),
            changes=tuple(it.change for it in changes),
            ledger=tuple(it for it in whole.ledger if it.at_ms <= end_ms),
            inputs=tuple(sorted(inputs, key=lambda it: it.at_ms)),
        )

    def _inputs(self, from_ms: int, to_ms: int) -> Iterator[RecordedInput]:
        size = 0
        for agent, journal in self._journals(self._whole.genesis):
            for it in read_journal(journal, from_ms, to_ms):
                size += len(it.value)
                require_size(size)
                if it.kind != "entry":
                    yield RecordedInput.of(agent, it)

    def _journals(self, genesis: Genesis) -> Iterator[tuple[AgentId, Path]]:
        """Yield the journal of each agent and of the processes that have replaced it."""
        for member in genesis.agents:
            home = self._paths.agent(member.id)
            for directory in (home, *sorted(home.parent.glob(f"{member.id}.[0-9]*/"))):
                yield member.id, directory / DIRECTORY


def _decisive_entries(entries: list[Stamped]) -> Iterator[RecordedEntry]:
    clients = ClientTable()
    for entry, _, received_ms in entries:
        submissions = (
            replace(
                it,
                operations=tuple(op for op in it.operations if not isinstance(op, _INFORMATIONAL)),
            )
            for it in clients.fresh(entry)
        )
        if kept := tuple(it for it in submissions if it.operations):
            yield RecordedEntry(received_ms, entry.sequence_number, kept)
