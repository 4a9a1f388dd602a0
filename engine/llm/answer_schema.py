"""The required structure of an LLM's answer, as types and as JSON Schema. No I/O."""

import re

import msgspec
from msgspec.structs import replace

from engine.core.types import FaultKind
from engine.llm.request import LlmRequest, LlmTask, ServiceFault

MAX_SENTENCE_CHARACTERS = 600
"""Maximum length of one sentence in an answer."""
MAX_CITATIONS = 8
_THOUGHT_ENDS = "</think>"
_THOUGHT = re.compile(r"<think>.*?</think>", re.DOTALL)
_INLINE_CITATION = re.compile(r"(?<!\s)\s*[\[(]E\d+(?:(?:,| and) ?E\d+)*[\])]")


class DraftSentence(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One sentence written by the LLM, with the evidence it cites."""

    text: str
    evidence: tuple[str, ...] = ()


class DraftCause(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The root cause according to the LLM. The fields are empty if it names none."""

    service: str = ""
    kind: str = ""


class LlmDraft(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An LLM's parsed answer, before validation."""

    sentences: tuple[DraftSentence, ...]
    cause: DraftCause = DraftCause()
    line: int = 0
    quote: str = ""

    @property
    def suspect(self) -> ServiceFault | None:
        """The root cause that the LLM names, or None.

        Raises:
            ValueError: The fault kind is unknown.
        """
        named = self.cause.service and self.cause.kind
        return ServiceFault(self.cause.service, FaultKind(self.cause.kind)) if named else None


def read_draft(text: str) -> LlmDraft:
    """Parse the JSON answer in ``text``, ignoring ``<think>`` blocks and code fences.

    Raises:
        msgspec.DecodeError: The text does not have the required structure.
    """
    # Do not search for more ``<think>`` blocks after the last closing tag.
    end = text.rfind(_THOUGHT_ENDS) + len(_THOUGHT_ENDS)
    text = _THOUGHT.sub("", text[:end]) + text[end:]
    begins, ends = text.find("{"), text.rfind("}")
    draft = msgspec.json.decode(text[max(0, begins) : ends + 1], type=LlmDraft)
    # Citations have their own field, but some models repeat them in the sentence.
    sentences = (replace(it, text=_INLINE_CITATION.sub("", it.text)) for it in draft.sentences)
    return replace(draft, sentences=tuple(sentences))


def schema_of(llm_request: LlmRequest, ids: list[str], max_sentences: int) -> dict[str, object]:
    """Return the JSON Schema that the LLM's answer to the given request must follow.

    The schema lets the answer cite only the given evidence labels.
    """
    sentence = _object(
        text={"type": "string", "maxLength": MAX_SENTENCE_CHARACTERS},
        evidence={
            "type": "array",
            "items": {"type": "string", "enum": ids} if ids else {"type": "string"},
            "maxItems": MAX_CITATIONS,
        },
    )
    properties: dict[str, object] = {
        "sentences": {
            "type": "array",
            "items": sentence,
            "minItems": 1,
            "maxItems": max_sentences,
        }
    }
    if llm_request.task is LlmTask.CHANGE:
        # Ask for the quote first: a model that copies the line first gets its number right more
        # often.
        return _object(quote={"type": "string"}, line={"type": "integer"}, **properties)
    if llm_request.task is LlmTask.LINE:
        return _object(**properties)
    kinds = ["", *(str(kind) for kind in FaultKind)]
    cause = _object(
        service={"type": "string", "enum": ["", *llm_request.services]},
        kind={"type": "string", "enum": kinds},
    )
    return _object(**properties, cause=cause)


def _object(**properties: object) -> dict[str, object]:
    return {
        "type": "object",
        "properties": properties,
        "required": list(properties),
        "additionalProperties": False,
    }
