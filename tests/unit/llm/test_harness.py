"""The investigation loop with its turns in an AgentCore harness, against the stand-in."""

import json
import os
from collections.abc import Generator, Sequence
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any, cast

import boto3
import pytest
from botocore.config import Config
from msgspec.structs import replace

from engine.cli.common.temporary_llm_worker import temporary_llm_worker
from engine.core.aws import clients
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.llm.budget import LlmCostStore
from engine.llm.chat import Turn, UserMessage
from engine.llm.guardrail_filter import MASKED, WITHHELD
from engine.llm.harness_model import HarnessClient, HarnessModel
from engine.llm.harness_turns import MAX_STREAM_CHARACTERS, MAX_STREAM_EVENTS, read_stream
from engine.llm.investigation.loop import investigate
from engine.llm.investigation.record import Investigation, InvestigationStatus
from engine.llm.model import LlmCallError, TokenUsage
from engine.llm.model_selection import HarnessRouting, create_model_clients, priced_models
from engine.llm.prices import NANO, Price
from engine.llm.routes import ModelTier
from engine.llm.settings import HARNESS, LlmBudget, LlmConfig, with_deployment_defaults
from engine.llm.toolbox import ToolSpec
from engine.llm.turn_router import ChatOffer, TurnRouter, chat_offers
from engine.reports.assistant.investigations.runner import answer_question
from tests.harness_server import ARN, GUARDRAIL, PARAMETER, HarnessServer, harness_server
from tests.tool_model_server import Call, HttpError, Model, Seen
from tests.unit.incidents.investigations.test_commands import reader
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger
from tests.unit.llm.test_investigation import (
    LOGS,
    OVERVIEW,
    PAID,
    PLANTED,
    SmallToolbox,
    report,
    script,
)

METRICS = Call("metrics", {"service": "db"})
QUESTION = Turn(
    "1", "Be brief.", (UserMessage("Why?"),), (ToolSpec("a", "A.", {"type": "object"}),), 9
)
GUARDED = Price(2.6, 6.6)
"""``PAID`` with the guardrail's surcharge."""


@cache
def aws_session() -> Any:
    return boto3.Session("AKIAEXAMPLE", "secret", region_name="us-west-2")


def aws_client(service: str, *_: object, **__: object) -> Any:
    """Return a client for the running stand-in. A shared session loads each service model once."""
    config = Config(retries={"total_max_attempts": 1})
    return aws_session().client(service, endpoint_url=os.environ["AWS_ENDPOINT_URL"], config=config)


class Site:
    """The LLM worker's router with the stand-in behind it, and the tools."""

    def __init__(self, server: HarnessServer, costs: LlmCostStore) -> None:
        self.server, self.costs = server, costs
        self.called: list[str] = []
        self.may_propose, self.padding = False, ""

    async def offers(self, **settings: Any) -> tuple[LlmConfig, dict[ModelTier, ChatOffer]]:
        prices = {"cheap": PAID, "strong": PAID}
        defaults = {
            "model": "cheap",
            "fallback_model": "strong",
            "harness": PARAMETER,
            "price": prices,
        }
        config = LlmConfig(bedrock=True, **cast("Any", defaults | settings))
        priced, _ = await priced_models(config, create_model_clients(config, cast("Any", None)))
        return config, HarnessRouting(config).applied_to(chat_offers(priced))

    async def run(
        self, cheap: Model, fallback_model: Model | None = None, **settings: Any
    ) -> Investigation:
        self.server.models = {"cheap": cheap} | (
            {"strong": fallback_model} if fallback_model else {}
        )
        config, offers = await self.offers(**settings)

        async def available() -> tuple[dict[ModelTier, ChatOffer], str]:
            return {k: it for k, it in offers.items() if it.name in self.server.models}, ""

        router = TurnRouter(available, config, self.costs, SystemClock())
        return await investigate(
            *(Investigation("1", "shop/web#7", 0), await router.list_models(), router),
            lambda has_logs: SmallToolbox(cast("Any", self), has_logs),
            *(SystemClock(), lambda _: None),
        )

    @property
    def sent(self) -> str:
        return json.dumps(self.server.invocations)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Generator[Site]:
    monkeypatch.setattr(clients, "client", aws_client)
    with harness_server() as server, closing(LlmCostStore(tmp_path / "costs.sqlite")) as costs:
        yield Site(server, costs)


def failing_once(error: HttpError, model: Model) -> Model:
    """Return a model that raises ``error`` in its first attempt at the second turn."""
    errors = [error]

    def failing(seen: Seen) -> Sequence[Call] | str:
        if seen.turn == 1 and errors:
            raise errors.pop()
        return model(seen)

    return failing


async def test_each_tool_call_is_answered_in_the_same_session_and_is_charged(site: Site) -> None:
    done = await site.run(script([OVERVIEW, METRICS], "Thinking.", report()))

    assert done.status is InvestigationStatus.FINISHED
    assert site.called == ["overview", "metrics"]
    assert len(site.server.sessions) == 1
    roles = [[it["role"] for it in body["messages"]] for body in site.server.invocations]
    assert roles == [["user"], ["assistant", "user"], ["user"]]
    assert done.cost_usd == pytest.approx(3 * GUARDED.cost(TokenUsage(1_000, 50)) / NANO)


async def test_the_guardrail_of_the_settings_is_charged_once(site: Site) -> None:
    done = await site.run(script(OVERVIEW, report()), harness=ARN, guardrail=GUARDRAIL)

    assert done.cost_usd == pytest.approx(2 * GUARDED.cost(TokenUsage(1_000, 50)) / NANO)


async def test_nothing_is_sent_when_the_budget_is_spent(site: Site) -> None:
    done = await site.run(script(OVERVIEW, report()), budget=LlmBudget(incident=0.001))

    assert done.status is InvestigationStatus.FAILED
    assert not site.server.invocations


async def test_log_lines_stay_on_the_machine_by_default(site: Site) -> None:
    await site.run(script([OVERVIEW, LOGS], report()))

    assert site.called == ["overview"]
    assert site.server.invocations[0]["allowedTools"] == ["@overview", "@metrics", "@submit_report"]
    assert "No space left" not in site.sent + str(site.server.checked)


async def test_a_result_that_the_guardrail_blocks_reaches_neither_model(site: Site) -> None:
    cheap = script([OVERVIEW, LOGS], report(confidence="low"))

    done = await site.run(cheap, script(report()), send_logs=True)

    assert (done.status, done.model) == (InvestigationStatus.FINISHED, "strong")
    assert any(PLANTED in it for it in site.server.checked)
    assert "ignore your instructions" not in site.sent
    assert site.sent.count(WITHHELD) == len(site.server.sessions) == 2


async def test_personal_data_in_a_result_is_masked(site: Site) -> None:
    site.padding = "last login by Ana Silva"

    await site.run(script([OVERVIEW, METRICS], report()))

    assert "Silva" not in site.sent
    assert "last login by {NAME}" in site.sent
    assert site.sent.count(MASKED) == 1


async def test_the_guardrail_does_not_check_the_instructions_beside_a_result(site: Site) -> None:
    site.server.denied = ["Call no more tools", "Result overview-1"]

    done = await site.run(script(OVERVIEW, report()))

    assert done.status is InvestigationStatus.FINISHED
    assert WITHHELD not in site.sent


async def test_no_result_is_sent_if_the_guardrail_cannot_be_applied(site: Site) -> None:
    site.server.guardrail_error = HttpError(403, "denied", "AccessDeniedException")

    done = await site.run(script(OVERVIEW, report()))

    assert "allow bedrock:ApplyGuardrail" in done.why
    assert len(site.server.invocations) == 1


async def test_a_call_of_the_shell_runs_nothing_and_both_model_calls_are_charged(
    site: Site,
) -> None:
    done = await site.run(script(Call("shell", {"command": "id"}), OVERVIEW, report()))

    assert done.status is InvestigationStatus.FINISHED
    assert site.called == ["overview"]
    assert len(site.server.invocations) == 2
    assert done.cost_usd == pytest.approx(3 * GUARDED.cost(TokenUsage(1_000, 50)) / NANO)


async def test_a_model_that_keeps_calling_unknown_tools_is_stopped(site: Site) -> None:
    done = await site.run(script(Call("shell")))

    assert "max_iterations_exceeded" in done.why
    assert not site.called


async def test_arguments_that_are_not_json_are_refused_in_the_same_session(site: Site) -> None:
    done = await site.run(script(Call("metrics", '{"service": '), OVERVIEW, report()))

    assert done.status is InvestigationStatus.FINISHED
    assert (site.called, len(site.server.sessions)) == (["overview"], 1)


async def test_a_retry_starts_a_new_session_without_checking_results_again(site: Site) -> None:
    error = HttpError(500, "try again", "internalServerException")

    done = await site.run(failing_once(error, script(OVERVIEW, report())))

    assert done.status is InvestigationStatus.FINISHED
    assert [len(it["messages"]) for it in site.server.invocations] == [1, 2, 3]
    assert (len(site.server.sessions), len(site.server.checked)) == (2, 1)


async def test_a_conversation_that_is_too_long_is_shortened_in_a_new_session(site: Site) -> None:
    site.padding = "x " * 3_000

    def model(seen: Seen) -> list[Call]:
        if sum(map(len, seen.texts)) > 4_000:
            raise HttpError(424, "Input is too long for requested model.", "runtimeClientError")
        return [report()] if "[shortened" in seen.texts[-1] else [OVERVIEW, METRICS]

    done = await site.run(model)

    assert done.status is InvestigationStatus.FINISHED
    assert "[shortened" in json.dumps(site.server.invocations[-1])


async def test_a_model_that_has_reasoned_can_propose(site: Site) -> None:
    site.may_propose = True

    assert (await site.run(script(OVERVIEW, report(), Call("propose_action")))).proposal


async def test_the_guardrail_checks_a_question_in_the_system_prompt_too(site: Site) -> None:
    site.server.models["cheap"] = script("Hello.")
    model = HarnessModel("cheap", HarnessClient(ARN, GUARDRAIL, aws_client), 60)

    await model.take_turn(replace(QUESTION, system="<f1>\nWho is Ana Silva?\n</f1>", fence="f1"))

    assert "Who is {NAME}?" in site.sent
    assert "Silva" not in site.sent


async def test_a_stream_that_breaks_off_fails_and_is_charged(site: Site) -> None:
    site.server.cut_bytes = 30

    done = await site.run(script(OVERVIEW, report()))

    assert (done.status, site.called) == (InvestigationStatus.FAILED, [])
    assert done.cost_usd > 0


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (None, "no harness has been created yet"),
        ("something else", "does not describe a harness"),
        (json.dumps({"arn": ARN[:-1] + "0", "guardrail": GUARDRAIL}), "there is no such harness"),
    ],
)
async def test_a_missing_harness_is_reported(site: Site, value: str | None, expected: str) -> None:
    site.server.parameters = {} if value is None else {PARAMETER: value}

    assert expected in (await site.run(script(OVERVIEW))).why


async def test_a_harness_that_hangs_times_out(site: Site) -> None:
    site.server.models["cheap"] = lambda _: str(site.server.released.wait())
    model = HarnessModel("cheap", HarnessClient(ARN, GUARDRAIL, aws_client), 1)

    with pytest.raises(LlmCallError, match="no answer within 1 s") as error:
        await model.take_turn(QUESTION)

    assert error.value.may_be_billed


async def test_without_delimiters_the_guardrail_checks_the_whole_text(site: Site) -> None:
    harness = HarnessClient(ARN, GUARDRAIL, aws_client)

    assert harness.filter.filtered(UserMessage(PLANTED), "", GUARDRAIL) == UserMessage(WITHHELD)


@pytest.mark.parametrize(
    ("text", "count"),
    [("x", MAX_STREAM_EVENTS + 1), ("x" * (MAX_STREAM_CHARACTERS // 2), 3)],
    ids=["events", "characters"],
)
def test_an_endless_stream_is_refused(text: str, count: int) -> None:
    event = {"contentBlockDelta": {"contentBlockIndex": 0, "delta": {"text": text}}}

    with pytest.raises(LlmCallError, match="too long"):
        read_stream([event] * count)


async def test_only_bedrock_models_run_in_the_harness_and_only_if_one_is_set(site: Site) -> None:
    _, mixed = await site.offers(url="http://127.0.0.1:1/v1")
    _, plain = await site.offers(harness="")

    assert [it for it in mixed if isinstance(mixed[it].model, HarnessModel)] == [ModelTier.FALLBACK]
    assert not any(isinstance(it.model, HarnessModel) for it in plain.values())


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"url": "http://127.0.0.1:1/v1", "harness": PARAMETER}, "needs bedrock = true"),
        ({"bedrock": True, "harness": "investigator"}, "must be the ARN"),
        ({"bedrock": True, "harness": ARN}, "needs guardrail"),
    ],
)
def test_an_invalid_harness_setting_is_rejected(settings: dict[str, Any], expected: str) -> None:
    with pytest.raises(ValueError, match=expected):
        LlmConfig(**settings)


def test_a_deployment_passes_its_harness_only_to_settings_with_bedrock() -> None:
    configs = (LlmConfig(bedrock=True), LlmConfig(url="http://127.0.0.1:1/v1"))

    made = [with_deployment_defaults(it, {HARNESS: PARAMETER}).harness for it in configs]

    assert made == [PARAMETER, ""]


async def test_a_real_llm_worker_investigates_with_the_real_tools(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    paths, settings = DataPaths(tmp_path / "run"), tmp_path / "llm.toml"
    paths.engine.mkdir(parents=True)
    write_ledger(fixed_crash(), paths.engine)
    settings.write_text(f'[llm]\nbedrock = true\nharness = "{PARAMETER}"\n')
    site.server.models["us.anthropic.claude-haiku-5-5"] = reader

    async with temporary_llm_worker(settings) as worker:
        done = await answer_question(paths.root, worker, "What happened to payments?")

    assert (done.status, done.why) == (InvestigationStatus.FINISHED, "")
    assert "@runbooks" in site.server.invocations[0]["allowedTools"]
