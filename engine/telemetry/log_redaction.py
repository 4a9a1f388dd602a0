"""Redaction of log text that is shown to people. No I/O.

A template masks everything that varies. An example keeps file names, directives, roles and error
text, so it needs stricter rules for secrets and personal data than ``engine.telemetry.redaction``.
In doubt these rules remove too much. They cannot recognise a name or a short password in free prose.
"""

import ipaddress
import re
import unicodedata

from engine.core.job_arguments import mask_job_arguments
from engine.core.random_keys import mask_random
from engine.core.secret_forms import mask_credentials
from engine.telemetry.redaction import MAX_CHARACTERS, redact

__all__ = ["printable", "redact_configuration", "redact_example"]

SECRET, VALUE, ADDRESS = "<secret>", "<value>", "<ip>"
MAX_PLAIN_VALUE = 64
"""Maximum length, with punctuation, of a harmless value such as ``"none"``."""
FIRST_CLIENT_PORT = 32_768
"""Start of Linux's default range of ephemeral ports."""

_ESCAPES = re.compile(
    # CSI, OSC and other strings, and two-character sequences (ECMA-48). rsyslog and JSON spell ESC out.
    r"(?:\x1b\[|\x9b)[0-?]*[ -/]*[@-~]|\x1b[\]PX^_][^\x07\x1b\n]*(?:\x07|\x1b\\)?|\x1b[@-~]?"
    r"|(?:#033|\\u001b|\\e|\\x1[bB])\[[\d;]*m"
)
_QUOTED = (
    # A line may be cut off inside the quotes.
    r"""\\+"(?:[^\\\n]|\\++(?!"))*(?:\\+"|$)|"(?:[^"\\\n]|\\.)*(?:"|\\?$)|'(?:[^'\\\n]|\\.|'')*(?:'|\\?$)"""
)
_CREDENTIAL_NAME = (
    r"(?:(?i:pass(?:word|wd|phrase|code)|secret|token|credential|cookie|sess(?:ion)?_?id|phpsessid"
    r"|(?:db|sql|smtp|mail|root|admin|user|redis)pass|(?:api|app|access|auth|license|master|private)_?key)"
    r"(?i:(?:_(?!file|path|dir)[a-z0-9]{1,20}){1,3})?"
    r"|(?:(?<![A-Za-z])|(?<=[a-z])(?=[A-Z]))"
    r"(?i:pass|pwd?|psk|key|auth|session|sid|sig|signature|salt|otp|totp|pin|jwt|bearer|hmac|csrf|xsrf|cv[vc]2?))"
    r"(?i:s|\d|[_-]?(?:base|confirm(?:ation)?|digest|hash|id|value|data|string|code|new|old|b64|base64))?"
)
_PERSONAL_NAME = (
    r"(?:(?<![A-Za-z])|(?<=[a-z])(?=[A-Z]))"
    r"(?i:(?:first|last|full|sur|given|family|user|customer|display|holder)[_-]?name|login|e?mail"
    r"|(?:tele)?phone(?:[_-]?number)?|mobile|street|(?:billing|shipping|home|postal)[_-]?address|zip(?:code)?"
    r"|dob|birth[_-]?(?:date|day)|date[_-]?of[_-]?birth|ssn|passport|iban|(?:card|account|cc)[_-]?(?:number|no|num)|card)"
)
_BARE = r"(?:(?![;&,]\s*[\w.-]{1,40}=)\S)+"
_ASSIGNED = re.compile(
    rf"(?P<head>(?:(?P<secret>{_CREDENTIAL_NAME})|{_PERSONAL_NAME})"
    # ``key=v``, ``"key": v``, ``:key => v``, and the pairs ``("key", "v")`` and ``key "v"``.
    r"""(?:(?:\\*["'])?\]?[ \t]*(?:=>|(?<= )->|:=|==?|:(?!:)|%3[DA])[ \t]*|\\*["'], ?(?=\\*["'])))"""
    rf"(?P<value>[ub]?(?:{_QUOTED})|\[[^\]\n]*\]?|\{{[^}}\n]*\}}?|{_BARE})",
    re.MULTILINE,
)
_NOT_SECRET = re.compile(
    r"(?i)\W*(?:<\w+>|yes|no|not|none|null|nil|true|false|empty|missing|invalid|expired|required"
    r"|failed|cannot|unable|error|filtered|redacted|)\W*"
)
_CLOSERS = "\"')]},;."
_COLON_BEFORE_CAUSE = re.compile(
    r":(?= (?i:connection (?:refused|reset|timed out)|dial (?:tcp|udp|unix)|permission denied|no such |no space left"
    r"|context (?:deadline|canceled)|unexpected EOF|i/o timeout|timed out|too many |read-only file))"
)
"""The colon before the cause in Go and C errors: ``cannot refresh token: connection refused``."""
_COLON_BEFORE_PORT = re.compile(
    r"""((?:://(?:<secret>@|[^\s/:@]{0,128}:<secret>@)?|\bdial tcp |\bconnect(?:ing)? to )[\w.-]{1,253})"""
    r""":(?=\d{1,5}(?:/[^\s@]{0,2048}+|["':,;)\x00]{0,3})(?!\S))"""
)
"""The colon after a host whose name resembles that of a credential: ``http://sessions:8080/``."""
_ENCODED_QUOTE = re.compile(r"&quot;|&#34;|\\x22|\\u0022|%22")
_PHP_CALL = re.compile(
    # PHP prints the arguments of each frame, and does not escape their quotes.
    r"((?:#\d+ (?:\S{1,300}\(\d+\)|\[internal function\]):|PHP +\d+\.) (?!require|include)[^\s(]{1,300}\()"
    r"((?:(?! #\d+ ).)*)"
)
_SQL_START = re.compile(
    r"(?is)\b(?:select\b.{1,2000}?\bfrom|insert\s+(?:ignore\s+)?into|replace\s+into|merge\s+into"
    r"|update\s+\S+\s+set|delete\s+from|(?:create|alter)\s+(?:user|role))\b"
    r"|(?-i:\b(?:SELECT|WHERE|VALUES|CALL|STATEMENT:|LINE \d+:))(?=[\s(])"
)
_SQL_LITERAL = re.compile(
    r"""'(?:[^'\\]|\\.|'')*(?:'|\\?\Z)|(\$\w{0,20}\$).*?(?:\1|\Z)""", re.DOTALL
)
_SQL_LIST = re.compile(r"(?i)\b(values|in)\s*\((?!\s*select\b).*")
_SQL_OPERAND = re.compile(
    # Laravel inserts parameters without quotes, and MySQL accepts double quotes.
    r"""(?i)((?:[!<>]?=|\s[<>](?![a-z]+>)|\bi?like\b)\s*+)(?![$?%:<`]|"\w+"\.|\w+\.[a-z_]+\b(?!@))"""
    r"""(?:"[^"\n]*"?|.+?(?=\s+(?:and|or|where|limit|order|group|returning)\b|[,);\n]|\Z))"""
)
_RULES = tuple(
    (re.compile(pattern, re.MULTILINE), replacement)
    for pattern, replacement in (
        # An image's id is no secret. Its short form, which Docker accepts, does not look like a key.
        (
            r"(?i)(@sha256:|image.{0,80}?sha256:|image(?: ?id)?\W{1,4})([0-9a-f]{12})[0-9a-f]{52}\b",
            r"\1\2",
        ),
        # Credentials in a URL. A password may contain "/", ":" and "@".
        (r"(://[^\s/:@]{0,128}:)(?!\d{1,5}/)\S{1,512}@", rf"\1{SECRET}@"),
        (r"(://[^\s/:@]{0,128}:)\d{1,5}/[^\s/@]{1,128}@(?=[\w.-]+:\d)", rf"\1{SECRET}@"),
        (r"(://)[^\s/:@]{1,512}@", rf"\1{SECRET}@"),
        # Any query parameter may be a token or something that a visitor typed.
        (r"""((?<=\S)[?&#][\w.\[\]%-]{1,64}=)[^\s&"'<]+""", rf"\1{VALUE}"),
        (
            (
                r"""(?i)((?:cookies?|authorization)(?:\\*["'])?[ \t]*(?:=>|[:=])[ \t]*)"""
                rf"(?:{_QUOTED}|.+)"
            ),
            rf"\1{SECRET}",
        ),
        # A name and its value in separate fields: Kubernetes' env, a form, PHP's serialize().
        (
            rf"""({_CREDENTIAL_NAME}["'](?:,? ?["']?value["']? ?[:=] ?|;s:\d+:))(?:{_QUOTED})""",
            rf"\1{SECRET}",
        ),
        # ADO.NET and ODBC allow spaces in a value.
        (r"(?i)(; ?(?:password|pwd)=)[^;\n]{1,128}(?=;)", rf"\1{SECRET}"),
        (r"(?i)(\b(?:requirepass|masterauth) )\S.*", rf"\1{SECRET}"),
        # A traceback quotes source code, with its literals.
        (
            r"""((?:\blogin|\bauthenticate|Auth|\bauth ?= ?)\([^,()\n]{1,100}, ?)["'].*""",
            rf"\1{SECRET})",
        ),
        (rf"(<([\w:]{{0,40}}?{_CREDENTIAL_NAME})>)[^<]*(?=</)", rf"\1{SECRET}"),
        (
            rf"((?<!\S)--?[\w-]{{0,40}}?{_CREDENTIAL_NAME}[ \t]+)(?:{_QUOTED}|[^\s-]\S*)",
            rf"\1{SECRET}",
        ),
        (r"""(\bAUTH["']?,? )(?!failed|<|called).+""", rf"\1{SECRET}"),
        (
            (
                r"(?i)(\b(?:pass(?:word|phrase)|pwd?|secret|(?<!unexpected )token|api[ _-]?key|identified by)(?: is| was| provided:)? )"
                rf"(?:{_QUOTED}|(?=\S{{0,64}}[\d!#$%^*@])(?!<)\S{{4,}})"
            ),
            rf"\1{SECRET}",
        ),
        # Card numbers that ``redact`` leaves because their checksum is wrong, as after a typo.
        (r"(?<![\w.-])[3-6]\d{3}([ -]?)\d{4}\1\d{4}\1\d{3,4}(?![\w-])", "<card>"),
        (r"(?i)(?<![\w.+-])[\w.+-]{1,64}%40[\w.-]{1,253}\.[a-z]{2,24}", "<mail>"),
        # Rows, keys and parameters that databases and frameworks quote.
        (r"(\bKey \([^\n=]{1,200}\)=)\(.*\)|(\bKey \([^\n=]{1,200}\)=)\(.*", rf"\1\2({VALUE})"),
        (r"(Duplicate entry )'.*?(?:'(?= for key)|$)", rf"\1'{VALUE}'"),
        (
            (
                r"((?:Failing row contains|duplicate key value is|dup key:|Truncated value:"
                r"|\b(?:[Pp]arameters|params|[Bb]indings|payload|body)[\"']? ?[:=]|to use near) ?).+"
            ),
            rf"\1{VALUE}",
        ),
        (
            (
                r"((?:invalid input (?:syntax|value) for [\w ]{1,60}|Incorrect \w{1,20} value"
                r"|invalid literal for [\w() ]{1,40}|For input string|convert string to \w{1,10}): )"
                rf"(?:{_QUOTED})"
            ),
            rf"\1{VALUE}",
        ),
        (r"""\[\["\w{1,64}", .*""", f"[{VALUE}]"),
        (r"(#<[A-Z][\w:]{0,100}) [@\w{].*", rf"\1 {VALUE}>"),
    )
)

_IP = re.compile(
    r"(?<![\w.])(?P<ip>\d{1,3}(?:\.\d{1,3}){3})(?!\w|\.\d)(?::(?P<port>\d{1,5}))?"
    r"|(?<![\w.])(?<![\d:]:)(?P<ip6>(?:[0-9a-fA-F]{0,4}:){2,8}(?:\d{1,3}(?:\.\d{1,3}){3}|[0-9a-fA-F]{0,5}))(?!\w)"
)
_BEFORE_SERVER = re.compile(
    r"(?i)(?:://|@|\b(?:connect(?:ing|ion)?(?:\(\))? to(?: server at)?|dial (?:tcp|udp)[46]?|bind(?:\(\))?(?: to)?"
    r"|listen(?:ing)?(?: on)?|upstream:?|server(?: at| on)|E(?:CONNREFUSED|TIMEDOUT|HOSTUNREACH)) )[\"'(\[]?\Z"
)
_BEFORE_CLIENT = re.compile(r"(?i)(?:client|remote|peer|from|for|src|source|ip|addr)\w*\W{1,4}\Z")
_BEFORE_VERSION = re.compile(r"(?i)(?:[a-z]-|version[=: ]{1,2}|(?-i:[A-Z][a-z]+/))\Z")


def printable(text: str) -> str:
    """Return ``text`` without terminal escapes and invisible characters. Newlines stay."""
    kept = (
        it if it == "\n" or it.isprintable() else "" if unicodedata.category(it) == "Cf" else " "
        for it in _ESCAPES.sub("", text)
    )
    return "".join(kept)


def redact_example(text: str) -> str:
    """Return a log line or a stack trace without secrets, personal data and terminal escapes."""
    # Escapes go first: a colour code may stand between a name and its value.
    text = _ENCODED_QUOTE.sub('"', printable(text[:MAX_CHARACTERS]))
    # Hide such colons as NUL, which no rule treats as an assignment. ``printable`` has removed all
    # other NULs.
    text = _COLON_BEFORE_CAUSE.sub("\0", _PHP_CALL.sub(_without_arguments, text))
    text = mask_credentials(mask_job_arguments(text))
    for pattern, replacement in _RULES:
        text = pattern.sub(replacement, text)
    text = _COLON_BEFORE_PORT.sub("\\1\0", text)
    text = without_sql_literals(_ASSIGNED.sub(_without_value, text))
    text = redact(text).replace("\0", ":")
    return mask_random(_IP.sub(_without_client, text))


def redact_configuration(line: str) -> str:
    """Return a line of a configuration file without credentials of a known form. Addresses stay."""
    for pattern, replacement in _RULES:
        line = pattern.sub(replacement, line[:MAX_CHARACTERS])
    return mask_random(redact(line))


def _without_value(match: re.Match[str]) -> str:
    value, placeholder = match["value"], SECRET if match["secret"] else VALUE
    is_plain = len(value) <= MAX_PLAIN_VALUE and _NOT_SECRET.fullmatch(value)
    if is_plain and (len(value) < 4 or any(map(str.isalpha, value))):
        return match[0]
    if _is_about_file(match):
        return match[0]
    closers = value[len(value.rstrip(_CLOSERS)) :] if value[0] not in "\"'\\[{" else ""
    return f"{match['head']}{placeholder}{closers}"


def _without_arguments(match: re.Match[str]) -> str:
    """Mask the arguments in a PHP stack frame, from the first string argument to the last."""
    before, quote, rest = match[2].partition("'")
    if not quote:
        return match[0]
    after = rest.rpartition("'")[2] if rest.count("'") % 2 else ")"
    return f"{match[1]}{before}{VALUE}{after}"


def _is_about_file(match: re.Match[str]) -> bool:
    """Check whether a ``key:`` in a log line refers to a key file, and so is not followed by a secret.

    Examples are ``/etc/ssl/server.key: not found`` and ``cannot load key: /etc/ssl/server.key``.
    """
    if (match["secret"] or "").lower() != "key" or not match["head"].endswith(": "):
        return False
    before = match.string[max(0, match.start() - 80) : match.start()]
    return bool(
        re.search(r"/[\w.-]+\.\Z", before) or re.match(r"(?:/[a-z][\w.-]*){2}", match["value"])
    )


def without_sql_literals(text: str, mask: str = VALUE) -> str:
    """Mask the literals of each SQL statement. A statement ends at the next stack frame."""
    parts = re.split(r"""(\n(?= *+(?:at |File "|from \S+:\d|#\d+ |\S+:\d+:in )))""", text)
    for index, part in enumerate(parts):
        start = _SQL_START.search(part)
        if start is not None:
            sql = _SQL_LITERAL.sub(mask, part[start.start() :])
            sql = _SQL_OPERAND.sub(rf"\1{mask}", _SQL_LIST.sub(rf"\1 ({mask})", sql))
            parts[index] = part[: start.start()] + sql
    return "".join(parts)


def _without_client(match: re.Match[str]) -> str:
    """Mask an IP address unless it is local, a server's, or really a version number."""
    written = match["ip"] or match["ip6"]
    # Without brackets, the last group of an IPv6 address may be a port.
    address = _address(written) or _address(written.rpartition(":")[0])
    if address is None or address.is_loopback or address.is_unspecified:
        return match[0]
    if not any(map(str.isdigit, written)):
        return match[0]  # A Ruby or C++ name such as ``Face::Add``.
    before = match.string[max(0, match.start() - 40) : match.start()]
    if _BEFORE_SERVER.search(before):
        return match[0]
    is_gem = match.string.startswith((") lib/", ") app/"), match.end())
    is_service = address.is_private and 0 < int(match["port"] or 0) < FIRST_CLIENT_PORT
    is_kept = is_gem or is_service or _BEFORE_VERSION.search(before)
    return match[0] if is_kept and not _BEFORE_CLIENT.search(before) else ADDRESS


def _address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
