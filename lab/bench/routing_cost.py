"""``lab bench routing``: an estimate of what trying the cheap model first saves.

No model is called. A script takes the model's place in the real investigation loop, on each bundled
case, so the instructions, the tool descriptions and the tool results have their real sizes.
"""

import asyncio
import json
import tempfile
from collections.abc import Sequence
from pathlib import Path
from statistics import mean

from engine.llm.chat import AssistantMessage, ToolCall, TurnReply
from engine.llm.investigation.instructions import REPORT_TOOL
from engine.llm.model import TokenUsage, short_name
from engine.llm.prices import FREE, NANO, Price, bundled_price_table
from engine.llm.routes import ModelTier
from engine.llm.settings import CHEAP_ON_BEDROCK, FALLBACK_ON_BEDROCK, InvestigationConfig
from engine.llm.turn_request import (
    AvailableModel,
    ModelList,
    ReportVerdict,
    TurnRequest,
    TurnResponse,
)
from engine.reports.assistant.investigations.cases import BUNDLED_CASES, KnownIncident, read_cases
from engine.reports.assistant.investigations.measurement import measure_case, prepare_cases
from lab.bench.figure import Figure

TOOLS = ("overview", "checks", "changes", "log_patterns", "logs", "timeline")
"""The tools that the script calls, one in each turn, before it reports."""
CALL_TOKENS, REPORT_TOKENS = 200, 1_000
"""The assumed output of a model for a tool call and for its report, with its reasoning."""
FIRST_MODELS = (CHEAP_ON_BEDROCK, "us.anthropic.claude-sonnet-5-5")
ESCALATED_SHARES = (0.1, 0.25, 0.5, 0.75)
_REPORT = {
    "conclusion": "The cause was not found.",
    "confidence": "none",
    "service": "",
    "evidence": [],
    "ruled_out": [],
    "next_step": "",
}


class ScriptedInvestigator:
    """A ``ModelGateway`` that calls ``TOOLS``, then reports, and counts the tokens of each turn."""

    def __init__(self) -> None:
        self._turns = 0
        self.usage = TokenUsage()

    async def list_models(self) -> ModelList:
        """Return one model, which may read log lines."""
        model = AvailableModel(ModelTier.CHEAP, "script", FREE, may_receive_logs=True)
        return ModelList((model,), InvestigationConfig())

    async def take_turn(self, request: TurnRequest) -> TurnResponse:
        """Return the next call of the script."""
        if self._turns < len(TOOLS):
            name, arguments, output = TOOLS[self._turns], "{}", CALL_TOKENS
        else:
            name, arguments, output = REPORT_TOOL.name, json.dumps(_REPORT), REPORT_TOKENS
        self._turns += 1
        used = TokenUsage(request.turn.as_prompt().tokens, output)
        self.usage = TokenUsage(self.usage.input + used.input, self.usage.output + used.output)
        call = ToolCall(f"call-{self._turns}", name, arguments)
        return TurnResponse(TurnReply(AssistantMessage(calls=(call,)), used))

    async def record_verdict(self, verdict: ReportVerdict) -> None:
        """Ignore the verdict, which the investigation's record has too."""


async def count_tokens(cases: Sequence[KnownIncident]) -> list[TokenUsage]:
    """Return the tokens of one scripted investigation of each bundled case in ``cases``.

    Raises:
        ValueError: An investigation ended without a report.
    """
    counts = []
    with tempfile.TemporaryDirectory() as scratch:
        for case in prepare_cases(cases, BUNDLED_CASES.parent, Path(scratch)):
            script = ScriptedInvestigator()
            result = await measure_case(case, await script.list_models(), script, lambda _: None)
            if result.investigation.report is None:
                raise ValueError(f"case {result.name}: {result.investigation.why}")
            counts.append(script.usage)
    return counts


def saving(usage: TokenUsage, first: Price, fallback: Price, escalated: float) -> float:
    """Return the share of the fallback model's cost that is saved. It is negative for a loss.

    Every investigation runs with the first model, and the share ``escalated`` runs again in full.
    """
    return 1 - escalated - first.cost(usage) / fallback.cost(usage)


def bench() -> list[Figure]:
    """Estimate the saving at list prices, for each first model and each share of escalations."""
    counts = asyncio.run(count_tokens(read_cases(BUNDLED_CASES)))
    inputs = [it.input for it in counts]
    usage = TokenUsage(round(mean(inputs)), round(mean(it.output for it in counts)))
    prices = bundled_price_table().price
    spread: dict[str, float] = {
        "cases": len(counts),
        "min": min(inputs),
        "max": max(inputs),
        "output": usage.output,
    }
    figures = [_figure("input of an investigation, mean", usage.input, "tokens", beside=spread)]
    figures += [
        _figure(f"an investigation by {short_name(it)}", prices[it].cost(usage) / NANO, "dollars")
        for it in (*FIRST_MODELS, FALLBACK_ON_BEDROCK)
    ]
    return figures + [
        _figure(
            f"estimated saving with {short_name(first)} first and {share:.0%} escalated",
            round(100 * saving(usage, prices[first], prices[FALLBACK_ON_BEDROCK], share), 1),
            "%",
            better="higher",
        )
        for first in FIRST_MODELS
        for share in ESCALATED_SHARES
    ]


def _figure(
    name: str,
    value: float,
    unit: str,
    *,
    better: str = "lower",
    beside: dict[str, float] | None = None,
) -> Figure:
    return Figure(name, round(value, 4), unit, 0, better, holds=True, beside=beside or {})
