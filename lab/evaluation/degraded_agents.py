"""Diagnosis by five agents that each see a degraded copy of the recording. No I/O.

Each agent loses a random, seeded fifth of the metric samples and receives the rest up to two steps
late. Some also lack logs or spans. Their rankings are merged by ``engine.agents.analysis.diagnosis.merging``.
Optionally the first agent is Byzantine: it knows the merge rule and the other rankings, and names
the service that damages the merged ranking most.
"""

import random
from collections import deque
from collections.abc import Sequence

from engine.agents.analysis.diagnosis.finding import confidence, find_root_cause
from engine.agents.analysis.diagnosis.merging import merge_rankings
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from lab.evaluation.method_types import (
    DiagnosisAnswer,
    DiagnosisQuery,
    RankedService,
    ReplayAlarm,
    ReplayForecast,
)

AGENTS = 5
BYZANTINE_AGENTS = 1
LOST_SHARE = 0.2
MAX_LAG_STEPS = 2


class DegradedAgentView:
    """One agent's incomplete copy of recorded telemetry, with lost and delayed samples."""

    def __init__(self, recording: TelemetryRecording, agent_index: int) -> None:
        self._history = History(recording.services, recording.calls, recording.changes)
        self._random = random.Random(f"{recording.id}/{agent_index}")
        self._lag_s = self._random.randint(0, MAX_LAG_STEPS) * recording.step_s
        self._blind_to = (None, LogRecord, TraceSpan, None, LogRecord)[agent_index % AGENTS]
        self._late: deque[RecordedItem] = deque()

    def see(self, now_s: float, records: Sequence[RecordedItem]) -> None:
        """Ingest ``records`` with this agent's sample loss, delay and missing telemetry type."""
        for record in records:
            if isinstance(record, MetricPoint):
                if self._random.random() >= LOST_SHARE:
                    self._late.append(record)
            elif type(record) is not self._blind_to:
                self._history.add(record)
        while self._late and self._late[0].t <= now_s - self._lag_s:
            self._history.add(self._late.popleft())

    def opinion(self, question: DiagnosisQuery) -> dict[str, float]:
        """Return this agent's own diagnosis as a score per service."""
        found = find_root_cause(
            self._history,
            question.since_s,
            question.now_s,
            question.page,
            is_onset_known=question.is_fault_start,
        )
        return {suspect.service: suspect.score for suspect in found.ranking.suspects}


class MergedAgentDiagnosis:
    """An evaluation method that merges the diagnoses of five agents with degraded views."""

    scores: Sequence[float] = ()

    def __init__(self, recording: TelemetryRecording, byzantine_count: int = 0) -> None:
        self._agent_views = [DegradedAgentView(recording, index) for index in range(AGENTS)]
        self._byzantine_count = byzantine_count

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Pass the records to every agent. This method never raises alarms."""
        for agent_view in self._agent_views:
            agent_view.see(now_s, points)
        return ()

    def diagnose(self, history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
        """Return the merged ranking of the agents. The undegraded ``history`` is ignored."""
        honest = [
            agent_view.opinion(question)
            for agent_view in self._agent_views[self._byzantine_count :]
        ]
        opinions = honest
        if self._byzantine_count:
            opinions = [*honest, worst_case_opinion(honest, history.services, BYZANTINE_AGENTS)]
        ranking = [
            RankedService(name, score)
            for name, score in merge_rankings(opinions, BYZANTINE_AGENTS).items()
            if score > 0
        ]
        return DiagnosisAnswer(
            tuple(ranking), confidence([each.score for each in ranking]) if ranking else 0.0
        )


def worst_case_opinion(
    honest: Sequence[dict[str, float]], services: Sequence[str], f: int
) -> dict[str, float]:
    """Return the false root cause scores with which a Byzantine agent does the most damage.

    They name a single service, chosen to minimize the lead of the honest agents' top suspect after merging.
    """
    first = next(iter(merge_rankings(honest, min(f, (len(honest) - 1) // 2))), "")
    lies = [{service: 1.0} for service in services if service != first]

    def margin(lie: dict[str, float]) -> float:
        scores = merge_rankings([*honest, lie], f)
        others = [score for name, score in scores.items() if name != first]
        return scores.get(first, 0.0) - max(others, default=0.0)

    return min(lies, key=margin, default={})
