"""The forms that give a secret or a person's data away, in one table. No I/O.

In each pattern, the group ``x`` is what is masked. These rules cannot recognise a name or a short
password in free text, so text that leaves the machine also passes ``prose``.
"""
# ruff: noqa: ISC004 - Long patterns continue on the next line.

import ipaddress
import re
from collections.abc import Callable, Iterator
from enum import IntEnum
from functools import cache, cached_property, lru_cache

from engine.core.redaction.names import MASK, MIN_SECRET_CHARS, holds_credential
from engine.core.redaction.randomness import mask_random, without_keys


class Level(IntEnum):
    """How strictly a text is redacted."""

    OUTPUT = 0
    """Any text, including the product's own advice, in which a password must look like one."""
    TELEMETRY = 1
    SETTING = 2
    LOG = 3
    """A log line in which the caller replaces the clients' addresses."""
    SCREEN = 4


VALUE, ADDRESS = "<value>", "<ip>"
FIRST_CLIENT_PORT = 32_768
"""Start of Linux's default range of ephemeral ports."""
IP = re.compile(
    r"(?<![\w.])(?P<ip>\d{1,3}(?:\.\d{1,3}){3})(?!\w|\.\d)"
    r"|(?<![\w.])(?<![\d:]:)(?:[0-9a-fA-F]{0,4}:){2,8}(?:\d{1,3}(?:\.\d{1,3}){3}|[0-9a-fA-F]{0,5})(?!\w)"
)
_Masker = Callable[[re.Match[str]], str]


class Rule:
    """One form, with the lower-case texts of which each match has one. Every log line is tested for these."""

    def __init__(
        self, level: Level, hints: str, pattern: str, mask: str | _Masker = MASK, *, is_guess: bool = False
    ) -> None:  # fmt: skip
        """``hints`` are separated by ``|``. In output, a guess masks only what looks like a password."""
        self.level, self.hints, self.is_guess = level, hints.split("|"), is_guess
        self._source, self._mask = pattern, mask

    @cached_property
    def pattern(self) -> re.Pattern[str]:
        """The compiled pattern. Most processes never need most of them."""
        return re.compile(self._source, re.MULTILINE)

    def apply(self, text: str, level: Level) -> str:
        """Return ``text`` with each match masked."""
        pieces, done = list[str](), 0
        for found in self.matches(text, level):
            start, end = found.span("x")
            is_advice = level is Level.OUTPUT and self.is_guess and not _may_be_password(found["x"])
            if start >= done and not is_advice:
                pieces += (text[done:start], self.masked(found))
                done = end
        return "".join((*pieces, text[done:])) if pieces else text

    def masked(self, found: re.Match[str]) -> str:
        """Return what is shown in place of a match."""
        return self._mask if isinstance(self._mask, str) else self._mask(found)

    def matches(self, text: str, level: Level) -> Iterator[re.Match[str]]:
        """Yield the matches in their order."""
        return self.pattern.finditer(text)


def apply_rules(text: str, level: Level) -> str:
    """Return ``text`` with a placeholder such as ``<secret>`` for all that the rules up to ``level`` find."""
    lower, applied = text.lower(), None
    for hint, rule in _hinted_rules(level):
        if hint in lower and rule is not applied:
            text, applied = rule.apply(text, level), rule
    return mask_random(text) if level >= Level.SETTING else text


@cache
def _hinted_rules(level: Level) -> list[tuple[str, Rule]]:
    is_wanted = (it for it in _RULES if it.level <= level)
    # Telemetry keeps the ids in its routes, and its templates have placeholders for them.
    rules = (it for it in is_wanted if it is not _KEYS or level is not Level.TELEMETRY)
    return [(hint, rule) for rule in rules for hint in rule.hints]


def credentials_in(text: str, *, with_named: bool = False) -> Iterator[str]:
    """Yield the credentials without a name, such as a password before ``@``, or also tokens and options."""
    lower = text.lower()
    for rule in (*_CREDENTIALS, *(_TOKENS + _OPTIONS if with_named else ())):
        if any(it in lower for it in rule.hints):
            found = rule.pattern.finditer(text)
            yield from (it["x"] for it in found if rule.masked(it) != it["x"])


# --- values with a label --------------------------------------------------------------------------

# A line may be cut off inside the quotes.
_QUOTED = r"""\\+"(?:[^\\\n]|\\++(?!"))*(?:\\+"|$)|"(?:[^"\\\n]|\\.)*(?:"|\\?$)|'(?:[^'\\\n]|\\.|'')*(?:'|\\?$)"""
_WORD_START = r"(?:(?<![A-Za-z])|(?<=[a-z])(?=[A-Z]))"
_CREDENTIAL_NAME = (
    r"(?:(?i:pass(?:word|wd|phrase|code)|secret|token|credential|cookie|sess(?:ion)?_?id|phpsessid"
    r"|(?:db|sql|smtp|mail|root|admin|user|redis)pass|(?:api|app|access|auth|license|master|private)_?key)"
    rf"(?i:(?:_(?!file|path|dir)[a-z0-9]{{1,20}}){{1,3}})?|{_WORD_START}"
    r"(?i:pass|pwd?|psk|key|auth|session|sid|sig|signature|salt|otp|totp|pin|jwt|bearer|hmac|csrf|xsrf|cv[vc]2?))"
    r"(?i:s|\d|[_-]?(?:base|confirm(?:ation)?|digest|hash|id|value|data|string|code|new|old|b64|base64))?"
)
_PERSONAL_NAME = (
    rf"{_WORD_START}(?i:(?:first|last|full|sur|given|family|user|customer|display|holder)[_-]?name|login|e?mail"
    r"|(?:tele)?phone(?:[_-]?number)?|mobile|street|(?:billing|shipping|home|postal)[_-]?address|zip(?:code)?"
    r"|dob|birth[_-]?(?:date|day)|date[_-]?of[_-]?birth|ssn|passport|iban|(?:card|account|cc)[_-]?(?:number|no|num)|card)"
)
_LABELS = (
    (Level.OUTPUT, r"(?i:pass(?:word|wd|phrase)|secret|token|(?:api|access|secret)[_-]?key)"),
    (
        Level.TELEMETRY,
        r"(?<![A-Za-z\d])(?i:pass|pwd|(?:auth|refresh|session|id|[cx]srf|bearer|client|private)[_-]?key"
        r"|credentials?|cookie|j?sessionid|ssn|cvv2?|pin)",
    ),
    (Level.LOG, _CREDENTIAL_NAME),
    (Level.LOG, _PERSONAL_NAME),
)
"""The ends of the names whose values are masked, with the level from which they are."""
_LABEL_HINTS = ("pass", "pwd", "secret", "token", "key", "cred", "cookie", "ssion", "ssn", "cvv", "pin")  # fmt: skip
_CAUSE = (
    r"(?i:connection (?:refused|reset|timed out)|dial (?:tcp|udp|unix)|permission denied|no such |no space left"
    r"|context (?:deadline|canceled)|unexpected EOF|i/o timeout|timed out|too many |read-only file)"
)
"""The cause in a Go or C error, such as ``cannot refresh token: connection refused``."""
_VALUE = re.compile(
    rf"(?P<x>[ub]?(?:{_QUOTED})|\[[^\]\n]*\]?|\{{[^}}\n]*\}}?|(?:(?![;&,]\s*[\w.-]{{1,40}}=)\S)+)",
    re.MULTILINE,
)
_PLAIN_VALUE = re.compile(r"""["']?(?P<x>[^\s"',;&)}\]“”]+)""")
_NO_SECRET = re.compile(
    r"(?i)\W{0,8}(?:<\w+>|yes|no|not|none|null|nil|true|false|empty|missing|invalid|expired|required"
    r"|failed|cannot|unable|error|filtered|redacted|\*{3})\W{0,8}|\W{1,3}|\*+"
)
_NO_LABEL = re.compile(
    # A host and its port, a key's file, and the versioned name or the ARN of a stored secret
    r"""(?:://(?:\S{1,140}@)?|\bdial tcp |\bconnect(?:ing)? to )[\w.-]{1,253}:\0\d{1,5}(?:/[^\s@]*+|["':,;)]{0,3})(?!\S)"""
    r"|/[\w.-]+\.key[\"']?: \0|key: \0(?:/[a-z][\w.-]*){2}|\d{12}:secret:\0"
    r"""|(?<![\w-])[Ss]ecret["']?: ?\0["']?[a-z]+(?:[-/.][a-z]+)+-v?\d{1,2}(?![\w!#%^-])"""
    rf"|: \0{_CAUSE}|PWD=\0/|:\0(?:amd64|arm64|i386|all) "
)
"""What only looks like an assignment. NUL marks the start of the value."""
_REFERENCE = re.compile(
    r"[/<{~.]|\$[A-Z({]|[A-Z]+_[A-Z_\d]+\W*$|https?:"
    # The version or the port of a service whose name ends like a label
    r"|v?\d{1,4}(?:\.\d{1,4}){2}\b|\d{2,5}/[a-z/]*$"
)


class _LabelRule(Rule):
    """The rule for ``key=v``, ``"key": v``, ``:key => v`` and ``("key", "v")``."""

    def matches(self, text: str, level: Level) -> Iterator[re.Match[str]]:
        position, lower = 0, text.lower()
        if level < Level.LOG and not any(map(lower.__contains__, _LABEL_HINTS)):
            return
        while label := self.pattern.search(text, position):
            position = label.end()
            if label_level(label["name"]) > level:
                continue
            value = (_PLAIN_VALUE if level is Level.OUTPUT else _VALUE).match(text, position)
            around = f"{text[max(0, position - 160) : position]}\0{text[position : position + 160]}"
            if value and not (_NO_SECRET.fullmatch(value[0]) or _NO_LABEL.search(around)):
                position = value.end()
                yield value


@lru_cache(maxsize=1_024)
def label_level(name: str) -> int:
    """Return the level from which the value of ``name`` is masked. It is above all levels if none does."""
    found = (level for level, label in _LABELS if re.search(rf"(?:{label})\Z", name))
    return next(found, len(Level))


def _may_be_password(value: str) -> bool:
    """Check that a labelled value is no plain word, path or placeholder, as in our own advice."""
    value = value.strip("\"'")
    is_chosen = len(value) >= MIN_SECRET_CHARS and re.search(r"[\d!#%^]|[a-z][A-Z]", value)
    return bool(is_chosen) and not _REFERENCE.match(value)


def _inside(found: re.Match[str]) -> str:
    """Mask a value, and keep the quotes and the punctuation around it."""
    value = found["x"]
    if quote := re.match(r"""[ub]?(\\*["'])""", value):
        return quote[1] + MASK + quote[1] * value.endswith(quote[1], quote.end())
    return MASK + ("" if value[0] in "[{" else value[len(value.rstrip("\"')]},;.”")) :])


def _if(is_private: Callable[[re.Match[str]], object], mask: str = MASK) -> _Masker:
    return lambda found: mask if is_private(found) else found["x"]


def _named_credential(found: re.Match[str]) -> str:
    value = found["x"].strip("\"'")
    is_secret = holds_credential(found["name"], value) and not value.startswith(MASK)
    return _inside(found) if is_secret else found["x"]


# --- tokens, numbers, statements and addresses ----------------------------------------------------


def _web_token(found: re.Match[str]) -> str:
    begins = re.search(r"\beyJ(?=[\w-]{8})", found["head"])
    return found["x"] if begins is None else found["head"][: begins.start()] + MASK


def _is_token(found: re.Match[str]) -> bool:
    """Check that a token is not a name that only starts like one, such as ``sk-billing-worker-7``."""
    return not re.fullmatch(r"sk(?:[-_]+[a-z\d]{1,15})+", found["x"])


def _is_card(found: re.Match[str]) -> bool:
    """Check for a valid Luhn checksum (ISO/IEC 7812-1)."""
    digits = [int(it) for it in found["x"] if it.isdigit()]
    doubled = [sum(divmod(2 * it, 10)) for it in digits[-2::-2]]
    return len(set(digits)) > 2 and (sum(digits[-1::-2]) + sum(doubled)) % 10 == 0


def _is_iban(found: re.Match[str]) -> bool:
    """Check the IBAN check digits (ISO 13616)."""
    plain = found["x"].replace(" ", "")
    number = "".join(str(int(it, 36)) for it in plain[4:] + plain[:4])
    return 15 <= len(plain) <= 34 and int(number) % 97 == 1


def _php_arguments(found: re.Match[str]) -> str:
    """Mask the arguments in a PHP stack frame, from the first string argument to the last."""
    before, quote, rest = found["x"].partition("'")
    after = rest.rpartition("'")[2] if rest.count("'") % 2 else ")"
    return f"{before}{VALUE}{after}" if quote else before


_SQL_PARTS = (
    (r"""(?s)'(?:[^'\\]|\\.|'')*(?:'|\\?\Z)|(\$\w{0,20}\$).*?(?:\1|\Z)""", VALUE),
    (r"(?i)\b(values|in)\s*\((?!\s*select\b).*", rf"\1 ({VALUE})"),
    (
        # Laravel inserts parameters without quotes, and MySQL accepts double quotes.
        r"""(?i)((?:[!<>]?=|\s[<>](?![a-z]+>)|\bi?like\b)\s*+)(?![$?%:<`]|"\w+"\.|\w+\.[a-z_]+\b(?!@))"""
        r"""(?:"[^"\n]*"?|.+?(?=\s+(?:and|or|where|limit|order|group|returning)\b|[,);\n]|\Z))""",
        rf"\1{VALUE}",
    ),
)


def _sql_literals(found: re.Match[str]) -> str:
    statement = found["x"]
    for pattern, replacement in _SQL_PARTS:
        statement = re.sub(pattern, replacement, statement)
    return statement


_BEFORE_SERVER = re.compile(
    r"(?i)(?:://|@|\b(?:connect(?:ing|ion)?(?:\(\))? to(?: server at)?|dial (?:tcp|udp)[46]?|bind(?:\(\))?(?: to)?"
    r"|listen(?:ing)?(?: on)?|upstream:?|server(?: at| on)|E(?:CONNREFUSED|TIMEDOUT|HOSTUNREACH)) )[\"'(\[]?\Z"
)
_BEFORE_CLIENT = re.compile(r"(?i)(?:client|remote|peer|from|for|src|source|ip|addr)\w*\W{1,4}\Z")
_BEFORE_VERSION = re.compile(r"(?i)(?:[a-z]-|version[=: ]{1,2}|(?-i:[A-Z][a-z]+/))\Z")


def is_client(found: re.Match[str]) -> bool:
    """Check that a match of ``IP`` is an address, and neither a local one, a server's nor a version."""
    # Without brackets, the last group of an IPv6 address may be a port.
    address = parsed_address(found[0]) or parsed_address(found[0].rpartition(":")[0])
    if address is None or address.is_loopback or address.is_unspecified:
        return False
    before = found.string[max(0, found.start() - 40) : found.start()]
    after = found.string[found.end() : found.end() + 8]
    # A name in Ruby or C++, such as ``Face::Add``, has no digit.
    if not re.search(r"\d", found[0]) or _BEFORE_SERVER.search(before):
        return False
    port = re.match(r":(\d{1,5})", after)
    is_service = address.is_private and port and int(port[1]) < FIRST_CLIENT_PORT
    is_kept = after.startswith((") lib/", ") app/")) or is_service or _BEFORE_VERSION.search(before)
    return not is_kept or bool(_BEFORE_CLIENT.search(before))


def parsed_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Return the IP address that ``text`` is, or None."""
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


# --- the table ------------------------------------------------------------------------------------

_OUTPUT, _TELEMETRY, _SETTING, _LOG, _SCREEN = Level
_ARGUMENT = r"""(?P<x>"[^"\n]*+"|'[^'\n]*+'|\S{1,4096}+)"""
_UNTIL_ERROR = r".*?(?:(?<=[\])}\"])(?=,? (?:err|error|exception)[=:])|$)"
_NAME_HINTS = (
    "pass|pw|psk|key|auth|secret|token|cred|cookie|sess|sid|sig|salt|otp|pin|jwt|bearer|hmac|srf|cv"
)
_CREDENTIALS = tuple(Rule(_OUTPUT, hints, pattern, is_guess=True) for hints, pattern in (
    # Go's MySQL driver, a login before HOST:PORT, and Oracle
    ("@", r"(?<![\w.-])[\w.-]{1,64}+:(?!//)(?P<x>\S{1,256})@(?:(?:tcp[46]?|unix|cloudsql)?\(|/)"),
    ("@", r"""(?<![^\s"'=(])[\w.-]{1,64}+:(?P<x>[^\s/]{1,256})@(?!sha\d)(?=[\w.-]+(?::\d|/))"""),
    ("jdbc:", r"jdbc:oracle:\w{1,8}:\w{1,64}/(?P<x>\S{1,256})@"),
    ("hooks|/bot", r"(?:hooks\.slack\.com/\w{1,20}/|/api/webhooks/|/bot(?=\d+:))(?P<x>[\w/:-]+)"),
    ("$", r"""(?P<x>\$(?:2[aby]|argon2\w{0,2}|apr1|[156y])\$[^\s"']{10,})"""),
    # The options of command-line clients
    ("-p", rf"""(?:\b(?i:mysql|mariadb).{{0,200}}?[ '"=]|(?<![\w-])-u ?\w{{1,64}} (?!-p\d+\b))-p{_ARGUMENT}"""),
    ("-a ", rf"""\b(?:(?:redis|valkey)-cli|REDIS\w{{0,40}}+).{{0,200}}?(?<=[ '"=])-a {_ARGUMENT}"""),
    ("sshpass", rf"\bsshpass -p ?{_ARGUMENT}"),
    ("-u", r"""(?<![^\s"'=])(?:-u|--user) ['"]?(?!\d+:\d+\b|www-data:)[^\s:]{1,64}:(?P<x>\S+)"""),
    ("-u", r"(?<![\w-])-U ?[\w\\/.-]{1,64}%(?P<x>\S+)"),
))  # fmt: skip
_TOKENS = (
    # Keys and tokens of a known format. A search for "eyJ" itself would rescan the line each time.
    Rule(_OUTPUT, "private key", r"(?s)(?P<x>-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z))"),
    Rule(_OUTPUT, "eyj", r"(?<![\w-])(?P<x>(?P<head>[\w-]{11,}+)\.[\w-]{8,}+(?:\.[\w-]*+)?)", _web_token),
    Rule(_OUTPUT, "akia|asia|agpa|aida|aroa|ghp_|gho_|ghu_|ghs_|ghr_|_pat_|_live_|_test_|npm_|glpat-|xox|sk-|aiza|ya29.|:aa|%3aaa|sg.",
        r"\b(?P<x>(?:AKIA|ASIA|AGPA|AIDA|AROA)[A-Z0-9]{16}|gh[pousr]_[A-Za-z0-9]{20,}|github_pat_\w{20,}|glpat-[\w-]{16,}"
        r"|xox[abeprs]-[\w-]{10,}|[spr]k_(?:live|test)_[A-Za-z0-9]{10,}|sk-[\w-]{20,}|AIza[\w-]{30,}|ya29\.[\w-]{20,}"
        r"|\d{8,12}(?::|%3A)AA[\w-]{30,}|npm_[A-Za-z0-9]{30,}|SG\.[\w-]{16,}\.[\w-]{16,})", _if(_is_token)),
)  # fmt: skip
_OPTIONS = (
    Rule(_OUTPUT, "--", rf"(?<![\w-])--(?P<name>[\w.-]{{2,64}}+)(?:=| +(?!-))(?={_ARGUMENT})", _named_credential, is_guess=True),
    Rule(_OUTPUT, "=", rf"(?<!\w)(?P<name>[A-Z][A-Z\d_]{{2,64}}+)=(?={_ARGUMENT})", _named_credential, is_guess=True),
)  # fmt: skip
_KEYS = Rule(_OUTPUT, "", r"""(?P<x>[^\s"'`<>“”]{16,})""", without_keys)
_RULES = (
    # The arguments and results of background jobs: RQ, Sidekiq, Celery and others
    *(Rule(_TELEMETRY, hints, pattern, VALUE) for hints, pattern in (
        (") (", r": \w{1,100}\.[\w.]{1,200}\((?P<x>.{1,2000})\) \([^()\s]{1,200}\)"),
        (") (", r"\b\d\d:\d\d:\d\d [\w:-]{1,100}: \w{1,100}\((?P<x>.{1,2000})\) \([^()\s]{1,200}\)$"),
        (" job in ", r"Successfully completed [\w.]{1,200}\((?P<x>.{1,2000})\) job in "),
        ("args", rf"""\b(?:kw)?args(?:repr)?\\?["']? ?(?::|=>?) ?(?P<x>\\?["']?[\[({{]{_UNTIL_ERROR})"""),
        ("with arg", rf"(?<!process )(?<!processes )\bwith (?:arguments:|args\b:?) (?P<x>.{_UNTIL_ERROR})"),
        ("task|job|message |actor ", r"\b(?i:task:?|job:?|message|actor) (?![\w.]{0,200}(?:Error|Exception)\()[\w.:]{1,200}\("
            r"(?P<x>[^)].*?)(?:\)(?= (?:failed|raised|with)\b)|$)"),
        ("message body", r"(?:\bof the message body was: |decode message body: .{0,500}?body: )(?P<x>.+)"),
        ("] succeeded", r"\] succeeded in [\d.e-]{1,30}s: (?!None)(?P<x>.+)"),
        ("b)", r"""^(?:body: )?(?P<x>b?["'].*) \(\d+b\)"""),
    )),
    # PHP prints the arguments of each frame, and does not escape their quotes.
    Rule(_LOG, "#|php", r"(?:#\d+ (?:\S{1,300}\(\d+\)|\[internal function\]):|PHP +\d+\.) (?!require|include)[^\s(]{1,300}\("
        r"(?P<x>(?:(?! #\d+ ).)*)", _php_arguments),
    *_TOKENS,
    # An image's id is no secret. Its short form, which Docker accepts, does not look like a key.
    Rule(_SETTING, "sha256:|image", r"(?i)(?:@sha256:|image.{0,80}?sha256:|image(?: ?id)?\W{1,4})[0-9a-f]{12}(?P<x>[0-9a-f]{52})\b", ""),
    # A password in a URL runs to the last "@", because users do not escape it. A port before a path is none.
    Rule(_OUTPUT, "@", r"://[^\s/:\[]{0,256}:(?!\d{1,5}/(?![^\s/@?]{1,128}@[\w.-]+:\d))(?P<x>\S{1,1024})(?=@)"),
    Rule(_OUTPUT, "@", r"https?://(?P<x>[^\s/:@?]{1,1024})(?=@[^\s/@]*+(?!@))"),
    Rule(_OUTPUT, "@", r"""(?<![^\s"'])[\w.-]{1,64}:(?!//)(?P<x>\S{1,256})(?=@(?!sha\d)[\w.-]+:\d)"""),
    Rule(_SETTING, "@", r"://(?P<x>[^\s/:@]{1,512})@"),
    Rule(_OUTPUT, "?", r"""(?i)[?&][\w-]{0,40}(?:token|key|secret|password)=(?P<x>[^\s&"']+)"""),
    # Any query may be a token or something that a visitor typed.
    Rule(_SETTING, "=", r"""(?<=\S)[?&#][\w.\[\]%-]{1,64}=(?P<x>[^\s&"'<]+)""", VALUE),
    Rule(_LOG, "?", r"""/[\w.~%-]{0,200}\?(?P<x>[\w%+.~-]++)(?![=\[])""", VALUE),
    *_CREDENTIALS,
    *_OPTIONS,
    Rule(_OUTPUT, "bearer |basic ", r"""(?i)(?:\bbearer|authorization: basic) ["']?(?P<x>[^\s"',;&)}\]“”]+)""", is_guess=True,
        mask=_if(lambda found: _may_be_password(found["x"]))),
    Rule(_TELEMETRY, "bearer|basic|digest", r"(?i)\b(?:bearer|basic|digest)\s+(?P<x>[\w.~+/=-]{8,})"),
    *(Rule(_SETTING, hints, pattern, _inside) for hints, pattern in (
        ("cookie|authorization", rf"""(?i)(?:cookies?|authorization)(?:\\*["'])?[ \t]*(?:=>|[:=])[ \t]*+(?!{_CAUSE})(?P<x>{_QUOTED}|.+)"""),
        # A name and its value in separate fields: Kubernetes' env, a form, PHP's serialize()
        ("value|;s:", rf"""{_CREDENTIAL_NAME}["'](?:,? ?["']?value["']? ?[:=] ?|;s:\d+:)(?P<x>{_QUOTED})"""),
        # ADO.NET and ODBC allow spaces in a value.
        (";", r"(?i); ?(?:password|pwd)=(?P<x>[^;\n]{1,128})(?=;)"),
        ("requirepass |masterauth ", r"(?i)\b(?:requirepass|masterauth) (?P<x>\S.*)"),
        # A traceback quotes source code, with its literals.
        ("login|auth", r"""(?:\blogin|\bauthenticate|Auth|\bauth ?= ?)\([^,()\n]{1,100}, ?(?P<x>["'].*["'])"""),
        ("</", rf"<[\w:]{{0,40}}?{_CREDENTIAL_NAME}>(?P<x>[^<]+)(?=</)"),
        (_NAME_HINTS, rf"(?<!\S)--?[\w-]{{0,40}}?{_CREDENTIAL_NAME}[ \t]+(?P<x>{_QUOTED}|[^\s-]\S*)"),
        ("auth", r"""\bAUTH["']?,? (?!failed|<|called)(?P<x>.+)"""),
        ("pass|pw|secret|token|key|identified", r"(?i)\b(?:pass(?:word|phrase)|pwd?|secret|(?<!unexpected )token|api[ _-]?key|identified by)"
            rf"(?: is| was| provided:)? (?P<x>{_QUOTED}|(?=\S{{0,64}}[\d!#$%^*@])(?!<)\S{{4,}})"),
    )),
    # Rows, keys and parameters that databases and frameworks quote
    *(Rule(_SETTING, hints, pattern, VALUE) for hints, pattern in (
        (")=(", r"\bKey \([^\n=]{1,200}\)=\((?P<x>.*(?=\))|.*)"),
        ("duplicate entry", r"Duplicate entry '(?P<x>.*?)(?:'(?= for key)|$)"),
        ("failing row|dup|truncated|param|binding|payload|body|use near",
            r"(?:Failing row contains|duplicate key value is|dup key:|Truncated value:"
            rf"|\b(?:[Pp]arameters|params|[Bb]indings|payload|body)[\"']? ?[:=]|to use near) ?+(?!{_CAUSE})(?P<x>.+)"),
        ("invalid |incorrect |string", r"(?:invalid input (?:syntax|value) for [\w ]{1,60}|Incorrect \w{1,20} value"
            rf"|invalid literal for [\w() ]{{1,40}}|For input string|convert string to \w{{1,10}}): (?P<x>{_QUOTED})"),
        ('[["', r"""\[(?P<x>\["\w{1,64}", .*)"""),
        ("#<", r"#<[A-Z][\w:]{0,100}(?<!:) (?P<x>[@\w{].*)"),
    )),
    _LabelRule(_OUTPUT, ":|=|,|->|%3", r"(?:(?<![\w-])|(?<=%22))(?P<name>[\w-]{2,80}+)"
        r"""(?:(?:\\*["'])?\]?[ \t]*(?:=>|(?<= )->|:=|==?|:(?!:)|%3[DA])[ \t]*|\\*["'], ?(?=\\*["']))""", _inside, is_guess=True),
    # A statement ends at the next stack frame.
    Rule(_LOG, "select|into|update|delete|user|role|where|values|call|statement:|line ",
        r"(?P<x>(?:(?is:\b(?:select\b.{1,2000}?\bfrom|insert\s+(?:ignore\s+)?into|replace\s+into|merge\s+into"
        r"|update\s+\S+\s+set|delete\s+from|(?:create|alter)\s+(?:user|role))\b)|\b(?:SELECT|WHERE|VALUES|CALL|STATEMENT:|LINE \d+:)(?=[\s(]))"
        r"""(?:.++|\n(?! *+(?:at |File "|from \S+:\d|#\d+ |\S+:\d+:in )))*+)""", _sql_literals),
    # Personal data. The second form of a card's number has a wrong checksum, as after a typo.
    Rule(_TELEMETRY, "@|%40", r"(?<![\w.+-])(?P<x>[\w.+-]{1,64}(?:@|%40)(?:[A-Za-z0-9-]{1,63}\.)+"
        r"(?!(?:service|socket|timer|slice|target|mount|device)\b)[A-Za-z]{2,24})\b", "<mail>"),
    Rule(_TELEMETRY, "", r"(?P<x>[A-Z](?<!\w.)[A-Z]\d{2}(?: ?[A-Z0-9]{4}){2,7}(?: ?[A-Z0-9]{1,3})?)\b", _if(_is_iban, "<account>")),
    Rule(_TELEMETRY, "", r"(?P<x>[2-6](?<![\w.-].)(?:[ -]?\d){12,18})(?![\w-]|\.\d)", _if(_is_card, "<card>")),
    Rule(_SETTING, "", r"(?<![\w.-])(?P<x>[3-6]\d{3}(?P<gap>[ -]?)\d{4}(?P=gap)\d{4}(?P=gap)\d{3,4})(?![\w-])", "<card>"),
    Rule(_TELEMETRY, "-", r"(?<![\w-])(?!000|666|9\d\d)(?P<x>\d{3}-(?!00)\d{2}-(?!0000)\d{4})(?![\w-])", "<person>"),
    Rule(_TELEMETRY, "+", r"(?<![\w.+-])(?P<x>\+\d{1,3}[ .-]?(?:\(\d{1,4}\)[ .-]?)?\d{2,4}(?:[ .-]?\d{2,4}){2,4})(?![\w-])", "<phone>"),
    # The user in an access log, where some clients send an API key, and in nginx's error log
    Rule(_TELEMETRY, " - ", r"(?<=\S - )(?!- )(?P<x>[^\s\[][^\[\n]{0,255}?)(?= \[?\d\d/\w{3}/)", VALUE),
    Rule(_LOG, 'user "', r'\d user "(?P<x>[^"\n]*)"(?:: password mismatch| was not found)', VALUE),
    Rule(_SCREEN, ".|:", rf"(?P<x>{IP.pattern})", _if(is_client, ADDRESS)),
    _KEYS,
)  # fmt: skip
