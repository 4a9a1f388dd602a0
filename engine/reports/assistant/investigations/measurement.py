"""Measures a model by letting it investigate recorded incidents whose causes are known."""

from collections.abc import Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.llm.investigation.loop import investigate
from engine.llm.investigation.progress import UpdateCallback
from engine.llm.investigation.record import Investigation
from engine.llm.toolbox import Toolbox
from engine.llm.turn_request import (
    ModelGateway,
    ModelList,
    ReportVerdict,
    TurnRequest,
    TurnResponse,
)
from engine.reports.assistant.investigations.cases import KnownIncident, unpack_recording
from engine.reports.assistant.investigations.incident_toolbox import IncidentToolbox
from engine.reports.assistant.investigations.runner import new_investigation
from engine.reports.assistant.mcp_tools.toolbox import open_toolbox
from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at
from engine.stream.past_incidents import PastIncident

Outcome = Literal["correct", "wrong", "no cause", "no report"]


class PreparedCase(NamedTuple):
    """A known incident whose recording has been found."""

    known: KnownIncident
    directory: Path
    incident: PastIncident
    diagnosis: str
    """The agents' final cause, with its evidence and the first listed change."""


class CaseResult(msgspec.Struct, frozen=True):
    """The score of one investigation."""

    name: str
    true_cause: str
    outcome: Outcome
    agents_correct: bool
    """Whether the agents' own final diagnosis, which needs no model, passes the same test."""
    investigation: Investigation


def prepare_cases(
    cases: Sequence[KnownIncident], directory: Path, scratch: Path
) -> list[PreparedCase]:
    """Find the incident of each case. Recordings are relative to ``directory`` and unpacked in ``scratch``.

    Raises:
        Malformed: A recording is missing or damaged, or lacks the incident.
    """
    data_dirs: dict[str, Path] = {}
    prepared = []
    for case in cases:
        if case.recording not in data_dirs:
            target = scratch / str(len(data_dirs))
            data_dirs[case.recording] = unpack_recording(directory / case.recording, target)
        data_dir = data_dirs[case.recording]
        try:
            with closing(IncidentHistory(ledger_at(data_dir), for_people=True)) as history:
                details = history.details(case.incident)
        except Malformed as error:
            raise Malformed(f"case {case.name}: {case.recording}: {error}") from None
        brief = details.brief
        diagnosis = " ".join(
            (brief.headline, brief.cause, *brief.evidence, *brief.what_changed[:1])
        )
        prepared.append(PreparedCase(case, data_dir, details.incident, diagnosis))
    return prepared


async def measure_case(
    case: PreparedCase,
    offered: ModelList,
    gateway: ModelGateway,
    on_update: UpdateCallback,
    *,
    fallback_only: bool = False,
) -> CaseResult:
    """Let the models investigate one case, and score the report."""
    known, incident = case.known, case.incident
    record = await investigate(
        new_investigation(incident.key, fallback_only=fallback_only),
        *(offered, _UnchargedIncident(gateway), partial(_open_case, case)),
        *(SystemClock(), on_update),
    )
    outcome: Outcome = "no report"
    if (report := record.report) is not None:
        is_correct = known.is_explained_by(report.service, report.conclusion)
        outcome = (
            "no cause" if report.confidence == "none" else "correct" if is_correct else "wrong"
        )
    agents_correct = known.is_explained_by(incident.service, case.diagnosis)
    return CaseResult(known.name, known.cause, outcome, agents_correct, record)


def _open_case(case: PreparedCase, has_logs: bool) -> Toolbox:
    after_s = case.known.after_s
    at_ms = 0 if after_s is None else case.incident.opened_ms + 1_000 * after_s
    tools = open_toolbox(case.directory, log_lines=has_logs, at_ms=at_ms)
    return IncidentToolbox(tools, case.incident.key)


class _UnchargedIncident:
    """A gateway that charges no incident's budget, so that a case can be measured repeatedly."""

    def __init__(self, gateway: ModelGateway) -> None:
        self._gateway = gateway

    async def list_models(self) -> ModelList:
        return await self._gateway.list_models()

    async def take_turn(self, request: TurnRequest) -> TurnResponse:
        return await self._gateway.take_turn(replace(request, incident=""))

    async def record_verdict(self, verdict: ReportVerdict) -> None:
        await self._gateway.record_verdict(verdict)
