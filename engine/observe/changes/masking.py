"""Masks the secrets in configuration files and variables, line by line. No I/O.

A value is secret because of its name, its place or its form, or because it is not known to be
harmless. Diffs and the undo guard apply the same rules, but only a diff masks an unknown word that
is a setting's whole value. Among the arguments of a directive, neither can tell an ordinary word
from a keyword if nothing around it suggests a password.
"""

import re
from collections.abc import Callable, Iterator, Sequence

from engine.core.redaction import MASK
from engine.core.redaction.names import (
    SECRET_HINT,
    holds_credential,
    is_harmless_under_secret_name,
    is_login,
    is_secret_file,
    is_secret_name,
    looks_random,
    may_be_passphrase,
    may_show_variable,
)
from engine.core.redaction.rules import credentials_in
from engine.core.redaction.values import (
    is_harmless_variable,
    mask_unknown,
    mask_urls,
    mask_word_settings,
    unknown_values,
)
from engine.core.types import ChangeKind
from engine.observe.changes.observer import ContentFormat, Part

Redactor = Callable[[str], str]
"""Masks the credentials that have a known form, such as tokens and passwords in URLs, in one line."""

MAX_LINE_CHARS = 2_000
"""A longer line is not shown, which also bounds the time of the patterns."""
MAX_PROSE_CHARS = 240
MIN_REPEATED_SECRET = 6
"""A secret of this length is also masked wherever else it appears in the file."""
MAX_REPEATED_SECRETS = 256

_NAME = re.compile(r"(?<![\w./-])-{0,2}[A-Za-z_][\w.-]*|(?<=/:)\w+")
_SEPARATOR = re.compile(r"""\\?["']?\]?[ \t]*(?:=>|:=|[=:,>])?[ \t]*""")
_VARIABLE = re.compile(r"(\s*(?:export\s+)?)([A-Za-z_][\w.-]*)(\s*=\s*)(.*)")
_INLINE_VARIABLE = re.compile(
    r"""(?P<quote>["'])(?P<quoted>[A-Z][A-Z0-9_]+)=(?P<inside>(?:\\.|(?!(?P=quote))[^\\])*)(?P=quote)(?![^\s,\]])"""
    r"""|(?<![\w?&;-])(?P<name>[A-Z][A-Z0-9_]+)(?:=|(?<=[A-Z]{2}): +)"""
    r"""(?P<value>(?:"(?:\\.|[^"\\])*"|'[^']*')(?![^\s,])|.*?(?=[\s,]+["']?[A-Z][A-Z0-9_]+=|$))"""
)
_VARIABLE_LIST = re.compile(r"(?i)\s*environment\s*=")
_KEY = re.compile(r"""\s*(?:- )?["']?[A-Za-z_][\w.-]*["']?(?:\s*=\s*(?=[^=\s])|: +)""")
_VALUE_KEY = re.compile(r"""(?i)\s*<(?:[\w:-]{1,40}value|string)\b|\W*value\b""")
_HEREDOC = re.compile(r"""<<[<~-]?["']?(\w+)""")
_QUOTED = re.compile(r""""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'""")
_LOGIN_CALL = r"(?i)(?:connect|pdo|mysqli|login)\w*\("
_OPEN_LOGIN_CALL = re.compile(rf"{_LOGIN_CALL}[^()]*+$")
_POSITIONAL = re.compile(
    rf"{_LOGIN_CALL}[^,]{{0,200}}+,"
    r"|^\s*user \S+ .*?(?<= )(?=[<>#]\S)|^rename-command \S+ (?!\W*$)"  # Redis
    r"|^[^:\s]+:(?:\d+|\*):[^:\s]+:[^:\s]+:"  # .pgpass
    r"|^[^:\s]+:(?=\$\w+\$|\{[\w.-]+\}\w)"  # htpasswd
    r"|^secure_link_md5\s|^allow [a-z]\w*:(?![\da-f:/]+;?$)"  # nginx and Monit
    r"|(?<!\S)(?-i:(?:-[uUD]|--user(?:name)?)[ =]\S++ (?:\S++ ){0,8}?-[pPw] )(?![\d:]+(?!\S)|[-/])"
    r"|^\[[\w.-]+\](?::\d+)? +[^\s:]+:"  # Postfix
    r"|\b(?:echo|printf) (?=.{0,200}-stdin)"
)
"""The text before a password that has no name, such as an argument of a call or of a command."""
_SECRET_SECTION = re.compile(r"(?i)\s*\[+[\w.]*(?:secret|passw|credential|token|keys)\w*\]+\s*")
_VALUE_BEFORE_NAME = re.compile(r"""(?i)\bvalue\W{1,4}(?=\w)|^[^"']*+["'](?=.*\s(?:#|//))""")
"""The start of a value whose name follows in another attribute or in a comment."""
_OPEN_ELEMENT = re.compile(r"\s*<[a-z][\w:-]* [^<>=]*+=[^<>]*+(?<!/)>\s*")
_COMMENT = re.compile(r"(?:^|\s)(?:#|//) .*")
_SECRET_IN_PROSE = re.compile(r"(?i)(?:passw|secret|token|api.?key).*")
_MIXED_WORD = re.compile(r"(?<=\s)(?=\S*\d)(?=\S*[A-Za-z])[^\s/]{6,}(?!\S)")
MAX_LINES_TO_VALUE = 3
"""How far a ``value`` field may follow the field that names the secret."""
_URL_PASSWORD = re.compile(r"(://[^\s/:@]*:)(?!\d{1,5}/[^@]*$).*@")
"""A password that may contain spaces."""
_BEFORE_HOST = re.compile(
    r"://[^\s/]*$|^\s*(?:upstream|(?:use_|default_)?backend|frontend|listen|server(?: \S+)?|\[program:)\s*$"
)
"""The text before the name of a host or a section, which may be "auth", or before a URL's credentials."""
_PUBLIC_HEADER = re.compile(
    r"""(?i)\s*(?:add_header|header(?: always)? set) ["']?(?:access-control-|cache-control|vary)"""
)
"""A response header whose value lists words such as "Authorization" or "private"."""
_PRIVATE_MODE = re.compile(
    r"""(?i)\s*["']?(?:(?:ipc|cgroupns)?mode|ipc|cgroup(?:ns)?|propagation|visibility)["']? ?[:=] ?["']?r?private["',]*"""
)
"""A setting for which "private" is a keyword, such as a container's ``IpcMode``."""
_IMAGE_ID = re.compile(r"ID: sha256:[0-9a-f]{64}")
_RUN = re.compile(r"[A-Za-z0-9]+")
_DIGEST = re.compile(r"(?<![\w=])([0-9a-f]{12})[0-9a-f]{0,52}(?![\w@])")
_PLAIN_LABEL = re.compile(r"(?!.*://)[\w.:/@+~ -]*")
_DIGEST_KINDS = frozenset(
    {ChangeKind.RELEASE, ChangeKind.CERTIFICATE, ChangeKind.ARGO_CD, ChangeKind.FLUX}
)
"""The kinds of part in which long hexadecimal numbers are commits, image ids or fingerprints."""
_URL_USER = re.compile(
    r"://[^\s/:@]*:(?!\d{1,5}/)(\S*)@|(?:rediss?://|://(?=[^\s/:@]{16}))([^\s/:@]+)@"
)
"""The password in a URL, or a token in the place of its user."""
_NEXT_SETTING = re.compile(
    r"""(?:[;&]|,?\s|(?<=["']),)\s*(?:--[a-z]|["']?[A-Za-z_][\w.-]*(?:=[^=]|["']:))"""
)
_BUILD_NAME = re.compile(r"(?i)(?:^|_)(?:sha\d*|commit|build|digest|checksum|ref|id)$")
MIN_UNNAMED_SECRET = 20
_PUNCTUATION = " \t\"'`,;:(){}[]<>/\\|=+-"


def mask_label(text: str, redact: Redactor, limit: int) -> str:
    """Return a name, version, author or command as one printable line of at most ``limit`` characters."""
    text = _printable(text[:MAX_LINE_CHARS])
    if not _PLAIN_LABEL.fullmatch(text) and ("://" in text or SECRET_HINT.search(text)):
        text = redact(text)
    return text if len(text) <= limit else f"{text[: limit - 3]}..."


def mask_prose(text: str, redact: Redactor) -> str:
    """Return a line of free text, such as a commit's id and subject, without credentials of a known form."""
    text = redact(_DIGEST.sub(r"\1", _printable(text[:MAX_PROSE_CHARS])))
    return _SECRET_IN_PROSE.sub(lambda it: _MIXED_WORD.sub(MASK, it[0]), text)


class LineMasker:
    """Masks the lines of the versions of one part. What is secret in one version is masked in all."""

    def __init__(self, part: Part, versions: Sequence[Sequence[str]], redact: Redactor) -> None:
        self._redact = redact
        self._kind = part.kind
        self._has_variables = part.format is ContentFormat.VARIABLES
        self._is_secret_file = part.kind is ChangeKind.CONFIG and is_secret_file(part.name)
        self._continued: set[str] = set()
        self._assigned = {it for lines in versions for it in _lines_of_secret_sections(lines)}
        values: set[str] = set()
        for lines in versions if part.kind is not ChangeKind.SCHEMA else ():
            self._continued.update(lines[it].strip() for it in _continued_secrets(lines))
            values.update(_bare(found[2]) for found in map(_named_secret, lines) if found)
        # A plain word such as "postgres" is too often also the name of a host or a database.
        repeated = (
            it
            for it in values
            if len(it) >= MIN_REPEATED_SECRET and not (it.isalpha() and it.islower())
        )
        self._repeated = sorted(repeated, key=lambda it: (-len(it), it))[:MAX_REPEATED_SECRETS]

    def mask(self, line: str) -> str:
        """Return ``line`` without secrets and control characters."""
        indent = line[: len(line) - len(line.lstrip(" \t"))][:80]
        if len(line) > MAX_LINE_CHARS:
            return f"{indent}<a line of {len(line):,} characters>"
        if not line.strip(_PUNCTUATION):
            return _printable(line)
        if line.strip() in self._continued:
            key = _VALUE_KEY.match(line)
            if key and line.startswith(">", key.end()):
                return f"{_printable(key[0])}>{MASK}"
            return f"{_printable(key[0])}: {MASK}" if key else f"{indent}{MASK}"
        if line in self._assigned and (key := _KEY.match(line)):
            return f"{_printable(key[0])}{MASK}"
        text = self._mask_values(line[len(indent) :])
        for secret in self._repeated:
            text = text.replace(secret, MASK)
        return indent + self._mask_by_pattern(_printable(text))

    def _mask_values(self, text: str) -> str:
        if self._kind is ChangeKind.SCHEMA:
            # Columns are often named "password" or "key", but only a literal can be a secret.
            return re.sub(r"'(?:[^']|'')*'?", MASK, text) if SECRET_HINT.search(text) else text
        if self._kind is ChangeKind.RELEASE and _IMAGE_ID.fullmatch(text):
            return text
        if self._has_variables:
            found = _VARIABLE.fullmatch(text)
            if found is None:
                return f"# {MASK}" if text.startswith("#") else MASK
            return "".join(found.group(1, 2, 3)) + _mask_variable(found[2], found[4])
        if self._is_secret_file:
            key = _KEY.match(text)
            return f"{key[0] if key else ''}{MASK}"
        if _VARIABLE_LIST.match(text) and not _is_open(text):
            pieces, end = list[str](), 0
            for found in _INLINE_VARIABLE.finditer(text):
                pieces += (_mask_named(text[end : found.start()]), _mask_inline(found))
                end = found.end()
            return "".join((*pieces, _mask_named(text[end:])))
        return _INLINE_VARIABLE.sub(_mask_inline, _mask_named(text))

    def _mask_by_pattern(self, text: str) -> str:
        text = _URL_PASSWORD.sub(rf"\1{MASK}@", text)
        if self._kind in _DIGEST_KINDS:
            return self._redact(_DIGEST.sub(r"\1", text))
        if self._kind is ChangeKind.PACKAGE:
            return text
        text = self._redact(text)
        if self._kind is ChangeKind.SCHEMA or _PRIVATE_MODE.fullmatch(text):
            return text
        return mask_word_settings(mask_unknown(text))


def secrets_in(
    part: Part, *, only_certain: bool = False, other: Part | None = None
) -> set[tuple[str, str]]:
    """Return the name and the unmasked value of each secret in a part. The name may be empty.

    Unlike masking, this leaves out comments, build identifiers and the text around a secret.
    With ``only_certain``, it also leaves out what is merely not known to be harmless.
    Lines that the version ``other`` also has are not searched, so a small edit of a large file is quick.
    """
    lines = part.content.decode(errors="replace").splitlines()
    has_variables = part.format is ContentFormat.VARIABLES
    is_all_secret = (
        not has_variables and part.kind is ChangeKind.CONFIG and is_secret_file(part.name)
    )
    whole = {*(lines[it] for it in _continued_secrets(lines)), *_lines_of_secret_sections(lines)}
    shared = set(other.content.decode(errors="replace").splitlines() if other else ())
    found: set[tuple[str, str]] = set()
    for line in set(lines) - (shared - whole):
        text = line.strip()
        is_comment = (
            text.startswith(("#", ";", "//")) and "/:_" not in text
        )  # Not a line of .npmrc.
        if is_comment or not text.strip(_PUNCTUATION):
            continue
        variable = _VARIABLE.fullmatch(text) if has_variables else None
        if is_all_secret or line in whole:
            found.add(("", text))
            continue
        name, value = (variable[2], _bare(variable[4])) if variable else ("", text)
        if is_secret_name(name) and not may_show_variable(name, value) and not only_certain:
            found.add((name, value))
            continue
        secrets = list(_secrets_of_text(value))
        secrets += (("", it) for it in credentials_in(text[:MAX_LINE_CHARS]))
        if variable and (holds_credential(name, value) or (not secrets and is_login(value))):
            secrets = [("", value)]
        if only_certain:
            secrets = [it for it in secrets if it[0] in {"", "://"} or holds_credential(*it)]
        else:
            secrets += (("", it) for it in _possible_secrets(name, text))
        found.update((name or inner, it) for inner, it in secrets)
    return found


def named_secrets(lines: Sequence[str]) -> Iterator[tuple[int, str, str]]:
    """Yield the index of the line, the name and the value of each secret that its name or place shows.

    The name is ``://`` for a password in a URL, and empty if the secret has none. Comments count too.
    """
    sections = set(_lines_of_secret_sections(lines))
    whole = {*_continued_secrets(lines), *(at for at, it in enumerate(lines) if it in sections)}
    for index, line in enumerate(lines):
        if index in whole and line.strip(_PUNCTUATION):
            key = _KEY.match(line)
            yield index, "", _bare(line[key.end() if key else 0 :])
        elif line:
            yield from ((index, name, it) for name, it in _secrets_of_text(line.strip()) if it)


def _possible_secrets(variable: str, line: str) -> Iterator[str]:
    """Yield the values in a line that look generated or are not known to be harmless."""
    yield from (it[0] for it in unknown_values(_without_credentials(line[:MAX_LINE_CHARS])))
    if not variable:
        runs = _RUN.findall(_DIGEST.sub("", line))
        yield from (it for it in runs if len(it) >= MIN_UNNAMED_SECRET and looks_random(it))
        for found in _INLINE_VARIABLE.finditer(line[:MAX_LINE_CHARS]):
            name = found["quoted"] or found["name"]
            value = _bare(found["inside"] or found["value"] or "")
            if may_be_passphrase(name, value) and not _BUILD_NAME.search(name):
                yield value
    elif not _BUILD_NAME.search(variable):
        value = _bare(line.partition("=")[2])
        if may_be_passphrase(variable, value):
            yield value
        elif "://" in value or not may_show_variable(variable, value):
            yield from filter(looks_random, _RUN.findall(value))


def _without_credentials(line: str) -> str:
    for credential in list(credentials_in(line)):
        line = line.replace(credential, MASK)
    return line


def _secrets_of_text(text: str) -> Iterator[tuple[str, str]]:
    """Yield the passwords in URLs, and each named or positional secret up to the next setting."""
    if len(text) > MAX_LINE_CHARS:
        if SECRET_HINT.search(text) or "@" in text:
            yield "", text
        return
    yield from (("://", it[1] or it[2] or "") for it in _URL_USER.finditer(text))
    text = _URL_USER.sub("://", text)
    if before := _POSITIONAL.search(text):
        yield "", text[before.end() :]
    while found := _named_secret(text):
        head, _, rest = found
        if before := _VALUE_BEFORE_NAME.search(head):
            yield from (("", _bare(it)) for it in _QUOTED.findall(head, before.end() - 1))
        quoted = _QUOTED.match(rest)
        following = _NEXT_SETTING.search(rest, quoted.end() if quoted else 0)
        end = following.start() if following else len(rest)
        if value := _bare(rest[:end]):
            yield "".join(_NAME.findall(head)[-1:]), value
        if not following:
            return
        text = rest[end + 1 :]


def _mask_variable(name: str, value: str) -> str:
    if not is_harmless_variable(name, _bare(value)):
        return MASK
    return mask_urls(_mask_named(_URL_PASSWORD.sub(rf"\1{MASK}@", value)), is_variable=True)


def _mask_inline(found: re.Match[str]) -> str:
    name, group = (found["quoted"], "inside") if found["quoted"] else (found["name"], "value")
    start, end = (it - found.start() for it in found.span(group))
    return found[0][:start] + _mask_variable(name, found[group]) + found[0][end:]


def _mask_named(text: str) -> str:
    """Mask everything after the first name of a secret, because the end of its value is uncertain."""
    if before := _POSITIONAL.search(text):
        text = f"{text[: before.end()]}{MASK}"
    if found := _named_secret(text.removesuffix(MASK) if before else text):
        text = f"{found[0]}{found[1]}{MASK}" if found[2].strip(_PUNCTUATION) else text
        if value := _VALUE_BEFORE_NAME.search(found[0]):
            text = f"{text[: value.end()]}{MASK}"
    return text


def _named_secret(line: str) -> tuple[str, str, str] | None:
    """Split a line at its first secret: the text up to the name's end, the separator and the rest."""
    if not SECRET_HINT.search(line := line[:MAX_LINE_CHARS]) or _PUBLIC_HEADER.match(line):
        return None
    if _PRIVATE_MODE.fullmatch(line):
        return None
    for name in _NAME.finditer(line):
        if not is_secret_name(name[0]):
            continue
        before = line[: name.start()]
        if _BEFORE_HOST.search(before):
            continue
        separator = _SEPARATOR.match(line, name.end())
        assert separator is not None
        rest = line[separator.end() :]
        is_last = not rest.strip(_PUNCTUATION) and not separator[0].strip("\"' ],>")
        is_identifier = re.fullmatch(r"[A-Z_]+|[a-z]+(?:[_.-][a-z]+)+", name[0])
        if is_last and before.strip(_PUNCTUATION) and not is_identifier:
            return before, "", line[name.start() :]  # A value such as "mysecret1".
        if not (_bare(rest) and is_harmless_under_secret_name(name[0], _bare(rest))):
            return line[: name.end()], separator[0], rest
    return None


def _lines_of_secret_sections(lines: Sequence[str]) -> Iterator[str]:
    """Yield the lines of each INI or TOML section with a name such as ``[secrets]``."""
    is_inside = False
    for line in lines:
        if line.lstrip().startswith("["):
            is_inside = bool(_SECRET_SECTION.fullmatch(line[:MAX_LINE_CHARS]))
        elif is_inside:
            yield line


def _continued_secrets(lines: Sequence[str]) -> Iterator[int]:
    """Yield the index of each line that belongs to a PEM block or to a secret that began earlier."""
    index = 0
    while index < len(lines):
        line, end = lines[index], index + 1
        if "-----BEGIN" in line and "-----END" not in line:
            yield index
            end = _line_after(lines, index, lambda it: "-----END" in it)
        elif (found := _named_secret(line)) and not line.lstrip().startswith(("#", ";", "//")):
            end = _end_of_value(lines, index, found)
            if index and _VALUE_KEY.match(lines[index - 1]):
                yield index - 1
        elif "(" in line and _OPEN_LOGIN_CALL.search(line[:MAX_LINE_CHARS]):
            end = _end_of_brackets(lines, index, line)
        elif (variable := _VARIABLE.fullmatch(line[:MAX_LINE_CHARS])) and not may_show_variable(
            variable[2], _bare(variable[4])
        ):
            quote = variable[4][:1]
            if quote in {'"', "'"} and not _QUOTED.match(variable[4]):
                end = _end_of_quote(lines, index, quote)
        yield from range(index + 1, end)
        # The last line of one secret may begin the next.
        index = max(index + 1, end - 1)


def _end_of_value(lines: Sequence[str], index: int, found: tuple[str, str, str]) -> int:
    """Return the index of the first line after the secret that begins in the line ``index``."""
    line, (head, separator, rest) = lines[index], found
    if heredoc := _HEREDOC.search(rest):
        return _line_after(lines, index, lambda it: it.strip(" \t;") == heredoc[1])
    for quotes in ('"""', "'''"):
        if rest.count(quotes) == 1:
            return _line_after(lines, index, lambda it: quotes in it)  # noqa: B023 - Called at once.
    if rest[:1] in {'"', "'"} and not _QUOTED.match(rest):
        return _end_of_quote(lines, index, rest[0])
    if line.endswith("\\"):
        return _line_after(lines, index, lambda it: not it.endswith("\\"))
    if separator.endswith(">") and "=" not in separator and "</" not in rest:
        closing = f"</{head.rpartition('<')[2]}"
        if head.rpartition("<")[2].isidentifier():
            return _line_after(lines, index, lambda it: closing in it)
    if _OPEN_ELEMENT.fullmatch(line[:MAX_LINE_CHARS]):
        return _line_after(lines, index, lambda it: "</" in it)
    rest = _COMMENT.sub("", rest)
    return max(
        _end_of_brackets(lines, index, rest),
        _end_of_indented(lines, index, (head, separator, rest)),
        _end_of_expression(lines, index, separator + rest),
    )


def _end_of_expression(lines: Sequence[str], index: int, text: str) -> int:
    """Return the end of a value whose quoted pieces are on further lines, joined by operators."""
    end = index + 1
    while end < len(lines) and text.rstrip().endswith(("=", "=>", ".", "+")):
        if not (text := lines[end].lstrip()).startswith(('"', "'")):
            break
        end += 1
    return end


def _end_of_brackets(lines: Sequence[str], index: int, rest: str) -> int:
    end = index + 1
    depth = _depth(rest) if rest.rstrip().endswith(("[", "{", "(", ",")) else 0
    while depth > 0 and end < len(lines):
        depth += _depth(lines[end])
        end += 1
    return end


def _end_of_indented(lines: Sequence[str], index: int, found: tuple[str, str, str]) -> int:
    head, separator, rest = found
    is_empty = not rest.strip(_PUNCTUATION + "12")
    column = len(lines[index]) - len(lines[index].lstrip(" \t-"))
    end = index + 1
    while end < len(lines):
        text = lines[end].lstrip()
        is_item = is_empty and text.startswith("- ") and len(lines[end]) - len(text) == column
        if text and len(lines[end]) - len(text) <= column and not is_item:
            break
        end += 1
    following = lines[end] if end < len(lines) else ""
    is_json_key = head.lstrip().startswith('"') and ":" in separator and not rest.strip()
    is_argument = separator.strip("\"' ") == "," and not rest.strip()
    is_flag = is_empty and "--" in head and "=" not in separator
    has_no_value_yet = end == index + 1 and (is_json_key or is_argument or is_flag)
    if not separator or (is_empty and ":" not in separator):
        later = enumerate(lines[end : end + MAX_LINES_TO_VALUE], end + 1)
        if found_end := next((after for after, it in later if _VALUE_KEY.match(it)), 0):
            return found_end
    return end + 1 if following and (has_no_value_yet or _VALUE_KEY.match(following)) else end


def _end_of_quote(lines: Sequence[str], index: int, quote: str) -> int:
    return _line_after(lines, index, lambda it: quote in re.sub(r"\\.", "", it))


def _line_after(lines: Sequence[str], index: int, is_last: Callable[[str], bool]) -> int:
    return next((it + 1 for it in range(index + 1, len(lines)) if is_last(lines[it])), len(lines))


def _depth(text: str) -> int:
    code = _QUOTED.sub("", text[:MAX_LINE_CHARS])
    return sum(map(code.count, "[{(")) - sum(map(code.count, "]})"))


def _is_open(text: str) -> bool:
    return any(it in _QUOTED.sub("", text) for it in "\"'")


def _bare(value: str) -> str:
    """Return a value without the quotes and the punctuation of the file's syntax."""
    return value.strip().rstrip(");, ").strip("\"'")


def _printable(text: str) -> str:
    return "".join(it if it == "\t" or it.isprintable() else " " for it in text)
