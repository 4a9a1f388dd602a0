"""Removes secrets and visitors' data from a machine's recorded answers. No I/O.

Unlike a diff, a recording must still parse, so only the secret itself is replaced and not the rest
of its line. A secret that a setting names is also replaced wherever else it appears.
"""

import ipaddress
import json
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from itertools import pairwise
from typing import Any, cast

from msgspec.structs import replace

from engine.changes.masking import named_secrets
from engine.core.redaction import redact_output
from engine.core.secret_forms import MASK, mask_credentials
from engine.core.secret_names import (
    SECRET_HINT,
    announces_identifier,
    holds_credential,
    is_harmless_under_secret_name,
    is_secret_file,
    is_secret_name,
)
from engine.host.kernel import is_table
from engine.host.recording import HostRecording, StoredAnswer
from engine.telemetry.log_redaction import without_sql_literals

MIN_REPEATED_CHARS, MAX_REPEATED = 6, 512
_SEPARATOR = re.compile(r"([\n\0])")
_LOG_LINE = re.compile(
    r"\[?(?:\d{4}[-/]\d\d|\d\d?[-/ ][A-Z][a-z]{2}\b|[A-Z][a-z]{2} [A-Z \d][a-z\d]+ |\d+:[A-Z] \d\d )"
    r"|\S+(?: \S+){2,3} \[\d\d/"
)
_PRIVATE_KEY = re.compile(
    r"(-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----).*?(?=-----END|\Z)", re.DOTALL
)
_COMMENT = re.compile(r"\s*(?:[#;]|//)")
_CERTIFICATE = re.compile(r"(-----BEGIN CERTIFICATE-----[\w+/=\s]+-----END CERTIFICATE-----)")
_MAY_HAVE_SECRET = re.compile(r"[@?]|[\w+/-]{16}|\s-[pauw]")
_ADDRESS = re.compile(
    r"(?<![\w.-])(?<!\w/)\d{1,3}(?:\.\d{1,3}){3}(?![\w.])|\b[23][\da-f]{3}:[\da-f:]{3,34}"
)
_MAILBOX = re.compile(
    r"(?<![\w.+%:-])[\w.+%-]{1,64}(?=@[\w-]+(?:\.[\w-]+)*\.[a-z]{2,}\b)(?!@\S*\.s(?:ervice|ocket))"
)
_HASHED = re.compile(r"\$(?:\d\w?|apr1|y|argon2\w*)\$[\w$./,=+-]{16,}")
_FILES, _LOGS = (
    ("file.", "config."),
    ("log.", "held_file.", "discovery.written_file", "file.service_end"),
)
"""The starts of the names of the readings that return any file, and of those that return a log."""
_PROSE = re.compile(r"[^=@]*\b[Pp]assword [a-z]+ [a-z]+ [^=@]*")
_FREE_TEXT_FIELDS = frozenset({"MESSAGE", "log", "msg", "message"})
_STAND_INS = int(ipaddress.ip_address("11.0.0.1")), int(ipaddress.ip_address("2003::1"))
"""The first addresses that replace those of visitors. They must be public, as the real ones are."""


class HostRedactor:
    """Redacts the JSON values of one recording."""

    def __init__(self) -> None:
        self._secrets: set[str] = set()
        self._own_addresses: set[str] = set()
        self._stand_ins: dict[str, str] = {}
        self._repeated: re.Pattern[str] | None = None
        self._texts: dict[tuple[str, bool], str] = {}
        self._lines: dict[str, str] = {}

    def recording(self, recording: HostRecording) -> HostRecording:
        """Return the redacted recording, and learn its secrets for later calls of ``value``."""
        masked = [self._answer(it) for it in recording.answers]
        longest = sorted(self._secrets, key=len, reverse=True)[:MAX_REPEATED]
        if longest:
            self._repeated = re.compile("|".join(map(re.escape, longest)))
        return replace(recording, answers=[self._finished(it) for it in masked])

    def subject(self, stored: Any) -> Any:  # noqa: ANN401 - A JSON value.
        """Mask the secrets that a value shows by itself. Two questions stay distinct."""
        return _edited(stored, self._text)

    def value(self, stored: Any) -> Any:  # noqa: ANN401 - A JSON value.
        """Also mask the secrets of the recording, and the data of visitors."""
        return _edited(self.subject(stored), self._without_repeated)

    def _answer(self, it: StoredAnswer) -> StoredAnswer:
        if _is_kernel_table(it):
            return it
        path = str(_first(it.subject))
        is_secret = it.reading.startswith(_FILES) and is_secret_file(
            path.removesuffix("/etc/passwd")
        )
        edit = self._log if it.reading.startswith(_LOGS) else self._text
        value = _edited(it.value, edit, _without_values if is_secret else None)
        return replace(
            it, subject=self.subject(it.subject), value=value, error=self.subject(it.error)
        )

    def _finished(self, it: StoredAnswer) -> StoredAnswer:
        if _is_kernel_table(it):
            return it
        subject = _edited(it.subject, self._without_repeated)
        value, error = (_edited(part, self._without_people) for part in (it.value, it.error))
        return replace(it, subject=subject, value=value, error=error)

    def _text(self, text: str, name: str = "") -> str:
        """Mask a text that is the value of the field or the variable ``name``."""
        if text and _is_secret_field(name) and not is_harmless_under_secret_name(name, text):
            self._learn(text)
            return MASK
        if (key := (text, name in _FREE_TEXT_FIELDS)) not in self._texts:
            self._texts[key] = self._document(*key)
        return self._texts[key]

    def _log(self, text: str, _name: str = "") -> str:
        return self._text(text, "log")

    def _document(self, text: str, is_log: bool) -> str:
        if (edited := _edited_json(text, self._text)) is not None:
            return edited
        if len(parts := _CERTIFICATE.split(text)) > 1:  # A certificate is public.
            parts[::2] = (self._document(it, is_log) for it in parts[::2])
            return "".join(parts)
        pieces = _SEPARATOR.split(_PRIVATE_KEY.sub(rf"\1\n{MASK}\n", text))
        lines = pieces[::2]
        settings = ["" if is_log or not _is_setting(it) else it for it in lines]
        self._own_addresses.update(_ADDRESS.findall("\n".join(settings)))
        if SECRET_HINT.search(text) or "@" in text:
            for index, name, secret in named_secrets([_suspect(it) for it in settings]):
                if name == "://" or holds_credential(name, secret):
                    self._learn(secret)
                lines[index] = _without(lines[index], name, secret)
        if "\0" in text:  # A command's option and its value are separate words.
            for index in _secret_arguments(lines):
                self._learn(lines[index])
                lines[index] = MASK
        pieces[::2] = map(self._line, lines)
        return "".join(pieces)

    def _line(self, line: str) -> str:
        if not (_MAY_HAVE_SECRET.search(line) or SECRET_HINT.search(line)):
            return line
        if line not in self._lines:
            shown = line
            for _, name, secret in named_secrets([line]) if _COMMENT.match(line) else ():
                shown = _without(shown, name, secret)
            edited = _edited_json(line, self._text)
            self._lines[line] = edited or redact_output(mask_credentials(_HASHED.sub(MASK, shown)))
        return self._lines[line]

    def _learn(self, secret: str) -> None:
        # A password such as "postgres" also names a service, which must stay recognisable.
        is_word = re.fullmatch(r"[A-Za-z]?[a-z_-]{0,15}|[A-Z_]*|[\d.]{0,7}|[/$<{%].*", secret)
        if len(secret) >= MIN_REPEATED_CHARS and not is_word:
            self._secrets.add(secret)

    def _without_repeated(self, text: str, _name: str = "") -> str:
        return self._repeated.sub(MASK, text) if self._repeated else text

    def _without_people(self, text: str, name: str = "") -> str:
        text = self._without_repeated(text)
        if (edited := _edited_json(text, self._without_people)) is not None:
            return edited
        return "\n".join(self._anonymous(it, name) for it in text.split("\n"))

    def _anonymous(self, line: str, name: str) -> str:
        if line[:2] == '{"' and (edited := _edited_json(line, self._without_people)):
            return edited
        line = _MAILBOX.sub("user", line) if "@" in line else line
        if name in _FREE_TEXT_FIELDS or _LOG_LINE.match(line) or line[:7].upper() in _STATEMENTS:
            line = without_sql_literals(line, "'?'")
        return _ADDRESS.sub(self._stand_in, line)

    def _stand_in(self, found: re.Match[str]) -> str:
        if found[0] not in self._own_addresses and found[0] not in self._stand_ins:
            with suppress(ValueError):
                if (address := ipaddress.ip_address(found[0])).is_global:
                    number = _STAND_INS[address.version == 6] + len(self._stand_ins)
                    self._stand_ins[found[0]] = str(type(address)(number))
        return self._stand_ins.get(found[0], found[0])


_STATEMENTS = frozenset(
    {"SELECT ", "INSERT ", "UPDATE ", "DELETE ", "REPLACE", "CREATE ", "ALTER U", "ALTER R"}
)
Edit = Callable[[str, str], str]


def _is_kernel_table(it: StoredAnswer) -> bool:
    is_file = it.reading == "file.bytes" and is_table(str(_first(it.subject)))
    return is_file or it.reading.startswith("socket.") or it.reading == "process.line"


def _is_setting(line: str) -> bool:
    return not (_LOG_LINE.match(line) or _COMMENT.match(line) or line[:2] == '{"')


def _suspect(line: str) -> str:
    """Return "" for a sentence, and for a list of names such as ``After=ask-password.service``."""
    name, has_value, value = line.partition("=")
    is_directory = name in ("PWD", "OLDPWD") and value.startswith("/")
    is_list = has_value and name.isalpha() and not re.search(r"=|://", value)
    return (
        ""
        if is_directory or _PROSE.fullmatch(line[:500]) or (is_list and announces_identifier(name))
        else line
    )


def _is_secret_field(name: str) -> bool:
    """Check the name of a field, a header or a variable. A field named "key" is usually an id."""
    is_field = name.islower() and not re.search(r"passw|secret|token|cookie|authoriz|.key$", name)
    return bool(name) and not is_field and "/" not in name and is_secret_name(name)


def _edited(stored: Any, edit: Edit, edit_bytes: Edit | None = None, name: str = "") -> Any:  # noqa: ANN401
    """Apply ``edit`` to each text of a JSON value, with the name of the field or pair that has it."""
    if isinstance(stored, str):
        return edit(stored, name)
    if isinstance(stored, list):
        return [_edited(it, edit, edit_bytes) for it in cast("list[object]", stored)]
    if not isinstance(stored, dict):
        return stored
    result: dict[str, Any] = {}
    for key, it in cast("dict[str, Any]", stored).items():
        match key, it:
            case "enum", _:
                result[key] = it
            case "class", [str(kind), fields]:
                result[key] = [kind, _edited(fields, edit, edit_bytes)]
            case "bytes", str(text):
                result[key] = (edit_bytes or edit)(text, name)
            case "tuple", [str(), str()]:
                result[key] = _edited_pair(it, edit, edit_bytes)
            case "dict", list():
                result[key] = [_edited_pair(pair, edit, edit_bytes) for pair in it]
            case _:
                result[key] = _edited(it, edit, edit_bytes, key)
    return result


def _edited_pair(pair: Any, edit: Edit, edit_bytes: Edit | None) -> Any:  # noqa: ANN401
    match pair:
        case [str(name), value]:
            return [edit(name, ""), _edited(value, edit, edit_bytes, name)]
        case _:
            return _edited(pair, edit, edit_bytes)


def _edited_json(text: str, edit: Edit) -> str | None:
    """Return a JSON document with its texts edited, or None if ``text`` is none."""
    if text[:1] not in ("{", "["):
        return None
    try:
        document = json.loads(text)
        edited = _edited(document, edit)
    except (ValueError, RecursionError):
        return None
    return text if edited == document else json.dumps(edited) + "\n" * text.endswith("\n")


def _first(stored: Any) -> object:  # noqa: ANN401 - A JSON value.
    match stored:
        case [{"path": path}, *_] | [path, *_]:
            return cast(object, path)
        case _:
            return ""


def _without_values(text: str, _name: str) -> str:
    """Mask a file in which every value is a secret. The names of its settings stay."""
    if certificates := _CERTIFICATE.findall(text):
        return "".join(f"{it}\n" for it in certificates)
    lines = (
        re.match(r"\s*(?:export )?[\w.-]{1,40}\s*=(?=\s*[^=\s])", it) for it in text.splitlines()
    )
    return "".join(f"{it[0] if it else ''}{MASK}\n" for it in lines)


def _without(line: str, name: str, secret: str) -> str:
    if name == "://":
        return line.replace(f":{secret}@", f":{MASK}@").replace(f"//{secret}@", f"//{MASK}@")
    start = line.find(name) + len(name) if name in line else 0
    return line[:start] + line[start:].replace(secret, MASK, 1)


def _secret_arguments(words: list[str]) -> Iterable[int]:
    for index, (option, value) in enumerate(pairwise(words), start=1):
        is_named = option.startswith("--") and "=" not in option and is_secret_name(option)
        if (
            is_named
            and value[:1] not in ("", "-")
            and not is_harmless_under_secret_name(option, value)
        ):
            yield index
