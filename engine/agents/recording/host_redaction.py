"""Applies the redactor to a machine's recorded answers. No I/O.

A log is masked as on a screen, and keeps only the free text that the inspection has quoted.
Of settings, variables and commands, a recording keeps what a diff
would show, and the names that the inspection has used. Unlike a diff it must still parse, so only
the value itself is replaced, and not the rest of its line. It is also replaced wherever else it appears.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from itertools import islice, pairwise
from typing import Any

from msgspec.structs import replace

from engine.agents.recording.host_anonymity import StandIns
from engine.agents.recording.log_words import WordStandIns
from engine.agents.recording.request_paths import PathStandIns
from engine.agents.recording.stored_texts import LOG_LINE, VARIABLE, TextEditor, path_of
from engine.core.redaction import MASK, printable, redact_example, redact_export, redact_output
from engine.core.redaction.names import (
    MIN_SECRET_CHARS,
    announces_identifier,
    holds_credential,
    is_harmless_under_secret_name,
    is_login,
    is_secret_file,
    is_secret_name,
)
from engine.core.redaction.rules import Level, credentials_in, label_level
from engine.core.redaction.values import is_harmless_variable, mask_unknown, mask_urls, mask_words
from engine.observe.changes.masking import named_secrets
from engine.observe.host.kernel import is_table
from engine.observe.host.recording import HostRecording, StoredAnswer
from engine.observe.host.values import from_json, to_json

MAX_REPEATED, MAX_COMMAND_CHARS = 1_024, 4_000
_LOGS = re.compile(r"log\.|\w+\.(?:lines|written_file|service_end|plugin|page|flow|output|log)$")
_FILES = re.compile(r"file\.(?:bytes|regular|whole)|config\.bytes")
_NAMING = re.compile(r"(?:account|aws|docker|log|tool)\.|.*\.(?:status|bytes|regular|login)$")
"""The readings whose success shows that their arguments are names."""
_LOG_FIELDS = frozenset({"MESSAGE", "log", "msg", "message", "Output", "stderr", "errors"})
_WRITTEN_FIELD = re.compile(
    r"(?i)env|exec|cmd|command|arg[sv]|entrypoint|^(?:script|te[sx]t|value|stdout|output)$"
)
"""The fields of a platform that hold a user's text."""
_LOG_FILE = re.compile(r"(?i)(?<![a-z])logs?(?:[/.]|$)|\.(?:out|err)$|/fd/")
_PACKAGE_LOG = re.compile(r"/var/log/(?:dpkg|apt/|dnf|yum)")
_LOG_ENTRY = re.compile(r"(?:[^\n]|\n(?=[ \t])){1,8000}")
_REQUEST = re.compile(r'["\t][A-Z]{3,7}[ \t]\S+ HTTP/[\d.]+["\t] ?\d{3}\b')
_STATEMENT = re.compile(r"(?i)\s*(?:select|insert|update|delete|(?:create|alter) (?:user|role)) ")
_LOG_FIELD = re.compile(r'(?:(?! HTTP/)[^"\t])+')
_ASSIGNMENT = re.compile(
    r"""(?:(?<![\w?&;$-])(?P<name>[A-Z][A-Z\d_]+)(?:=|: +)|(?i:\b(?:\w+_set_header|\w+gi_param|setenv|header_up|header set) +)"""
    r"""(?P<header>[\w-]+) +)(?P<value>"[^"]*"|'[^']*'|[^/$(`=;]+$|[^\s;]*)"""
)
"""A variable or a header in a file."""
_NAME = re.compile(r"[\w-]+")
_PROPERTY = re.compile(r"([A-Z][a-zA-Z\d]+)=(.*)")
"""A field in the output of a service manager."""
_ID_FIELD = re.compile(r"[A-Za-z]+(?:ID|Ids?|Arn|Name)|\w*INVOCATION_ID|(?i:id|image|subnets)")
_TABULAR = re.compile(r"(?:haproxy|rabbitmq|redis)\.|.{0,200}\b(?:ip6?tables|nft)\b")
"""The readings and programs that list only names and figures."""
_SEPARATOR = re.compile(r"([\n\0])")
_PRIVATE_KEY = re.compile(r"(?s)(-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----).*?(?=-----END|\Z)")
_COMMENT = re.compile(r"\s*(?:[#;]|//)")
_CERTIFICATE = re.compile(r"(-----BEGIN CERTIFICATE-----[\w+/=\s]+-----END CERTIFICATE-----)")
_NO_PASSWORD = re.compile(r"[\d.:]{0,21}(?:/tcp)?|\.?/[\w./-]*|\S+\.pid")
"""The port, the address or the file that ``-p`` and ``-a`` name in many programs."""
_ARGUMENT = re.compile(
    r"""(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|(\S.*?))(?=\)*\s*[;{](?:\s|$))"""
)
"""The last argument of a statement in a file with semicolons and braces."""
_VARIABLE = re.compile(r"(?<![^\0])([A-Za-z_][\w.]{0,200})=([^\0]*)")
_PLAIN_FIELDS = ("", "key", "Key", "PWD", "OLDPWD", "password_env")
_PROSE = re.compile(r"[^=@]*\b[Pp]assword [a-z]+ [a-z]+ [^=@]*")


class HostRedactor:
    """Redacts the JSON values of one recording."""

    def __init__(self, conclusions: Iterable[str] = (), shown: str = "") -> None:
        """``conclusions`` is the outline of the inspection, and ``shown`` the text of its results."""
        named = [it.partition(" ")[2] for it in conclusions if it.startswith(("service ", "site "))]
        self._names = {"secret", *_names_in(" ".join(named))}
        words = {word for it in named for word in re.findall(r"[a-z]+", it) if is_secret_name(word)}
        # A site may be called "auth". That word is a label only where it gets a value.
        self._own_words = re.compile(
            rf"""(?<=<)secret(?=>)|(?<![A-Za-z])(?:{"|".join(words) or "(?!)"})(?![a-z]|["']? *(?:=|: +[^\s{{])|\s+["'\w])"""
        )
        self._secrets: set[str] = set()
        self._edits: dict[str, str] = {}
        self._repeated: re.Pattern[str] | None = None
        self._text, self._line = cache(self._mask_text), cache(self._mask_line)
        self._entry = cache(self._mask_entry)
        self._replacer = TextEditor(self._without_repeated)
        self._addresses = StandIns()
        self._paths = PathStandIns(self._names, shown)
        self._log_words = WordStandIns()
        self._log_words.learn(shown)

    def recording(self, recording: HostRecording) -> HostRecording:
        """Return the redacted recording, and learn its secrets for later calls of ``value``."""
        for it in recording.answers:
            self._learn_names(it)
        masked = [it if _is_kernel_table(it) else self._masked(it) for it in recording.answers]
        if longest := sorted(self._secrets, key=len, reverse=True)[:MAX_REPEATED]:
            self._repeated = re.compile("|".join(map(re.escape, longest)))
        for it in masked:
            self._addresses.learn(it, is_log=_is_log(it), is_file=bool(_FILES.match(it.reading)))
        finished = [self._finished(it) for it in masked]
        for it in finished:
            self._log_words.learn(json.dumps(it.subject, ensure_ascii=False))
            _edit_lines(it, self._learn_words)
        return replace(recording, answers=[self._without_free_text(it) for it in finished])

    def value(self, plain: Any) -> Any:  # noqa: ANN401 - A JSON value.
        """Mask plain JSON in the same way as the recording: its own secrets, and those of the recording."""
        return self._addresses.replaced(self._replacer.member(self._editor("name").member(plain)))

    def _learn_names(self, it: StoredAnswer) -> None:
        """Learn the names that a question has used successfully, and the ids of the kernel and the platforms."""

        def learn(text: str, name: str) -> str:
            if editor.document(text) is None and "\n" in text.strip():
                for line in text.split("\n"):
                    field = _PROPERTY.fullmatch(line)
                    learn(*(field.group(2, 1) if field else (line, "")))
            elif _ID_FIELD.fullmatch(name):
                self._names.update(_names_in(text))
            return text

        editor = TextEditor(learn)
        if (it.value and _NAMING.match(it.reading)) or it.reading == "test.page":
            self._names.update(_names_in(json.dumps(it.subject)))
        if _FILES.match(it.reading) and not _is_log(it):
            self._paths.learn(str(it.value))
        if path_of(it).endswith(("/cgroup", "/if_inet6")):
            self._names.update(_names_in(str(it.value).replace("\\n", " ")))
        elif it.reading.startswith(("aws.", "docker.", "tool.", "test.program")):
            editor.value(it.value)

    def _learn_words(self, line: str, is_log: bool) -> str:
        if not is_log:
            self._log_words.learn(line)
        return line

    def _without_free_text(self, answer: StoredAnswer) -> StoredAnswer:
        def edit(line: str, is_log: bool) -> str:
            return self._log_words.in_line(line) if is_log and not _REQUEST.search(line) else line

        if answer.reading == "test.page" or _PACKAGE_LOG.match(path_of(answer)):
            return answer  # Anybody may request the page.
        return _edit_lines(answer, edit)

    def _editor(self, kind: str) -> TextEditor:
        return TextEditor(partial(self._text, kind), words=self._words)

    def _masked(self, it: StoredAnswer) -> StoredAnswer:
        if it.reading == "test.plugin":
            # Any argument can be a password, as in check_snmp -C. The strand identifies the check.
            argv, *others = it.subject
            it = replace(it, subject=[to_json(from_json(argv, {})[:1]), *others])
        is_file = _FILES.match(it.reading)
        editor = self._editor("log" if _is_log(it) else "setting" if is_file else "field")
        if _TABULAR.match(it.reading + ("" if is_file else f" {path_of(it)}")):
            editor = self._editor("name")
        if is_file and is_secret_file(path_of(it).removesuffix("/etc/passwd")):
            editor = editor._replace(content=_without_values)
        value, error = editor.value(it.value), self._editor("field").member(it.error)
        return replace(it, value=value, error=error)

    def _finished(self, it: StoredAnswer) -> StoredAnswer:
        if _is_kernel_table(it):
            return self._addresses.table(it)
        if it.reading.startswith("test."):  # A service's own test gets its arguments and variables.
            edited = TextEditor(lambda text, _: self._edits.get(text, text)).value(it.subject)
            it = replace(it, subject=edited)
        masked = self._replacer.value([self._editor("name").value(it.subject), it.value])
        subject, value = self._addresses.replaced(masked)
        error = self._addresses.replaced(self._replacer.member(it.error))
        return replace(it, subject=subject, value=value, error=error)

    def _words(self, words: list[str]) -> list[str]:
        """Mask the secrets of a command, in which an option and its value may be separate words."""
        masked = list(words)
        for index, secret in _secret_arguments(words):
            masked[index] = masked[index].replace(secret, self._secret(secret))
        return masked

    def _mask_text(self, kind: str, text: str, name: str) -> str:
        """Mask the value of the field ``name``. ``kind`` is log, setting, field (of a platform) or name."""
        if name.startswith(VARIABLE) and kind not in ("log", "name"):
            return self._variable(name[1:], text)
        if text and _is_secret_field(name := name.lstrip(VARIABLE)):
            return self._under_secret_name(name, text)
        kind = "log" if name in _LOG_FIELDS else kind
        text = self._paths.in_text(text) if kind == "log" else text
        if (edited := self._editor(kind).document(text)) is not None:
            return edited
        if len(parts := _CERTIFICATE.split(text)) > 1:  # A certificate is public.
            parts[::2] = (self._text(kind, it, name) for it in parts[::2])
            return "".join(parts)
        text = _PRIVATE_KEY.sub(rf"\1\n{MASK}\n", text)
        if kind == "log" and label_level(name) is Level.LOG:
            return text and MASK
        if kind == "log":
            return _LOG_ENTRY.sub(lambda entry: self._entry(entry[0]), text)
        if kind == "name" or (kind == "field" and not _WRITTEN_FIELD.search(name)):
            edit = self._field if kind == "field" else redact_output
            return _LOG_ENTRY.sub(lambda entry: edit(entry[0]), text)
        if kind == "field" and "\n" in text and _PROPERTY.match(text):
            return re.sub(r".+", lambda line: self._property(line[0]), text)
        if name.lower() == "env" or text.endswith("\0"):
            text = _VARIABLE.sub(lambda it: f"{it[1]}={self._variable(it[1], it[2])}", text)
        return self._settings(text, kind, name)

    def _field(self, text: str) -> str:
        return self._entry(text) if " " in text or "@" in text else redact_output(text)

    def _property(self, line: str) -> str:
        found = _PROPERTY.match(line)
        shown = self._text("field", *(found.group(2, 1) if found else (line, "text")))
        return f"{found[1]}={shown}" if found else shown

    def _mask_entry(self, entry: str) -> str:
        """Mask a line of a log, with the indented lines below it."""
        entry = self._paths.in_text(entry)
        start = -1 if '"jid"' in entry else entry.find('{"')
        if start >= 0 and (edited := self._editor("log").document(entry[start:])) is not None:
            return self._entry(entry[:start]) + edited
        if _REQUEST.search(entry):  # A rule that masks the rest of a line must end at its field.
            return _LOG_FIELD.sub(lambda it: self._entry(it[0]).replace('"', r"\x22"), entry)
        shown = redact_example(entry, Level.LOG)
        return entry if shown == printable(entry) else _with_mailbox(shown)

    def _settings(self, text: str, kind: str, owner: str = "") -> str:
        pieces = _SEPARATOR.split(self._own_words.sub(_disguised, text))
        lines = pieces[::2]
        for index, name, secret in named_secrets([_suspect(it) for it in lines]):
            if not _is_section(lines, index):
                lines[index] = self._without_setting(lines[index], name, secret)
        lines = self._words(lines) if "\0" in text else lines
        pieces[::2] = (self._line(it, kind, owner) for it in lines)
        shown = self._edits[text] = _undisguised("".join(pieces))
        return shown

    def _without_setting(self, line: str, name: str, secret: str) -> str:
        """Mask one secret of a line. A further statement in that line is searched by itself."""
        rest = ""
        if name != "://" and line.rstrip().endswith((";", "{", "}")) and secret in line:
            start = line.rfind(secret)
            found = _ARGUMENT.match(line, start - line[:start].endswith(('"', "'")))
            if found and found.end() < start + len(secret):
                secret = found[1] or found[2] or found[3] or ""
                line, rest = line[: found.end()], line[found.end() :]
        for _, *further in islice(named_secrets([rest]), 1):
            rest = self._without_setting(rest, *further)
        is_qualified = name and name + secret in line and re.match(r"/|@[a-z]{3,10}$", secret)
        if is_qualified or not secret:
            return line + rest  # This is a path through "private", or a name such as auth@file.
        start = line.find(name) + len(name) if name in line else 0
        shown = self._under_secret_name(name, secret)
        return line[:start] + line[start:].replace(secret, shown, 1) + rest

    def _mask_line(self, line: str, kind: str, owner: str) -> str:
        if LOG_LINE.match(line) or _STATEMENT.match(line):
            return self._entry(line)
        if (edited := self._editor(kind).document(line)) is not None:
            return edited
        for _, name, secret in named_secrets([line]) if _COMMENT.match(line) else ():
            line = self._without_setting(line, name, secret)
        shown = _ASSIGNMENT.sub(self._assignment, line)
        # A program may print settings or errors.
        shown = self._entry(shown) if kind == "field" else _with_mailbox(redact_export(shown))
        self._edits[line] = mask_unknown(shown, partial(self._unknown, is_repeated=False), owner)
        return self._edits[line]

    def _assignment(self, found: re.Match[str]) -> str:
        quoted, value = found["value"], found["value"].strip("\"'")
        shown = self._variable(found["name"] or found["header"], value)
        return found[0].removesuffix(quoted) + quoted.replace(value, shown)

    def _variable(self, name: str, value: str) -> str:
        if name in _PLAIN_FIELDS and value.startswith("/"):
            shown = value
        elif _is_secret_field(name):
            shown = self._under_secret_name(name, value)
        elif is_login(value[:MAX_COMMAND_CHARS]):
            shown = self._secret(value)
        else:
            shown = mask_urls(value, self._unknown, is_variable=True)
            if "." not in name and not is_harmless_variable(name, value):
                shown = mask_words(shown, self._unknown)
            shown = self._settings(shown, "setting", name)
        self._edits[value] = shown
        return shown

    def _under_secret_name(self, name: str, value: str) -> str:
        """Mask a value whose name suggests a secret. ``AUTH_URL`` still shows where a service connects."""
        if is_harmless_under_secret_name(name, value):
            return value
        if name in ("", "://") or holds_credential(name, value) or "=" in value.partition("://")[0]:
            return self._secret(value, is_repeated=bool(name))
        shown = mask_urls(value, self._unknown, is_variable=True)
        return mask_words(shown, self._unknown, keeps_keywords=False)

    def _unknown(self, value: str, *, is_repeated: bool = True) -> str:
        """Mask a value that is not known to be harmless, unless the inspection has used it as a name."""
        if self._names.issuperset(_NAME.findall(value := _undisguised(value))):
            return value
        # A number or a dotted name is too often also a time or an address.
        key = value.rpartition("/")[2]
        return self._secret(key, is_repeated=is_repeated and not re.search(r"^\d+$|[.:]", key))

    def _secret(self, secret: str, *, is_repeated: bool = True) -> str:
        # A password such as "postgres" also names a service, which must stay recognisable.
        is_word = re.fullmatch(r"[A-Za-z]?[a-z_-]{0,15}|[A-Z_]*|[\d.]{0,7}|[/$<{%].*", secret)
        if is_repeated and len(secret) >= MIN_SECRET_CHARS and not is_word:
            self._secrets.add(_undisguised(secret))
        return MASK

    def _without_repeated(self, text: str, _name: str = "") -> str:
        return self._repeated.sub(MASK, text) if self._repeated else text


def _edit_lines(answer: StoredAnswer, edit: Callable[[str, bool], str]) -> StoredAnswer:
    """Edit each line of an answer's texts. ``edit`` also learns whether the line is from a log."""

    def in_text(is_log: bool, text: str, name: str) -> str:
        is_log = is_log or name in _LOG_FIELDS
        editor = TextEditor(partial(in_text, is_log))
        return editor.document(text) or "\n".join(
            editor.document(line) or edit(line, is_log or bool(LOG_LINE.match(line)))
            for line in text.split("\n")
        )

    return replace(answer, value=TextEditor(partial(in_text, _is_log(answer))).value(answer.value))


def _names_in(text: str) -> Iterator[str]:
    """Yield the words of a text, and the short form of each container's id."""
    for word in _NAME.findall(text):
        yield from (word, word[:12]) if len(word) == 64 else (word, word.rpartition("-")[2])


def _with_mailbox(text: str) -> str:
    return text.replace("<mail>", "user@example.org")


def _disguised(word: re.Match[str]) -> str:
    return f"qzq{word[0][::-1]}qzq"


def _undisguised(text: str) -> str:
    return re.sub(r"qzq([a-z]+?)qzq", lambda word: word[1][::-1], text)


def _is_log(it: StoredAnswer) -> bool:
    if _FILES.match(it.reading):
        return bool(_LOG_FILE.search(path_of(it)))
    return bool(_LOGS.match(it.reading))


def _is_kernel_table(it: StoredAnswer) -> bool:
    is_file = it.reading == "file.bytes" and is_table(path_of(it))
    return is_file or it.reading.startswith("socket.") or it.reading == "process.line"


def _is_section(lines: list[str], index: int) -> bool:
    """Check for a YAML key that only opens a mapping. Without it, the file would not parse."""
    found = re.fullmatch(r"( *)[A-Za-z][A-Za-z_-]{0,30}:\s*", lines[index])
    return found is not None and "".join(lines[index + 1 : index + 2]).startswith(f"{found[1]} ")


def _suspect(line: str) -> str:
    """Return "" for a log line, a sentence, and a list of names such as ``After=ask-password.service``."""
    name, has_value, value = line.partition("=")
    is_directory = name in ("PWD", "OLDPWD") and value.startswith("/")
    is_list = has_value and name.isalpha() and not re.search(r"=|://", value)
    is_text = LOG_LINE.match(line) or _COMMENT.match(line) or _PROSE.fullmatch(line[:500])
    is_plain = is_text or is_directory or line[:2] == '{"' or value == MASK
    return "" if is_plain or (is_list and announces_identifier(name)) else line


def _is_secret_field(name: str) -> bool:
    """Check the name of a field, a header or a variable. A field named "key" is usually an id."""
    return name not in _PLAIN_FIELDS and "/" not in name and is_secret_name(name)


def _without_values(text: str, _name: str) -> str:
    """Mask a file in which every value is a secret. The names of its settings stay, and it still parses."""
    if certificates := _CERTIFICATE.findall(text):
        return "".join(f"{it}\n" for it in certificates)
    lines = (
        re.match(r"\s*(?:export )?[\w.-]{1,40}\s*=(?=\s*[^=\s])", it) for it in text.splitlines()
    )
    return "".join(f"{it[0] if it else '# '}{MASK}\n" for it in lines)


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
