"""Removes the secrets from a machine's recorded answers. No I/O.

Unlike a diff, a recording must still parse, so only the secret itself is replaced and not the rest
of its line. A secret that a setting names is also replaced wherever else it appears.
"""

import re
from collections.abc import Iterator
from itertools import islice, pairwise
from typing import Any

from msgspec.structs import replace

from engine.changes.masking import named_secrets
from engine.core.job_arguments import mask_job_arguments
from engine.core.redaction import redact_output
from engine.core.secret_forms import MASK, credentials_in, mask_credentials
from engine.core.secret_names import (
    SECRET_HINT,
    announces_identifier,
    holds_credential,
    is_harmless_under_secret_name,
    is_login,
    is_secret_file,
    is_secret_name,
)
from engine.host.kernel import is_table
from engine.host.recording import HostRecording, StoredAnswer
from engine.host.values import from_json, to_json
from engine.recording.host_anonymity import FREE_TEXT_FIELDS, LOG_LINE, Anonymiser
from engine.recording.stored_texts import TextEditor, path_of

MIN_REPEATED_CHARS, MAX_REPEATED, MAX_COMMAND_CHARS = 6, 512, 4_000
_SEPARATOR = re.compile(r"([\n\0])")
_PRIVATE_KEY = re.compile(
    r"(-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----).*?(?=-----END|\Z)", re.DOTALL
)
_COMMENT = re.compile(r"\s*(?:[#;]|//)")
_CERTIFICATE = re.compile(r"(-----BEGIN CERTIFICATE-----[\w+/=\s]+-----END CERTIFICATE-----)")
_MAY_HAVE_SECRET = re.compile(r"[@?]|[\w+/-]{16}|\s-[pauw]")
_NO_PASSWORD = re.compile(r"[\d.:]{0,21}(?:/tcp)?|\.?/[\w./-]*|\S+\.pid")
"""The port, the address or the file that ``-p`` and ``-a`` name in many programs."""
_HASHED = re.compile(r"\$(?:\d\w?|apr1|y|argon2\w*)\$[\w$./,=+-]{16,}")
_FILES, _LOGS = (
    ("file.", "config."),
    ("log.", "held_file.", "discovery.written_file", "file.service_end"),
)
"""The starts of the names of the readings that return any file, and of those that return a log."""
_LOGGED_PASSWORD = re.compile(
    r"""(?i)(passw(?:or)?d(?:=|["']: ?)(["'])|passw(?:or)?d=)(?(2)[^"']+|[^\s&;,"']+)"""
)
"""An assignment in a log line. Unlike in a setting, a word after "password:" is usually prose."""
_QUERY_VALUE = re.compile(
    r"""(?i)(?<=[?&])(?:(\w{0,40}(?:pass|pwd|code|sid|session|auth|sig)\w{0,20}=)"""
    r"""|([\w.-]{1,60}=)(?=[^\s&"'\\]{16}))[^\s&"'\\]+"""
)
"""A value in a logged URL that may sign a visitor in, by its name or by its length."""
_ARGUMENT = re.compile(
    r"""(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|(\S.*?))(?=\)*\s*[;{](?:\s|$))"""
)
"""The last argument of a statement in a file with semicolons and braces."""
_VARIABLE = re.compile(r"(?<![^\0])(\w{1,200})=[^\0]*")
_TIMED_LINE = re.compile(rf"{LOG_LINE.pattern}|\d\d:\d\d:\d\d ")
_PLAIN_FIELDS = ("", "key", "PWD", "OLDPWD", "password_env")
_PROSE = re.compile(r"[^=@]*\b[Pp]assword [a-z]+ [a-z]+ [^=@]*")


class HostRedactor:
    """Redacts the JSON values of one recording."""

    def __init__(self) -> None:
        self._secrets: set[str] = set()
        self._repeated: re.Pattern[str] | None = None
        self._texts: dict[tuple[str, bool], str] = {}
        self._lines: dict[str, str] = {}
        self._masker = TextEditor(self._text, words=self._words)
        self._replacer = TextEditor(self._without_repeated)
        self._anonymiser = Anonymiser()

    def recording(self, recording: HostRecording) -> HostRecording:
        """Return the redacted recording, and learn its secrets for later calls of ``value``."""
        masked = [it if _is_kernel_table(it) else self._masked(it) for it in recording.answers]
        if longest := sorted(self._secrets, key=len, reverse=True)[:MAX_REPEATED]:
            self._repeated = re.compile("|".join(map(re.escape, longest)))
        for it in masked:
            self._anonymiser.learn(it)
        return replace(recording, answers=[self._finished(it) for it in masked])

    def subject(self, stored: Any) -> Any:  # noqa: ANN401 - A JSON value.
        """Mask the secrets that a question shows by itself. Two questions stay distinct."""
        return self._masker.value(stored)

    def value(self, plain: Any) -> Any:  # noqa: ANN401 - A JSON value.
        """Mask plain JSON in the same way as the recording: its own secrets, and those of the recording."""
        return self._anonymiser.addresses(self._replacer.member(self._masker.member(plain)))

    def _masked(self, it: StoredAnswer) -> StoredAnswer:
        if it.reading == "test.plugin":
            # Any argument can be a password, as in check_snmp -C. The strand identifies the check.
            argv, *others = it.subject
            it = replace(it, subject=[to_json(from_json(argv, {})[:1]), *others])
        editor, path = self._masker, path_of(it).removesuffix("/etc/passwd")
        if it.reading.startswith(_LOGS):
            editor = editor._replace(text=self._log)
        elif it.reading == "aws.call":  # The field "Key" has the name of a tag.
            editor = editor._replace(
                text=lambda text, name: self._text(text, name * (name != "Key"))
            )
        elif it.reading.startswith(_FILES) and is_secret_file(path):
            editor = editor._replace(content=_without_values)
        value, error = editor.value(it.value), self._masker.member(it.error)
        return replace(it, subject=self.subject(it.subject), value=value, error=error)

    def _finished(self, it: StoredAnswer) -> StoredAnswer:
        if not (is_table := _is_kernel_table(it)):
            subject, value = map(self._replacer.value, (it.subject, it.value))
            it = replace(it, subject=subject, value=value, error=self._replacer.member(it.error))
        return self._anonymiser.answer(it, is_table=is_table)

    def _words(self, words: list[str]) -> list[str]:
        """Mask the secrets of a command, in which an option and its value may be separate words."""
        masked = list(words)
        for index, secret in _secret_arguments(words):
            self._learn(secret)
            masked[index] = masked[index].replace(secret, MASK)
        return masked

    def _text(self, text: str, name: str = "") -> str:
        """Mask a text that is the value of the field or the variable ``name``."""
        if text and _is_secret_field(name) and not is_harmless_under_secret_name(name, text):
            self._learn(text)
            return MASK
        if name == "Env" or text.endswith("\0"):
            text = _VARIABLE.sub(_without_secret_value, text)
        if (key := (text, name in FREE_TEXT_FIELDS)) not in self._texts:
            self._texts[key] = self._document(*key)
        return self._texts[key]

    def _log(self, text: str, _name: str = "") -> str:
        return self._text(text, "log")

    def _document(self, text: str, is_log: bool) -> str:
        if (edited := self._masker.document(text)) is not None:
            return edited
        if len(parts := _CERTIFICATE.split(text)) > 1:  # A certificate is public.
            parts[::2] = (self._document(it, is_log) for it in parts[::2])
            return "".join(parts)
        pieces = _SEPARATOR.split(_PRIVATE_KEY.sub(rf"\1\n{MASK}\n", text))
        lines = pieces[::2]
        lines = [_without_job(it) if is_log or _TIMED_LINE.match(it) else it for it in lines]
        settings = ["" if is_log or not _is_setting(it) else it for it in lines]
        if SECRET_HINT.search(text) or "@" in text or "secure_link" in text:
            for index, name, secret in named_secrets([_suspect(it) for it in settings]):
                if not _is_section(lines, index):
                    lines[index] = self._without_setting(lines[index], name, secret)
        pieces[::2] = map(self._line, self._words(lines) if "\0" in text else lines)
        return "".join(pieces)

    def _without_setting(self, line: str, name: str, secret: str) -> str:
        """Mask one secret of a line. A further statement in that line is searched by itself."""
        rest = ""
        if name != "://" and line.rstrip().endswith((";", "{", "}")) and secret in line:
            start = line.rfind(secret)
            found = _ARGUMENT.match(line, start - line[:start].endswith(('"', "'")))
            if found and found.end() < start + len(secret):
                secret = found[1] or found[2] or found[3] or ""
                line, rest = line[: found.end()], line[found.end() :]
        if name == "://" or holds_credential(name, secret):
            self._learn(secret)
        for _, *further in islice(named_secrets([rest]), 1):
            rest = self._without_setting(rest, *further)
        return (_without(line, name, secret) if secret else line) + rest

    def _line(self, line: str) -> str:
        if not (_MAY_HAVE_SECRET.search(line) or SECRET_HINT.search(line)):
            return line
        if line not in self._lines:
            shown = line
            if LOG_LINE.match(line):
                shown = _QUERY_VALUE.sub(rf"\1\2{MASK}", _LOGGED_PASSWORD.sub(rf"\1{MASK}", line))
            for _, name, secret in named_secrets([line]) if _COMMENT.match(line) else ():
                shown = _without(shown, name, secret)
            edited = self._masker.document(line)
            self._lines[line] = edited or redact_output(mask_credentials(_HASHED.sub(MASK, shown)))
        return self._lines[line]

    def _learn(self, secret: str) -> None:
        # A password such as "postgres" also names a service, which must stay recognisable.
        is_word = re.fullmatch(r"[A-Za-z]?[a-z_-]{0,15}|[A-Z_]*|[\d.]{0,7}|[/$<{%].*", secret)
        if len(secret) >= MIN_REPEATED_CHARS and not is_word:
            self._secrets.add(secret)

    def _without_repeated(self, text: str, _name: str = "") -> str:
        return self._repeated.sub(MASK, text) if self._repeated else text


def _without_job(line: str) -> str:
    # JSON is masked field by field, so that it still parses, unless it is a job itself.
    return line if line[:2] == '{"' and '"jid"' not in line else mask_job_arguments(line)


def _is_kernel_table(it: StoredAnswer) -> bool:
    is_file = it.reading == "file.bytes" and is_table(path_of(it))
    return is_file or it.reading.startswith("socket.") or it.reading == "process.line"


def _is_section(lines: list[str], index: int) -> bool:
    """Check for a YAML key that only opens a mapping. Without it, the file would not parse."""
    found = re.fullmatch(r"( *)[A-Za-z][A-Za-z_-]{0,30}:\s*", lines[index])
    return found is not None and "".join(lines[index + 1 : index + 2]).startswith(f"{found[1]} ")


def _is_setting(line: str) -> bool:
    return not (LOG_LINE.match(line) or _COMMENT.match(line) or line[:2] == '{"')


def _suspect(line: str) -> str:
    """Return "" for a sentence, and for a list of names such as ``After=ask-password.service``."""
    name, has_value, value = line.partition("=")
    is_directory = name in ("PWD", "OLDPWD") and value.startswith("/")
    if value == MASK:
        return ""
    is_list = has_value and name.isalpha() and not re.search(r"=|://", value)
    return (
        ""
        if is_directory or _PROSE.fullmatch(line[:500]) or (is_list and announces_identifier(name))
        else line
    )


def _is_secret_field(name: str) -> bool:
    """Check the name of a field, a header or a variable. A field named "key" is usually an id."""
    return name not in _PLAIN_FIELDS and "/" not in name and is_secret_name(name)


def _without_secret_value(variable: re.Match[str]) -> str:
    """Mask a login, and a secret variable of several lines, of which only the first has the name."""
    name, _, value = variable[0].partition("=")
    is_secret = is_login(value[:MAX_COMMAND_CHARS]) or ("\n" in value and _is_secret_field(name))
    return f"{name}={MASK}" if is_secret else variable[0]


def _without_values(text: str, _name: str) -> str:
    """Mask a file in which every value is a secret. The names of its settings stay, and it still parses."""
    if certificates := _CERTIFICATE.findall(text):
        return "".join(f"{it}\n" for it in certificates)
    lines = (
        re.match(r"\s*(?:export )?[\w.-]{1,40}\s*=(?=\s*[^=\s])", it) for it in text.splitlines()
    )
    return "".join(f"{it[0] if it else '# '}{MASK}\n" for it in lines)


def _without(line: str, name: str, secret: str) -> str:
    if name == "://":
        return line.replace(f":{secret}@", f":{MASK}@").replace(f"//{secret}@", f"//{MASK}@")
    if name and f"{name}{secret}" in line and secret.startswith("/"):
        return line  # This is a path through a directory such as "private".
    if name and f"{name}{secret}" in line and re.fullmatch(r"@[a-z]{3,10}", secret):
        return line  # This is a qualified name, such as auth@file.
    start = line.find(name) + len(name) if name in line else 0
    return line[:start] + line[start:].replace(secret, MASK, 1)


def _secret_arguments(words: list[str]) -> Iterator[tuple[int, str]]:
    """Yield the index of each word of a command that has a secret, and that secret."""
    if not any(it.startswith("-") for it in words):
        return
    known = set(credentials_in(" ".join(words)[:MAX_COMMAND_CHARS]))
    for index, (option, word) in enumerate(pairwise(words), start=1):
        is_named = option.startswith("-") and "=" not in option and is_secret_name(option)
        is_named = is_named or option == "-setcookie"  # It lets anybody run code on an Erlang node.
        is_named = is_named and not is_harmless_under_secret_name(option, word)
        is_short = option in ("-p", "-a") and not _NO_PASSWORD.fullmatch(word)
        if (is_named or is_short) and word[:1] not in ("", "-"):
            yield index, word
        else:
            yield from (
                (index, it) for it in known if it in (word, word[2:], word.partition(":")[2])
            )
