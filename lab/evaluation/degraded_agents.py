"""Diagnosis by five agents that each see a degraded copy of the recording. No I/O.

Each agent loses a random, seeded fifth of the metric samples and receives the rest up to two steps
late. Some also lack logs or spans. Their rankings are merged by ``engine.analysis.diagnosis.merging``.
Optionally the first agent is Byzantine: it knows the merge rule and the other rankings, and names
the service that damages the merged ranking most.
"""

import random
from collections import deque
from collections.abc import Sequence

from engine.analysis.diagnosis.finding import confidence, find
from engine.analysis.diagnosis.merging import merged
from engine.telemetry.history import History
from engine.telemetry.recording import Recording, Told
from engine.telemetry.records import LogRecord, Point, Span
from lab.evaluation.method_types import Alarm, Answer, Forecast, Question, Ranked

AGENTS = 5
TRAITORS = 1
LOST_SHARE = 0.2
MOST_LAG = 2


class Eyes:
    """One agent's degraded view of a recording."""

    def __init__(self, recording: Recording, place: int) -> None:
        self._history = History(recording.services, recording.calls, recording.changes)
        self._random = random.Random(f"{recording.id}/{place}")
        self._lag_s = self._random.randint(0, MOST_LAG) * recording.step_s
        self._blind_to = (None, LogRecord, Span, None, LogRecord)[place % AGENTS]
        self._late: deque[Told] = deque()

    def see(self, now_s: float, records: Sequence[Told]) -> None:
        """Ingest ``records`` with this agent's sample loss, delay and missing telemetry type."""
        for record in records:
            if isinstance(record, Point):
                if self._random.random() >= LOST_SHARE:
                    self._late.append(record)
            elif type(record) is not self._blind_to:
                self._history.add(record)
        while self._late and self._late[0].t <= now_s - self._lag_s:
            self._history.add(self._late.popleft())

    def opinion(self, question: Question) -> dict[str, float]:
        """Return this agent's own diagnosis as a score per service."""
        found = find(
            self._history, question.since_s, question.now_s, question.page, told=question.told
        )
        return {suspect.service: suspect.score for suspect in found.ranking.suspects}


class Council:
    """An evaluation method that merges the diagnoses of five agents with degraded views."""

    scores: Sequence[float] = ()

    def __init__(self, recording: Recording, traitors: int = 0) -> None:
        self._eyes = [Eyes(recording, place) for place in range(AGENTS)]
        self._traitors = traitors

    def advance(self, now_s: float, points: Sequence[Told]) -> Sequence[Alarm | Forecast]:
        """Pass the records to every agent. This method never raises alarms."""
        for eyes in self._eyes:
            eyes.see(now_s, points)
        return ()

    def diagnose(self, history: History, question: Question) -> Answer:
        """Return the merged ranking of the agents. The undegraded ``history`` is ignored."""
        honest = [eyes.opinion(question) for eyes in self._eyes[self._traitors :]]
        opinions = honest
        if self._traitors:
            opinions = [*honest, worst_lie(honest, history.services, TRAITORS)]
        ranking = [
            Ranked(name, score) for name, score in merged(opinions, TRAITORS).items() if score > 0
        ]
        return Answer(
            tuple(ranking), confidence([each.score for each in ranking]) if ranking else 0.0
        )


def worst_lie(
    honest: Sequence[dict[str, float]], services: Sequence[str], f: int
) -> dict[str, float]:
    """Return the Byzantine opinion that most reduces the lead of the honest agents' top suspect.

    It names one other service and omits the top suspect.
    """
    first = next(iter(merged(honest, min(f, (len(honest) - 1) // 2))), "")
    lies = [{service: 1.0} for service in services if service != first]

    def margin(lie: dict[str, float]) -> float:
        scores = merged([*honest, lie], f)
        others = [score for name, score in scores.items() if name != first]
        return scores.get(first, 0.0) - max(others, default=0.0)

    return min(lies, key=margin, default={})
