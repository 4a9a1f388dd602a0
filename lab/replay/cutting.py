"""Turns the results of a scorecard run into recordings, one for each scenario."""

import sys
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path

from engine import VERSION
from engine.agents.recording.file import SUFFIX, write_recording
from engine.agents.recording.redaction import with_edited_texts
from engine.core.codec import Malformed
from engine.reports.incidents.recording_export import RecordingSource
from lab.harness.fleets import CHECKOUT, Scenario
from lab.harness.results import (
    Result,
    ResultStore,
)
from lab.scorecard.judge import judge
from lab.scorecard.recording import Recording


def save_recordings(
    store: ResultStore[Recording], fleet: str, scenarios: Sequence[Scenario], directory: Path
) -> Iterator[str]:
    """Write ``FLEET/SCENARIO.json.xz`` into ``directory`` for each valid result, and yield progress."""
    for scenario in scenarios:
        result = store.load(scenario.name)
        if result is None or judge(scenario, result.recording).invalid:
            continue
        path = directory / fleet / f"{scenario.name}{SUFFIX}"
        try:
            _save(result, path)
        except Malformed as error:
            yield f"{fleet}/{scenario.name} was not saved: {error}"
        else:
            yield f"saved {path} ({path.stat().st_size / 1_000:.0f} kB)"


def _save(result: Result[Recording], path: Path) -> None:
    run_directory, observed = Path(result.logs), result.recording
    recording = _source(run_directory).recording(
        round(observed.started_at * 1_000), round(observed.ended_at * 1_000)
    )
    if not recording.inputs:
        raise Malformed(f"{run_directory} has no telemetry of this scenario")
    neutral = {
        str(run_directory): "/srv/fleet",
        sys.prefix: "/opt/python",
        str(CHECKOUT): "/opt/incident-commander",
    }

    def without_machine_paths(_field: str, text: str) -> str:
        for prefix, name in neutral.items():
            text = text.replace(prefix, name)
        return text

    path.parent.mkdir(parents=True, exist_ok=True)
    write_recording(path, with_edited_texts(recording, without_machine_paths))
    path.chmod(0o644)


@lru_cache(maxsize=1)
def _source(run_directory: Path) -> RecordingSource:
    genesis = next(run_directory.glob("data/genesis.json"), None) or next(
        run_directory.glob("home/**/genesis.json"), None
    )
    if genesis is None:
        raise Malformed(f"{run_directory} has no data directory")
    return RecordingSource(genesis.parent, VERSION)
