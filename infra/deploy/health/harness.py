"""Smoke test of the AgentCore harness: a fixed question, a tool call and a blocked prompt."""

import asyncio
import secrets

from msgspec.structs import replace

from engine.llm.chat import AssistantMessage, ToolMessage, ToolResponse, Turn, UserMessage
from engine.llm.converse_turns import GUARDRAIL_STOP_REASON
from engine.llm.harness_model import HarnessClient, HarnessModel, new_session_id
from engine.llm.harness_turns import harness_messages
from engine.llm.investigation.instructions import fenced
from engine.llm.model import LlmCallError
from engine.llm.toolbox import ToolSpec
from infra.deploy.health.suite import DeployCheckContext, DeployCheckFailed

TURN_TIMEOUT_S = 60
HARNESS_TIMEOUT_S = 3 * TURN_TIMEOUT_S
"""The time for the smoke test's three invocations."""
MAX_REPLY_TOKENS = 2_000
TICKET, SERVICES = "4821", "37"
"""The answer needs one number from the question and one from the tool's result.

It thus shows that a session keeps the conversation between two invocations.
"""
_SYSTEM = "You answer an engineer's question with your tools. Write numbers as digits."
_QUESTION = (
    f"This is about ticket {TICKET}. How many services does the fleet have? Please mention the "
    "ticket number in the answer."
)
_OVERVIEW = ToolSpec(
    "overview", "Show the services of the fleet.", {"type": "object", "properties": {}}
)


def check_harness(sight: DeployCheckContext) -> str:
    """Check that the harness calls a tool, uses its result and blocks a prompt. Return the evidence.

    The question takes the same path as an investigation, but the tool's result is fixed.

    Raises:
        DeployCheckFailed: The harness cannot be invoked or gives a wrong response.
    """
    arn = sight.output("HarnessArn")
    harness = HarnessClient(arn, sight.output("HarnessGuardrail"), sight.cloud.client)
    try:
        asyncio.run(_ask(HarnessModel(sight.output("HarnessModel"), harness, TURN_TIMEOUT_S)))
        denied = sight.outputs.get("HarnessDeniedPrompt")
        if denied is None:
            return "the harness answered with a tool call (your own guardrail is not tested)"
        # This request sets nothing else, so it tests the harness as it was deployed.
        fields = {"messages": harness_messages([UserMessage(denied)])}
        stop_reason = harness.send(arn, new_session_id(), fields).stop_reason
    except LlmCallError as error:
        raise DeployCheckFailed(f"harness: {error}") from None
    if stop_reason != GUARDRAIL_STOP_REASON:
        raise DeployCheckFailed(
            f"the harness's guardrail did not block {denied!r} ({stop_reason or 'no stop reason'})"
        )
    return "the harness answered with a tool call and blocked a denied prompt"


async def _ask(model: HarnessModel) -> None:
    fence = secrets.token_hex(6)
    turn = Turn(fence, _SYSTEM, (UserMessage(_QUESTION),), (_OVERVIEW,), MAX_REPLY_TOKENS, fence)
    message = await _reply(model, turn)
    if not message.calls or any(it.name != _OVERVIEW.name for it in message.calls):
        raise DeployCheckFailed(f"the harness did not call the tool {_OVERVIEW.name}")
    result = fenced(f"The fleet has {SERVICES} services.", fence)
    results = ToolMessage(tuple(ToolResponse(it.id, result) for it in message.calls))
    answer = await _reply(model, replace(turn, messages=(*turn.messages, message, results)))
    for number, source in ((SERVICES, "the tool's result"), (TICKET, "the question")):
        if number not in answer.text:
            raise DeployCheckFailed(f"the harness's answer lacks the number {number} from {source}")


async def _reply(model: HarnessModel, turn: Turn) -> AssistantMessage:
    reply = await model.take_turn(turn)
    if reply.incomplete_reason:
        raise DeployCheckFailed(f"harness: {reply.incomplete_reason}")
    return reply.message
