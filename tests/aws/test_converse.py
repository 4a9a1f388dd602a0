"""One small real model, called through the OpenAI API and through the emulator's Converse API."""

from pathlib import Path

import aiohttp
import pytest

from engine.llm.converse_model import ConverseModel
from engine.llm.model import LlmCallError, Prompt
from engine.llm.openai_model import OpenAiModel
from infra.localaws import LocalAws
from tests.little_model import CONTEXT_TOKENS, little_model

pytestmark = [pytest.mark.fleet, pytest.mark.slow, pytest.mark.timeout(600)]

TIMEOUT_S = 240.0
SCHEMA: dict[str, object] = {
    "type": "object",
    "properties": {"word": {"type": "string", "maxLength": 12}},
    "required": ["word"],
    "additionalProperties": False,
}
ROOM = 200
"""Token allowance for whitespace: the schema permits it, and a small model emits a random amount."""
PROMPT = Prompt(
    "Answer with one word, as JSON.", "Payments is down. Who is to blame?", SCHEMA, ROOM
)


async def test_one_model_answers_through_both_protocols(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with little_model() as address:
        monkeypatch.setenv("MINISTACK_BEDROCK_PROXY_URL", address)
        monkeypatch.setenv("MINISTACK_BEDROCK_PROXY_TIMEOUT_SECONDS", str(TIMEOUT_S))
        async with aiohttp.ClientSession() as session:
            model = OpenAiModel(f"{address}/v1", "", lambda: "", session, TIMEOUT_S)
            reply = await model.write(PROMPT)
            assert reply.is_whole, reply
            assert reply.text.startswith("{")
            assert reply.usage is not None
            assert 10 < reply.usage.input <= PROMPT.tokens
            assert 0 < reply.usage.output <= PROMPT.max_tokens

            long = Prompt("", "word " * (CONTEXT_TOKENS + 100), SCHEMA, ROOM)
            with pytest.raises(LlmCallError) as refused:
                await model.write(long)
            assert refused.value.context_tokens == CONTEXT_TOKENS

        async with LocalAws(tmp_path / "aws") as aws:
            bedrock = ConverseModel(
                "us.anthropic.claude-haiku-5-5", lambda: aws.client("bedrock-runtime"), TIMEOUT_S
            )
            reply = await bedrock.write(PROMPT)
            assert reply.is_whole, reply
            assert reply.usage is not None
            # The emulator reports the token usage of the model's own server.
            assert 0 < reply.usage.output <= PROMPT.max_tokens

            guarded = ConverseModel(
                "us.anthropic.claude-haiku-5-5",
                lambda: aws.client("bedrock-runtime"),
                TIMEOUT_S,
                "nosuch:1",
            )
            with pytest.raises(LlmCallError, match="Bedrock returned"):
                await guarded.write(PROMPT)
