"""LLM client that runs an investigation's turns in an Amazon Bedrock AgentCore harness.

The tools are inline functions: the harness returns each call, and the next turn answers it in the
same session. The harness thus needs no access to the engine or to the monitored services.
"""

import asyncio
import uuid
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any, NamedTuple

import msgspec

from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.llm.bedrock_errors import bedrock_error, context_error
from engine.llm.chat import ChatMessage, Turn, TurnReply
from engine.llm.converse_turns import incomplete_reason
from engine.llm.guardrail_filter import GuardrailFilter
from engine.llm.harness_turns import (
    HarnessReply,
    HarnessTarget,
    continuation,
    harness_messages,
    invocation_fields,
    read_stream,
)
from engine.llm.lazy_client import LazyBotoClient
from engine.llm.model import LlmCallError

MAX_SESSIONS = 16
"""Maximum number of remembered sessions. A forgotten conversation continues in a new session."""
_ACTIONS = "bedrock-agentcore:InvokeHarness and bedrock-agentcore:InvokeAgentRuntime"


class _Session(NamedTuple):
    id: str
    target: HarnessTarget
    sent: tuple[ChatMessage, ...]
    """The messages of the last turn that the session has answered."""


class HarnessClient:
    """Access to one harness and its guardrail. All methods block."""

    def __init__(self, harness: str, guardrail: str, client_of: Callable[[str], Any]) -> None:
        """Configure the client.

        Args:
            harness: The harness's ARN, or the path of an SSM parameter with a ``HarnessTarget``.
            guardrail: The guardrail as ``ID:VERSION``. It is used only with an ARN.
            client_of: Function that creates the boto3 client for an AWS service.
        """
        self._harness = harness
        self._guardrail = guardrail
        self._client = LazyBotoClient(partial(client_of, "bedrock-agentcore"))
        self._parameters = LazyBotoClient(partial(client_of, "ssm"))
        self.filter = GuardrailFilter(partial(client_of, "bedrock-runtime"))

    def target(self) -> HarnessTarget:
        """Return the harness and its guardrail, either of which a deployment may have replaced.

        Raises:
            LlmCallError: The SSM parameter cannot be read or is invalid.
        """
        if not self._harness.startswith("/"):
            return HarnessTarget(self._harness, self._guardrail)
        # Import boto3 only when needed, because that takes half a second.
        from engine.core.aws.clients import AWS_ERRORS, error_code

        try:
            value = self._parameters.made().get_parameter(Name=self._harness)["Parameter"]["Value"]
            return msgspec.json.decode(value, type=HarnessTarget)
        except AWS_ERRORS as error:
            raise bedrock_error(error_code(error), "harness", "ssm:GetParameter") from None
        except msgspec.DecodeError:
            raise LlmCallError(
                f"the SSM parameter {self._harness} does not describe a harness; set harness in "
                "[llm] to the harness's ARN"
            ) from None

    def send(self, arn: str, session: str, fields: dict[str, Any], tokens: int = 0) -> HarnessReply:
        """Invoke the harness and read its whole reply. ``tokens`` is the size of the conversation.

        Raises:
            LlmCallError: The invocation failed or its stream broke off.
        """
        from botocore.eventstream import ParserError
        from urllib3.exceptions import HTTPError

        from engine.core.aws.clients import AWS_ERRORS, error_code

        has_started = False
        try:
            response = self._client.made().invoke_harness(
                harnessArn=arn, runtimeSessionId=session, **fields
            )
            has_started = True
            with closing(response["stream"]) as stream:
                return read_stream(stream)
        # botocore does not wrap the errors of a stream that breaks off.
        except (*AWS_ERRORS, HTTPError, ParserError) as error:
            raise _call_error(error_code(error), str(error), tokens, has_started) from None


def _call_error(code: str, message: str, tokens: int, has_started: bool) -> LlmCallError:
    if (too_long := context_error(message, tokens)) is not None:
        return too_long
    # Errors in the stream have the names of the HTTP errors, with a lowercase first letter.
    code = code[:1].upper() + code[1:]
    error = bedrock_error(code, "harness", _ACTIONS, message)
    why = str(error)
    if code == "RuntimeClientError" and "AccessDenied" in message:
        why += "; check that the harness's execution role may call this model with this guardrail"
    return LlmCallError(
        why, may_be_billed=error.may_be_billed or has_started, again_s=error.again_s
    )


def new_session_id() -> str:
    """Return an id that starts a new session of a harness."""
    return str(uuid.uuid4())


class HarnessModel:
    """The ``ChatModel`` for one Bedrock model that runs in a harness."""

    def __init__(self, model: str, harness: HarnessClient, timeout_s: int) -> None:
        self._model = model
        self._harness = harness
        self._timeout_s = timeout_s
        self._sessions: dict[str, _Session] = {}
        """The session of each conversation, the least recently used first."""

    async def take_turn(self, turn: Turn) -> TurnReply:
        """Send the new messages of a conversation to its session, and return the model's next message.

        After a failed turn, or if earlier messages have changed, a new session gets all messages.

        Raises:
            LlmCallError: A call failed or timed out.
        """
        try:
            async with asyncio.timeout(self._timeout_s):
                reply = await self._exchange(turn)
        except TimeoutError:
            why = f"no answer within {self._timeout_s} s; raise timeout_s in [llm]"
            raise LlmCallError(why, may_be_billed=True) from None
        return TurnReply(reply.message, reply.usage, incomplete_reason(reply.stop_reason))

    async def _exchange(self, turn: Turn) -> HarnessReply:
        session = self._sessions.get(turn.conversation)
        unsent = None if session is None else continuation(session.sent, turn.messages)
        if session is None or unsent is None:
            target = await run_in_daemon_thread(self._harness.target)
            session, unsent = _Session(new_session_id(), target, ()), turn.messages
        arn, guardrail = session.target.arn, session.target.guardrail
        checked = [
            await run_in_daemon_thread(self._harness.filter.filtered, it, turn.fence, guardrail)
            for it in unsent
        ]
        if turn.fence:  # The system prompt can contain the user's question.
            system = await run_in_daemon_thread(
                self._harness.filter.filtered_text, turn.system, turn.fence, guardrail
            )
            turn = msgspec.structs.replace(turn, system=system)
        fields = invocation_fields(turn, self._model, guardrail, self._timeout_s)
        fields["messages"] = harness_messages(checked)
        # If the invocation fails, it is unknown which messages the session has kept.
        self._sessions.pop(turn.conversation, None)
        reply = await run_in_daemon_thread(
            self._harness.send, arn, session.id, fields, turn.as_prompt().tokens
        )
        if not incomplete_reason(reply.stop_reason):
            self._sessions[turn.conversation] = session._replace(sent=turn.messages)
            if len(self._sessions) > MAX_SESSIONS:
                del self._sessions[next(iter(self._sessions))]
        return reply
