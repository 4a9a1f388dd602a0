"""Finds recordings with their expectations and accepted scores, and replays them."""

from collections.abc import Iterable, Mapping
from pathlib import Path

import msgspec

from engine.agents.recording.file import SUFFIX, read_recording
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.io.toml_files import read_toml
from lab.harness.fleets import CHECKOUT, FaultScene, QuietScene, Scenario, fleet_names, load_fleet
from lab.replay.outcome import Outcome
from lab.replay.player import ScreenObserver, recorded_outcome, replay
from lab.replay.scoring import ReplayScore, regressions, score_replay, shortfalls

RECORDINGS_DIR = CHECKOUT / "tests" / "recordings"
ACCEPTED_FILE = "accepted.json"
"""The file in a directory of recordings that holds the accepted score of each."""


class ReplayResult(msgspec.Struct, frozen=True, kw_only=True):
    """One recording's replay, with its score."""

    name: str
    is_fault: bool | None
    """None if nothing declares the right answer."""
    recorded: Outcome
    replayed: Outcome
    score: ReplayScore
    regressions: tuple[str, ...] = ()
    jitter_runs: int = 0
    stable_runs: int = 0
    """The number of runs with delayed deliveries that gave the same answer."""


def find_recordings(paths: Iterable[Path]) -> list[Path]:
    """Return the files in ``paths``, and the recordings below the directories in ``paths``."""
    found = (sorted(it.rglob(f"*{SUFFIX}")) if it.is_dir() else [it] for it in paths)
    return list(dict.fromkeys(path for paths in found for path in paths))


def scenario_name(path: Path) -> str:
    """Return the name of the recording ``path`` without its directory and its suffix."""
    return path.name.removesuffix(".xz").removesuffix(".json")


def expectation_of(path: Path) -> Scenario | None:
    """Return the right answer for a recording: from ``NAME.toml`` beside it, or from its fleet.

    Raises:
        Malformed: The TOML file is invalid.
    """
    name, fleet = scenario_name(path), path.absolute().parent.name
    if (declared := path.with_name(f"{name}.toml")).is_file():
        fields = {"name": "recording", "summary": "", **read_toml(declared)}
        try:
            if "services" not in fields and "causes" not in fields:
                return msgspec.convert(fields, QuietScene)
            return msgspec.convert({"has_check": True, **fields}, FaultScene)
        except msgspec.ValidationError as error:
            raise Malformed(f"{declared}: {error}; see docs/how-to/replay.md") from None
    scenarios = load_fleet(fleet).scenarios if fleet in fleet_names() else ()
    return next((it for it in scenarios if it.name == name), None)


def read_accepted(directory: Path) -> dict[str, ReplayScore]:
    """Return the accepted scores of the recordings in ``directory``, by scenario.

    Raises:
        Malformed: The file of scores is damaged.
    """
    path = directory / ACCEPTED_FILE
    try:
        return msgspec.json.decode(path.read_bytes(), type=dict[str, ReplayScore])
    except FileNotFoundError:
        return {}
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(f"{path}: {error}; restore it or delete it") from None


def accept(scores: Mapping[Path, ReplayScore]) -> None:
    """Store the score of each recording as the one with which later replays are compared."""
    for directory in {it.parent for it in scores}:
        new = {scenario_name(path): it for path, it in scores.items() if path.parent == directory}
        lines = (
            b"  %s: %s" % (msgspec.json.encode(name), msgspec.json.encode(score))
            for name, score in sorted((read_accepted(directory) | new).items())
        )
        replace_file(directory / ACCEPTED_FILE, b"{\n" + b",\n".join(lines) + b"\n}\n")


def replay_file(
    path: Path, jitter_runs: int = 0, jitter_ms: int = 0, on_screens: ScreenObserver | None = None
) -> ReplayResult:
    """Replay and score one recording, and then ``jitter_runs`` more times with delayed deliveries.

    Raises:
        Malformed: The recording or a file beside it is invalid.
    """
    recording, scenario = read_recording(path), expectation_of(path)
    accepted = read_accepted(path.parent).get(scenario_name(path))
    try:
        outcome = replay(recording, on_screens=on_screens)
    except Malformed as error:
        raise Malformed(f"{path}: {error}") from None
    score = score_replay(scenario, outcome)
    shifted = (replay(recording, jitter_ms, seed) for seed in range(jitter_runs))
    return ReplayResult(
        name=f"{path.absolute().parent.name}/{scenario_name(path)}",
        is_fault=None if scenario is None else isinstance(scenario, FaultScene),
        recorded=recorded_outcome(recording),
        replayed=outcome,
        score=score,
        regressions=tuple(
            shortfalls(scenario, score) if accepted is None else regressions(accepted, score)
        ),
        jitter_runs=jitter_runs,
        stable_runs=sum(it.answer == outcome.answer for it in shifted),
    )
