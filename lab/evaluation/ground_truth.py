"""Ground truth for recorded incidents, and the measures that score results against it.

Detection and diagnosis code must never import this module; it only scores results that are already
written. A measure returns None for a recording to which it does not apply. The rules follow
published comparisons: ties count with their expected rank, an undiagnosed fault has infinite rank,
and an alarm within five minutes of the previous one is merged with it.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.bounded_files import read_bounded_text
from engine.observe.telemetry.recording import TelemetryRecording
from engine.observe.telemetry.recording import read as read_recording

MERGE_S = 300.0
WINDOW_S, WINDOW_STEPS = 300.0, 3
"""An alarm counts as a detection within this many seconds or steps of the fault's start, whichever is longer."""
MAX_TRUTH_BYTES = 1 << 20
"""Size limit of a truth file, enough for the labeled windows of one series."""
MAX_LINE_BYTES = 16 << 20
"""Size limit of one result line, enough for a score for every sample of a month."""
KS = (1, 2, 3, 4, 5)


class ReportedSuspect(msgspec.Struct, frozen=True):
    """One entry of a root cause ranking in a results file."""

    service: str
    score: float


class ReportedAlarm(msgspec.Struct, frozen=True):
    """An alarm or anomaly in a results file."""

    t: float
    service: str = ""
    score: float = 0.0


class ReportedWarning(msgspec.Struct, frozen=True):
    """A warning in a results file that a metric will reach its limit."""

    t: float
    service: str
    metric: str


class ReportedResult(msgspec.Struct, frozen=True):
    """One recording's detection and diagnosis results, as read from a results file for scoring."""

    recording: str
    alarms: tuple[ReportedAlarm, ...] = ()
    ranking: tuple[ReportedSuspect, ...] = ()
    confidence: float = 0.0
    culprit_ref: str | None = None
    scores: tuple[float, ...] = ()
    warnings: tuple[ReportedWarning, ...] = ()


class GroundTruth(msgspec.Struct, frozen=True):
    """The fields of a ground truth file that are used for scoring."""

    fault: bool
    start: float | None = None
    service: str | None = None
    kind: str | None = None
    culprit_ref: str | None = None
    rows: tuple[tuple[int, int], ...] | None = None
    """For a single series, the first and last row of each labeled window."""
    metric: str | None = None
    """The metric that reaches its limit."""
    breach_t: float | None = None
    """The time at which the metric reaches its limit."""


class LabeledRecording(NamedTuple):
    """A recording with its ground truth."""

    set_name: str
    recording: TelemetryRecording
    truth: GroundTruth

    @property
    def kind(self) -> str:
        """The kind of fault, or ``quiet`` if there is none."""
        return (self.truth.kind or "fault") if self.truth.fault else "quiet"


class RatioTerm(NamedTuple):
    """One recording's share of the numerator and denominator of a quality measure, such as recall."""

    above: float = 0.0
    below: float = 0.0


RecordingScorer = Callable[[LabeledRecording, ReportedResult | None], RatioTerm | None]


def read(directory: Path) -> list[LabeledRecording]:
    """Load all recordings below a directory that have ground truth, ordered by data set.

    Raises:
        Malformed: A truth file or its recording is damaged.
    """
    cases = []
    for path in sorted(directory.rglob("truth/*.json")):
        home = path.parent.parent
        try:
            data = read_bounded_text(path, MAX_TRUTH_BYTES, "remove the fields that are not scored")
            truth = msgspec.json.decode(data, type=GroundTruth)
        except (msgspec.DecodeError, OSError) as error:
            raise Malformed(
                f"{path}: {error}; see docs/reference/recordings.md for the format"
            ) from None
        cases.append(LabeledRecording(home.name, read_recording(home / path.stem), truth))
    return cases


def read_lines(path: Path) -> dict[str, ReportedResult]:
    """Read a results file and return its lines, keyed by recording ID.

    Raises:
        Malformed: The file cannot be read or is not a results file.
    """
    try:
        with path.open("rb") as file:
            lines = iter(lambda: file.readline(MAX_LINE_BYTES), b"")
            results = [msgspec.json.decode(line, type=ReportedResult) for line in lines]
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(f"{path}: {error}; create the file with {COMMAND} lab evaluate") from None
    return {line.recording: line for line in results}


# --- root cause ----------------------------------------------------------------------------------


def top_k_probabilities(ranking: Sequence[ReportedSuspect], wanted: str | None) -> list[float]:
    """Return the probability that the given service is in the top k of a ranking, for k = 1..5.

    Ties are assumed to be broken at random.
    """
    best: dict[str, float] = {}
    for entry in ranking:
        best[entry.service] = max(entry.score, best.get(entry.service, -math.inf))
    if wanted is None or wanted not in best:
        return [0.0] * len(KS)
    above = sum(score > best[wanted] for score in best.values())
    tied = sum(score == best[wanted] for score in best.values())
    return [min(1.0, max(0.0, (k - above) / tied)) for k in KS]


def _accuracy_at(k: int) -> RecordingScorer:
    def part(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
        if not case.truth.fault or case.truth.service is None or case.truth.rows is not None:
            return None
        return RatioTerm(
            top_k_probabilities(result.ranking if result else (), case.truth.service)[k - 1], 1.0
        )

    return part


def _on_average(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    parts = [part for k in KS if (part := _accuracy_at(k)(case, result)) is not None]
    return RatioTerm(sum(part.above for part in parts) / len(KS), 1.0) if parts else None


def _quiet(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    if case.truth.fault or case.truth.rows is not None:
        return None
    is_false_alarm = (
        result is None or result.ranking or (result.alarms and case.recording.page is None)
    )
    return RatioTerm(float(not is_false_alarm), 1.0)


def _quiet_despite_alert(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    return _quiet(case, result) if case.recording.page is not None else None


def _only_without_alert(part: RecordingScorer) -> RecordingScorer:
    """Restrict a scoring function to recordings that do not include an alert."""

    def unasked(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
        return part(case, result) if case.recording.page is None else None

    return unasked


def _change(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    if not case.truth.culprit_ref:
        return None
    return RatioTerm(
        float(result is not None and result.culprit_ref == case.truth.culprit_ref), 1.0
    )


# --- detection -----------------------------------------------------------------------------------


class _DetectionCounts(NamedTuple):
    hit: bool
    false: int
    service_days: float
    """Service-days observed without a fault."""


def _count_detections(
    case: LabeledRecording, result: ReportedResult | None
) -> _DetectionCounts | None:
    """Check whether a recording's fault was detected, and count the false alarms.

    Return None if detection is not scored for the recording, because it has only one metric or
    already includes an alert.
    """
    recording, truth = case.recording, case.truth
    if recording.page is not None or truth.rows is not None:
        return None
    start_s = truth.start if truth.fault and truth.start is not None else math.inf
    window_s = max(WINDOW_S, WINDOW_STEPS * recording.step_s)
    times = sorted(alarm.t for alarm in result.alarms) if result else []
    false, last_s = 0, -math.inf
    for at_s in times:
        false += at_s < start_s and at_s - last_s > MERGE_S
        last_s = at_s
    free_s = max(0.0, min(start_s, recording.end_s) - recording.start_s)
    hit = any(start_s <= at_s <= start_s + window_s for at_s in times)
    return _DetectionCounts(hit, false, len(recording.services) * free_s / 86_400)


def _detected(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    detections = _count_detections(case, result)
    return (
        RatioTerm(float(detections.hit), 1.0)
        if detections is not None and case.truth.fault
        else None
    )


def _false(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    detections = _count_detections(case, result)
    return (
        None if detections is None else RatioTerm(float(detections.false), detections.service_days)
    )


def _f1(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    detections = _count_detections(case, result)
    if detections is None:
        return None
    missed = case.truth.fault and not detections.hit
    return RatioTerm(2.0 * detections.hit, 2.0 * detections.hit + detections.false + missed)


class EvaluationMeasure(NamedTuple):
    """A quality measure that is computed over a set of recordings."""

    name: str
    part: RecordingScorer
    sign: int = 1
    """-1 if lower is better, and 1 otherwise."""
    leads: bool = False
    """Whether our method must beat the baseline on this measure, not just be no worse."""
    is_one_sided: bool = False
    """Whether always or never alarming gives a perfect score. Such a measure cannot select methods."""


MEASURES: Mapping[str, tuple[EvaluationMeasure, ...]] = {
    "cause": (
        EvaluationMeasure("AC@1", _accuracy_at(1), leads=True),
        EvaluationMeasure("AC@3", _accuracy_at(3)),
        EvaluationMeasure("Avg@5", _on_average, leads=True),
        EvaluationMeasure("change", _change),
        EvaluationMeasure("left quiet", _quiet_despite_alert),
    ),
    "detection": (
        EvaluationMeasure("detected", _detected, is_one_sided=True),
        EvaluationMeasure("false alarms per service-day", _false, sign=-1, is_one_sided=True),
        EvaluationMeasure("event F1", _f1, leads=True),
        EvaluationMeasure("left quiet", _only_without_alert(_quiet), is_one_sided=True),
        EvaluationMeasure("AC@1", _only_without_alert(_accuracy_at(1))),
    ),
}
"""Measures by purpose: diagnosis with a given start time (``--onsets``), or end-to-end detection."""
