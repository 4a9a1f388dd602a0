"""Removal of secrets and personal data from a recording that leaves its machine. No I/O.

Names of services, hosts, files and database objects stay, because a diagnosis is about them.
"""

import re
from collections.abc import Callable
from functools import lru_cache

import msgspec
from msgspec.structs import replace

from engine.agents.recording.file import IncidentRecording, RecordedInput
from engine.agents.recording.host_anonymity import StandIns
from engine.agents.recording.log_words import WordStandIns
from engine.core.redaction import redact_example, redact_export
from engine.core.redaction.prose import edit_quotations
from engine.core.types import PlanProposed, PlanRequested
from engine.remediation.resources.bindings import Binding

REMOVED = "<removed>"
_FREE_TEXT = frozenset({"text", "person", "author", "title", "why", "stack", "diff"})
"""The fields that hold what a person wrote, a person's name, or the contents of a file."""
_LOGGED = frozenset({"body", "detail"})
"""The fields with the text of a log line or of a span's error."""
_COMMANDS = frozenset({"status", "restart", "roll_back", "read", "turn"})
"""The fields of a binding that hold a user's command."""
_PLACEHOLDER = re.compile(r"\{(?:release|value)\}")
_FIELD = re.compile(rb'("(?:[^"\\]|\\.)*+")(?::("(?:[^"\\]|\\.)*+"))?')
_BASE64 = re.compile(r"(?:[A-Za-z0-9+/]{43}=|[A-Za-z0-9+/]{86}==)\Z")
"""A digest, a public key or a signature."""
_BINARY_FIELDS = frozenset({"binding", "catalogue", "edits", "fleet", "rules", "services"})
"""The fields of operations that hold bytes of another length, which no edit would leave readable."""
_ANY_BASE64 = re.compile(r"(?:[A-Za-z0-9+/]{4})++(?:[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{2}==)?")
FieldEditor = Callable[[str, str], str]
"""A function from the name of a field and its text to the new text. A list item has no name."""


def redacted(recording: IncidentRecording) -> IncidentRecording:
    """Return ``recording`` without secrets, personal data, public addresses, notes and diffs."""
    addresses, words = StandIns(), WordStandIns()
    words.learn(msgspec.json.encode(recording.manifest).decode())

    def edit(field: str, text: str) -> str:
        if field in _FREE_TEXT and text:
            return "" if field in ("stack", "diff") else REMOVED
        if field in _LOGGED:
            return addresses.in_text(words.in_line(words.in_routes(redact_example(text))))
        shown = words.in_routes(redact_export(text))
        is_logged = field == "template"
        shown = words.in_line(shown) if is_logged else edit_quotations(shown, words.in_line)
        return addresses.in_text(shown)

    bindings = _without_arguments(msgspec.to_builtins(recording.resources))
    resources = msgspec.convert(bindings, dict[str, Binding])
    return with_edited_texts(replace(recording, resources=resources), edit)


def has_same_plans(first: IncidentRecording, second: IncidentRecording) -> bool:
    """Check whether no plan was edited. Votes name a plan by its digest, and miss an edited one."""

    def plans(recording: IncidentRecording) -> list[PlanProposed | PlanRequested]:
        submissions = (it for entry in recording.ledger for it in entry.submissions)
        operations = (it for submission in submissions for it in submission.operations)
        return [it for it in operations if isinstance(it, PlanProposed | PlanRequested)]

    return plans(first) == plans(second)


def _without_arguments(value: object, field: str = "") -> object:
    """Reduce each command to its program and its placeholders, because any argument can be a secret."""
    if isinstance(value, dict):
        if value.get("type") == "ssm":
            return {**value, "parameters": {}}
        return {key: _without_arguments(it, key) for key, it in value.items()}
    if field in _COMMANDS and isinstance(value, list | tuple):
        return [*value[:1], *_PLACEHOLDER.findall(" ".join(value[1:]))]
    return value


def with_edited_texts(recording: IncidentRecording, edit: FieldEditor) -> IncidentRecording:
    """Return ``recording`` with every text in it passed through ``edit``."""

    @lru_cache(maxsize=65_536)
    def edited(field: bytes, string: bytes) -> bytes:
        name, text = field[1:-1].decode(), msgspec.json.decode(string, type=str)
        if _BASE64.match(text) or (name in _BINARY_FIELDS and _ANY_BASE64.fullmatch(text)):
            return string
        return msgspec.json.encode(edit(name, text))

    def edit_match(match: re.Match[bytes]) -> bytes:
        if match[2] is None:
            return edited(b"", match[1])
        return edited(b"", match[1]) + b":" + edited(match[1], match[2])

    header = _FIELD.sub(edit_match, msgspec.json.encode(replace(recording, inputs=())))
    inputs = tuple(
        RecordedInput(it.at_ms, it.agent, it.kind, msgspec.Raw(_FIELD.sub(edit_match, it.value)))
        for it in recording.inputs
    )
    return replace(msgspec.json.decode(header, type=IncidentRecording), inputs=inputs)
