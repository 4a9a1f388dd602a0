"""The routing estimate counts real requests, and charges an escalation twice."""

import pytest

from engine.llm.model import TokenUsage
from engine.llm.prices import Price
from engine.reports.assistant.investigations.cases import BUNDLED_CASES, read_cases
from lab.bench import routing_cost


@pytest.mark.parametrize(("escalated", "saved"), [(0.0, 0.75), (0.25, 0.5), (1.0, -0.25)])
def test_an_escalated_investigation_pays_for_both_models(escalated, saved):
    usage = TokenUsage(50_000, 2_000)

    assert routing_cost.saving(usage, Price(1, 5), Price(4, 20), escalated) == pytest.approx(saved)


async def test_the_tokens_follow_what_the_tools_return_for_each_case():
    first, second = await routing_cost.count_tokens(read_cases(BUNDLED_CASES)[:2])

    assert first.input != second.input
    assert first.output == second.output == 6 * 200 + 1_000
