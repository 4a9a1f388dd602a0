"""Saves a drill's telemetry as a recording, with the ground truth in a separate directory."""

from pathlib import Path

import msgspec

from chaos.drill.experiments import ExperimentPlan
from chaos.faults.fault import DeployRelease, LeakFiles
from engine.core.paths import DataPaths
from engine.observe.fleet.manifest import read_manifest
from engine.observe.telemetry.buffer import buffer_time_range
from engine.observe.telemetry.recorder import export_recording

TRUTH_DIR = "truth"


def save_drill_recording(
    plan: ExperimentPlan, injected_s: float | None, paths: DataPaths, directory: str
) -> Path:
    """Save a drill's telemetry as a recording, and the true cause of its fault beside it.

    ``injected_s`` is when the fault took effect (Unix seconds), or None if there was no fault. The
    true cause goes to the subdirectory ``truth`` and never into the recording, so that detection
    and diagnosis cannot read it. Returns the recording's directory.

    Raises:
        Malformed: The recording already exists, or the telemetry buffer is unreadable.
    """
    identity = f"{plan.name}-{plan.seed}"
    recording, beside = Path(directory) / identity, Path(directory) / TRUTH_DIR / f"{identity}.json"
    manifest = read_manifest(paths.manifest)
    export_recording(
        paths.telemetry_buffer,
        manifest,
        *buffer_time_range(paths.telemetry_buffer),
        recording,
        identity=identity,
    )
    expected = plan.expectation
    culprit = plan.fault
    truth = {
        "fault": expected is not None,
        "start": injected_s,
        "service": expected.service if expected else None,
        "kind": expected.kind if expected else None,
        "culprit_ref": f"{culprit.service}@{culprit.release}"
        if isinstance(culprit, DeployRelease | LeakFiles)
        else None,
    }
    beside.parent.mkdir(exist_ok=True)
    beside.write_bytes(msgspec.json.format(msgspec.json.encode(truth)) + b"\n")
    return recording
