"""Passes the untrusted text of a conversation through a Bedrock guardrail before a model reads it.

A guardrail that is attached to a model call does not check tool results, so this uses ``ApplyGuardrail``.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Any

from msgspec.structs import replace

from engine.llm.bedrock_errors import bedrock_error
from engine.llm.chat import ChatMessage, ToolMessage, UserMessage
from engine.llm.converse_turns import guardrail_config
from engine.llm.investigation.instructions import fenced
from engine.llm.lazy_client import LazyBotoClient, MakeClient

MAX_REMEMBERED_TEXTS = 128
"""Each check is billed, and a retry sends the same results again."""
WITHHELD = "The guardrail has withheld this text, so it cannot be cited."
MASKED = (
    "The guardrail has replaced personal data in this text with placeholders in braces. A passage "
    "with a placeholder is not a valid quote."
)


class GuardrailFilter:
    """Masks or withholds the parts of messages that a guardrail objects to. Its calls block."""

    def __init__(self, make_client: MakeClient) -> None:
        """Store ``make_client``, which creates a client for ``bedrock-runtime``."""
        self._client = LazyBotoClient(make_client)
        self._checked = lru_cache(MAX_REMEMBERED_TEXTS)(self._check)

    def filtered(self, message: ChatMessage, fence: str, guardrail: str) -> ChatMessage:
        """Return ``message`` with each text between the ``fence`` delimiters checked by ``guardrail``.

        The text outside the delimiters is this program's instructions, which a guardrail could
        mistake for a prompt attack. Without a ``fence``, the whole text is checked.

        Raises:
            LlmCallError: The guardrail could not be applied. The message must then not be sent.
        """
        return _with_texts(message, lambda text: self.filtered_text(text, fence, guardrail))

    def filtered_text(self, whole: str, fence: str, guardrail: str) -> str:
        """Return one text, checked in the same way as a message.

        Raises:
            LlmCallError: The guardrail could not be applied.
        """
        if not fence:
            return self._checked(whole, guardrail) or WITHHELD

        def checked(found: re.Match[str]) -> str:
            text = self._checked(found[1], guardrail)
            if text is None:
                return WITHHELD
            return found[0] if text == found[1] else f"{fenced(text, fence)}\n{MASKED}"

        word = re.escape(fence)
        untrusted = re.compile(f"<{word}>\n(.+?)\n</{word}>", re.DOTALL)
        return untrusted.sub(checked, whole)

    def _check(self, text: str, guardrail: str) -> str | None:
        """Return ``text`` with personal data masked, or None if the guardrail blocks it."""
        # Import boto3 only when needed, because that takes half a second.
        from engine.core.aws.clients import AWS_ERRORS, error_code

        try:
            response = self._client.made().apply_guardrail(
                **guardrail_config(guardrail), source="INPUT", content=[{"text": {"text": text}}]
            )
        except AWS_ERRORS as error:
            raise bedrock_error(
                error_code(error), "guardrail", "bedrock:ApplyGuardrail", str(error)
            ) from None
        if response.get("action") == "NONE":
            return text
        masked = "".join(it.get("text", "") for it in response.get("outputs", ()))
        actions = set(_actions(response.get("assessments", ())))
        return masked if masked and actions - {"NONE"} == {"ANONYMIZED"} else None


def _actions(assessments: list[dict[str, Any]]) -> list[str]:
    """Return what the guardrail did for each of its findings, such as ``BLOCKED``."""
    return [
        finding.get("action", "NONE")
        for assessment in assessments
        for name, policy in assessment.items()
        if name.endswith("Policy")
        for findings in policy.values()
        for finding in findings
    ]


def _with_texts(message: ChatMessage, change: Callable[[str], str]) -> ChatMessage:
    if isinstance(message, UserMessage):
        return UserMessage(change(message.text))
    if isinstance(message, ToolMessage):
        return ToolMessage(tuple(replace(it, text=change(it.text)) for it in message.responses))
    return message
