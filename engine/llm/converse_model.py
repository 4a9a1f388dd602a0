"""LLM client for any model on Amazon Bedrock, using the Converse API."""

import asyncio
import re
from typing import Any

from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.llm.bedrock_errors import bedrock_error, context_error
from engine.llm.chat import NO_TOOL_SUPPORT, Turn, TurnReply
from engine.llm.converse_turns import (
    assistant_message,
    converse_fields,
    guardrail_config,
    incomplete_reason,
)
from engine.llm.lazy_client import LazyBotoClient, MakeClient
from engine.llm.model import LlmCallError, LlmReply, Prompt, TokenUsage

_NO_TOOLS = re.compile(r"(?:doesn.t|does not) support tool", re.IGNORECASE)


class ConverseModel:
    """Client for one Bedrock model or inference profile."""

    def __init__(
        self,
        model: str,
        make_client: MakeClient,
        timeout_s: float,
        guardrail: str = "",
        *,
        is_slow: bool = False,
        thinks: bool = True,
    ) -> None:
        """Configure the client for ``model``.

        ``guardrail`` has the form ``ID:VERSION`` and applies to both prompt and answer. ``is_slow``
        selects the flex service tier for background work, which may take longer but costs no more.
        If ``thinks`` is false, reasoning is disabled; newer models otherwise reason by default and
        bill for it.
        """
        self._model = model
        self._client = LazyBotoClient(make_client)
        self._timeout_s = timeout_s
        self._guardrail = guardrail
        self._extras: dict[str, Any] = {}
        """Optional request parameters. Each is dropped once the model has rejected it."""
        if is_slow:
            self._extras["serviceTier"] = {"type": "flex"}
        if not thinks:
            self._extras["additionalModelRequestFields"] = {"thinking": {"type": "disabled"}}

    async def name(self) -> str:
        """Return the configured model id, inference profile id or ARN."""
        return self._model

    async def write(self, prompt: Prompt) -> LlmReply:
        """Send ``prompt`` to the model and return its reply.

        Raises:
            LlmCallError: The call failed or timed out.
        """
        request: dict[str, Any] = {
            "system": [{"text": prompt.system}],
            "messages": [{"role": "user", "content": [{"text": prompt.user}]}],
            "inferenceConfig": {"maxTokens": prompt.max_tokens},
        }
        return _reply(await self._converse(request))

    async def take_turn(self, turn: Turn) -> TurnReply:
        """Send a conversation with tools to the model, and return the model's next message.

        Raises:
            LlmCallError: The call failed or timed out.
        """
        answer = await self._converse(converse_fields(turn), turn.as_prompt().tokens)
        reply = _reply(answer)
        return TurnReply(assistant_message(answer), reply.usage, reply.why_not)

    async def _converse(self, fields: dict[str, Any], tokens: int = 0) -> dict[str, Any]:
        request = {"modelId": self._model, **fields}
        if self._guardrail:
            request["guardrailConfig"] = guardrail_config(self._guardrail)
        try:
            async with asyncio.timeout(self._timeout_s):
                return await run_in_daemon_thread(self._ask, request, tokens)
        except TimeoutError:
            why = f"no answer within {self._timeout_s:.0f} s; raise timeout_s in [llm]"
            raise LlmCallError(why, may_be_billed=True) from None

    def _ask(self, request: dict[str, Any], tokens: int) -> dict[str, Any]:
        # Import boto3 only when needed, because that takes half a second.
        from engine.core.aws.clients import AWS_ERRORS, error_code

        while True:
            extras = dict(self._extras)
            try:
                answer: dict[str, Any] = self._client.made().converse(**request, **extras)
            except AWS_ERRORS as error:
                code = error_code(error)
                unwanted = _rejected_parameter(str(error)) if code == "ValidationException" else ""
                if unwanted not in extras:
                    raise _call_error(code, str(error), tokens) from None
                self._extras.pop(unwanted, None)
            else:
                return answer


def _call_error(code: str, message: str, tokens: int) -> LlmCallError:
    """Return the error for a rejected request. ``tokens`` is the size of a conversation with tools."""
    if code == "ValidationException" and tokens:
        if (too_long := context_error(message, tokens)) is not None:
            return too_long
        if _NO_TOOLS.search(message):
            return LlmCallError(NO_TOOL_SUPPORT)
    return bedrock_error(code, detail=message)


def _rejected_parameter(message: str) -> str:
    """Return the optional parameter that an error message refers to, or an empty string."""
    words = message.lower()
    if "tier" in words:
        return "serviceTier"
    about_fields = ("thinking", "extraneous key", "additionalmodelrequestfields")
    return "additionalModelRequestFields" if any(it in words for it in about_fields) else ""


def _reply(answer: dict[str, Any]) -> LlmReply:
    content = answer.get("output", {}).get("message", {}).get("content", [])
    text = "".join(str(part.get("text", "")) for part in content)
    billed = answer.get("usage")
    usage = None
    if billed is not None:
        usage = TokenUsage(
            int(billed.get("inputTokens", 0)),
            int(billed.get("outputTokens", 0)),
            int(billed.get("cacheReadInputTokens", 0)),
            int(billed.get("cacheWriteInputTokens", 0)),
        )
    stop = str(answer.get("stopReason", ""))
    why = incomplete_reason(stop)
    return LlmReply(text, usage, is_whole=not why, why_not=why, wants_room=stop == "max_tokens")
