"""The record of a running investigation, and the limits that all of its models share. No I/O."""

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from engine.llm.chat import Turn
from engine.llm.investigation.record import Investigation, InvestigationStep
from engine.llm.investigation.report_checks import displayable
from engine.llm.model import TokenUsage
from engine.llm.prices import NANO, Price
from engine.llm.settings import InvestigationConfig
from engine.llm.turn_request import TurnResponse

UpdateCallback = Callable[[Investigation], None]
"""A function that receives the record of an investigation after each change."""
MAX_STEP_CHARACTERS = 200
REPORT_TIME_SHARE = 0.75
"""After this share of the time limit, the model is asked for its report."""
STEP_OUTPUT_TOKENS, RESULT_TOKENS = 500, 3_000
"""The expected size of a turn's tool calls, and of their results."""


class InvestigationProgress:
    """Updates the record of an investigation, and tracks the time, tokens and money that remain."""

    def __init__(
        self,
        record: Investigation,
        config: InvestigationConfig,
        monotonic_ns: Callable[[], int],
        on_update: UpdateCallback,
    ) -> None:
        self.record = record
        self.config = config
        self._monotonic_ns = monotonic_ns
        self._on_update = on_update
        self._started_ns = monotonic_ns()

    def update(self, **fields: Any) -> None:  # noqa: ANN401 -- the fields of ``Investigation``
        """Change fields of the record, and pass the record to the callback."""
        self.record = replace(self.record, duration_ms=self._elapsed_ms(), **fields)
        self._on_update(self.record)

    def add_step(self, model: str, call: str, result_id: str = "", note: str = "") -> None:
        """Record a tool call or, if ``call`` is empty, an event."""
        call = displayable(call)[:MAX_STEP_CHARACTERS]
        self.update(steps=(*self.record.steps, InvestigationStep(model, call, result_id, note)))

    def charge(self, turn: Turn, response: TurnResponse) -> None:
        """Count the tokens and the cost of a turn. Unreported tokens count at their maximum."""
        tokens = 0
        if response.reply is not None:
            it = response.reply.usage
            reported = it.input + it.output + it.cache_read + it.cache_write if it else 0
            tokens = reported if reported > 0 else _worst_tokens(turn)
        cost_usd = max(self.record.cost_usd, response.cost / NANO)
        self.record = replace(self.record, tokens=self.record.tokens + tokens, cost_usd=cost_usd)

    def has_tokens_for(self, turn: Turn) -> bool:
        """Check whether ``turn`` stays within the token limit in the worst case."""
        return self.record.tokens + _worst_tokens(turn) <= self.config.max_tokens

    def nearest_limit(self, turn: Turn, price: Price) -> str:
        """Return the setting whose limit leaves room only for the report, or an empty string."""
        if self._elapsed_ms() > REPORT_TIME_SHARE * 1_000 * self.config.timeout_s:
            return "timeout_s"
        # One more step, followed by a report of the maximum length.
        usage = TokenUsage(
            2 * turn.as_prompt().tokens + RESULT_TOKENS, STEP_OUTPUT_TOKENS + turn.max_tokens
        )
        if self.record.tokens + usage.input + usage.output > self.config.max_tokens:
            return "max_tokens"
        cost_usd = price.cost(usage) / NANO
        is_near = cost_usd and self.record.cost_usd + cost_usd > self.config.max_cost_usd
        return "max_cost_usd" if is_near else ""

    def _elapsed_ms(self) -> int:
        return (self._monotonic_ns() - self._started_ns) // 1_000_000


def _worst_tokens(turn: Turn) -> int:
    return turn.as_prompt().tokens + turn.max_tokens
