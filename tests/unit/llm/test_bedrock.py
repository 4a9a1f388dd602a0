"""Claude on Bedrock: regional inference profiles, disabled thinking and error advice."""

from collections.abc import Generator

import pytest

from engine.llm.converse_model import ConverseModel
from engine.llm.model import LlmCallError, Prompt
from engine.llm.model_selection import create_model_clients
from engine.llm.prices import price_of
from engine.llm.routes import ModelTier
from engine.llm.settings import LlmConfig
from tests.bedrock_server import BedrockServer, bedrock_server

PROMPT = Prompt("Answer.", "Who is it?", {}, 100)
HAIKU, NOVA = "us.anthropic.claude-haiku-5-5", "us.amazon.nova-micro-v1:0"


@pytest.fixture
def server() -> Generator[BedrockServer]:
    with bedrock_server() as found:
        yield found


def model(server: BedrockServer, name: str = HAIKU, **more: bool) -> ConverseModel:
    return ConverseModel(name, lambda: server.client("bedrock-runtime"), 20, **more)


@pytest.mark.parametrize(
    ("region", "geography"),
    [
        ("", "us"),
        ("us-east-1", "us"),
        ("eu-west-2", "eu"),
        ("ap-northeast-1", "jp"),
        ("ap-southeast-2", "au"),
        ("ap-south-1", "global"),
        ("sa-east-1", "global"),
    ],
)
def test_the_default_models_can_be_called_from_the_region(region: str, geography: str) -> None:
    model_ids = LlmConfig(bedrock=True).on_bedrock(region)

    assert {it.partition(".")[0] for it in model_ids} == {geography}
    assert all(price_of(it, {}, is_here=False) for it in model_ids)
    assert LlmConfig(bedrock=True, model="a", fallback_model="b").on_bedrock(region) == ("a", "b")


async def test_the_region_is_that_of_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_DEFAULT_REGION", "eu-central-1")

    there = create_model_clients(LlmConfig(bedrock=True), None)  # type: ignore[arg-type]  # nobody is asked

    assert await there[ModelTier.CHEAP][0].name() == "eu.anthropic.claude-haiku-5-5"


async def test_thinking_is_disabled_for_a_model_that_must_answer_at_once(
    server: BedrockServer,
) -> None:
    assert (await model(server).write(PROMPT)).wants_room
    assert (await model(server, thinks=False).write(PROMPT)).text == "well"


async def test_what_a_model_does_not_take_is_left_out(server: BedrockServer) -> None:
    nova = model(server, NOVA, thinks=False, is_slow=True)

    assert (await nova.write(PROMPT)).text == "well"
    assert (await nova.write(PROMPT)).text == "well"

    assert len(server.requests) == 4


@pytest.mark.parametrize(
    ("status", "code", "reason", "remedy"),
    [
        (
            403,
            "AccessDeniedException",
            (
                "Model access is denied due to IAM user or service role is not authorized to perform the required AWS "
                "Marketplace actions (aws-marketplace:ViewSubscriptions, aws-marketplace:Subscribe) to enable access"
            ),
            "Ask someone with that permission",
        ),
        (
            404,
            "ResourceNotFoundException",
            (
                "Model use case details have not been submitted for this account. Fill out the Anthropic use case details "
                "form before using the model."
            ),
            "Anthropic requires a use case form",
        ),
        (403, "AccessDeniedException", "User: x is not authorized", "allow bedrock:InvokeModel"),
        (
            400,
            "ValidationException",
            "The provided model identifier is invalid.",
            "only in its own geography",
        ),
    ],
)
async def test_one_error_code_gets_different_advice_by_message(
    server: BedrockServer, status: int, code: str, reason: str, remedy: str
) -> None:
    server.faults, server.reason = [(status, code)], reason

    with pytest.raises(LlmCallError, match=remedy):
        await model(server).write(PROMPT)
