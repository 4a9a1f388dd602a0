"""Reads the standard codes in an error's text: errno, SQLSTATE, HTTP, resolver and TLS. No I/O.

A program prints a code as a number, as a symbolic or class name, or only as the message that its
library has for it. All three give the same ``ErrorCode``. The live diagnosis and the walk both
classify errors with ``codes_in``. The regular expressions use only bounded repetition.
"""

import errno
import os
import re
from collections.abc import Iterator, Mapping
from enum import Enum, auto
from functools import lru_cache
from typing import NamedTuple

from engine.observe.telemetry.log_patterns import LOG_PATTERNS, CausePattern

MAX_CHARACTERS = 4_096
"""Maximum number of characters examined per line."""


class CodeKind(Enum):
    """The standard that defines a code."""

    ERRNO = auto()
    SQLSTATE = auto()
    HTTP = auto()
    """The status with which another server has answered the program's own call."""
    RESOLVER = auto()
    TLS = auto()


class ErrorCode(NamedTuple):
    """One code that a text reports."""

    kind: CodeKind
    value: str
    """The standard's spelling, such as ``ENOSPC``, ``42703``, ``429`` or ``EAI_AGAIN``."""
    words: str
    """A lower-case substring by which the code can be located in the text."""
    is_message: bool = False
    """Whether the text has only the code's message, which an application may also use as prose."""


_Messages = Mapping[str, tuple[CausePattern, ...]]
_PERROR = r"[:)\]\d] ?[\"'(]?{0}|\({0}"
"""A message where ``perror`` and its imitations put it, and not inside a sentence."""
_ERRNOS: _Messages = {
    # Each has its name, its number and ``os.strerror``. These are the messages of musl and Windows,
    # and glibc's translations.
    "EACCES": (),
    "EADDRINUSE": ("address in use",),
    "ECONNREFUSED": ("actively refused",),
    "EDQUOT": (),
    "EHOSTUNREACH": ("host is unreachable",),
    "EMFILE": ("no file descriptors available",),
    "ENETUNREACH": ("network unreachable",),
    "ENOENT": (),
    "ENOMEM": (),
    "ENOSPC": (
        "not enough space on the disk",
        *("auf dem gerät ist kein speicherplatz", "aucun espace disponible sur le périphérique"),  # codespell:ignore ist,espace
        *("no queda espacio en el dispositivo", "spazio esaurito sul d", "sem espaço livre no disp"),
        *("não há espaço disponível no disp", "geen ruimte meer over op", "brak miejsca na urządzeni"),
        *("на устройстве не осталось свободного", "デバイスに空き領域がありません"),
        *("设备上没有空间", "裝置上已無多餘空間", "장치에 남은 공간이 없음"),
    ),
    "EPERM": (),
    "EROFS": (),
    "ETIMEDOUT": ("operation timed out",),
}  # fmt: skip
_STRERROR_FORMS = {
    # A database's "permission denied for table" is no error of the operating system.
    "EACCES": "{0}(?! (?:for|to) )",
    "EMFILE": "{0}(?! in system)",
    "ENOMEM": _PERROR,
    "EROFS": _PERROR,
}
_RESOLVER: _Messages = {
    # gai_strerror(3) of glibc, musl and BSD, and then the words of Go, c-ares, curl, Java, .NET, libpq
    # and nginx.
    "EAI_AGAIN": (
        "temporary failure in name resolution",
        ("try again", r"(?:getaddrinfo|unknownhost|to address).{0,300}: try again\b"),
        ("lookup ", r"\blookup \S{1,254}(?: on \S{1,60}:53)?: .{0,120}(?:misbehaving|i/o timeout|refused|unreachable)"),
        ("query", r"\bquery[a-z]{1,6} (?:eservfail|etimeout|econnrefused|erefused)\b"),
        "resolving timed out after",
        ("resource temporarily unavailable (", r"unavailable \([\w.-]{1,253}:\d{1,5}\)"),
        ("could not be resolved (", r"resolved \((?:2|5|110): "),
    ),
    "EAI_FAIL": ("non-recoverable failure in name resolution",),
    "EAI_NONAME": (
        *("name or service not known", "name does not resolve", "nodename nor servname provided"),
        *("no such host", "could not resolve host", "unknownhost", "could not translate host name"),
        *("host not found in ", ("server host", r"\bunknown (?:\w{1,10} )?server host")),
        "could not be resolved (3: ",
    ),
    "EAI_NODATA": ("no address associated with hostname",),
}  # fmt: skip
RESOLVER_NUMBERS = {"-2": "EAI_NONAME", "-3": "EAI_AGAIN", "-4": "EAI_FAIL", "-5": "EAI_NODATA"}
"""The values of ``socket.EAI_*`` on Linux, which Python prints like an errno."""
_TLS: _Messages = {
    # OpenSSL's X509_V_ERR_ names, which Node.js prints, with OpenSSL's message. The words of Go,
    # Java, .NET, rustls, mbed TLS and libpq follow.
    "CERT_HAS_EXPIRED": (
        *("certificate has expired", "certificate expired", "expired certificate"),
        *("certificateexpired", "certificate: expired"),
        ("path validation failed", r"validity check failed|expired"),
    ),
    "CERT_NOT_YET_VALID": (
        ("not yet valid", r"^(?!.*expired).*\bcertificate\b"),
        ("not valid yet", r"\bcertificate\b"),
        *("certificatenotyetvalid", "notvalidyet", "validity starts in the future"),
    ),
    "CERT_REVOKED": ("certificate revoked",),
    "DEPTH_ZERO_SELF_SIGNED_CERT": (("signed certificate", r"(?:^|: )self.signed certificate(?! [a-z])"),),
    "SELF_SIGNED_CERT_IN_CHAIN": ("signed certificate in certificate chain",),
    "UNABLE_TO_VERIFY_LEAF_SIGNATURE": ("unable to verify the first certificate",),
    "UNABLE_TO_GET_ISSUER_CERT_LOCALLY": (
        *("unable to get local issuer certificate", "certificate signed by unknown authority"),
        *("unable to find valid certification path", "certificate: unknownissuer"),
    ),
    "HOSTNAME_MISMATCH": (
        *("does not match certificate's altnames", "x509: certificate is valid for"),
        *("no subject alternative ", ("does not match host name", r"\bcertificate for ")),
    ),
    "CERTIFICATE_VERIFY_FAILED": (
        *("certificate verify failed", "failed to verify certificate", "ssl certificate problem"),
        *("pkix path ", "remote certificate is invalid", "upstream ssl certificate verify error"),
        *("curl: (60) ", "curl error 60: "),
    ),
}  # fmt: skip
_NODE_NAMES = {
    "enotfound": (CodeKind.RESOLVER, "EAI_NONAME"),
    "err_tls_cert_altname_invalid": (CodeKind.TLS, "HOSTNAME_MISMATCH"),
}
_SERVER_ERRORS = tuple(error for it in LOG_PATTERNS.all.values() for error in it.errors)


def _messages() -> Iterator[tuple[ErrorCode, re.Pattern[str] | None]]:
    rows = [(CodeKind.SQLSTATE, it.state, it.messages) for it in _SERVER_ERRORS]
    for name, others in _ERRNOS.items():
        words = os.strerror(getattr(errno, name)).lower()
        form = _STRERROR_FORMS.get(name, "").format(re.escape(words))
        rows.append((CodeKind.ERRNO, name, ((words, form), *others)))
    for kind, table in ((CodeKind.RESOLVER, _RESOLVER), (CodeKind.TLS, _TLS)):
        rows += ((kind, name, messages) for name, messages in table.items())
    for kind, value, messages in rows:
        for message in messages:
            words, form = (message, "") if isinstance(message, str) else message
            yield ErrorCode(kind, value, words, is_message=True), re.compile(form) if form else None


_MESSAGES = tuple(_messages())
_NAMES = {
    **{it.lower(): (CodeKind.ERRNO, it) for it in _ERRNOS},
    **{it.lower(): (CodeKind.RESOLVER, it) for it in _RESOLVER},
    **{it.lower(): (CodeKind.TLS, it) for it in _TLS},
    **{it.name.lower(): (CodeKind.SQLSTATE, it.state) for it in _SERVER_ERRORS if it.number},
    **_NODE_NAMES,
}
_NAME = re.compile(
    # A path is skipped. Only Erlang and Elixir write a name in lower case, as an atom.
    r"""/[^\s"',]*+|\b(E[A-Z]{4,11}|[A-Z]{2,12}_[A-Z_]{2,40})(?![\w@/]|\.\w)"""
    r"|(?:\{error, ?|(?<![\w:]):|\b(?=\w{5,12}\}))(e[a-z]{4,11})\b"
)
_ERRNO_NUMBER = re.compile(
    # Python, Rust, MySQL; nginx; Apache.
    r"(\[errno |\(os error |\berrcode: )(-?\d{1,3})\b|(failed \()(\d{1,3}): |(?<!\S)(\()(\d{1,3})\)[a-z]"
)

_STATE_BY_CLASS = {it.name.replace("_", ""): it.state for it in _SERVER_ERRORS if not it.number}
_STATE_BY_NUMBER = {str(it.number): it.state for it in _SERVER_ERRORS if it.number}
_DRIVER_CLASS = re.compile(
    r"(?:\.errors\.|\basyncpg\.exceptions\.|\bpg::)([a-z]{4,60}?)(?:error)?\b"
)
"""The drivers of Python and Ruby name a class after each condition."""
_STATE = re.compile(
    # PDO, pgx, JDBC and ODBC; Node.js and Prisma; logfmt; Npgsql; a verbose server and Ecto; MySQL's clients.
    r"""(?:\bsql ?state\W{1,4}|(?<![a-z] )\bcode[\\"']{0,2}: ?\\?["'`]|\(code """
    r"|\b(?:query|db|database|sql)\b.{0,40}?(?:error |failed |with |(?<![a-z] ))\bcode\W{1,4}"
    r"|exception(?: \(\w{10}\))?: (?=\w{5}:)|\b(?:error|fatal):? {1,2}(?=\w{5}(?::| \())"
    r"|\b\d{4} \((?=\w{5}\):))((?:\d[\da-z]|xx)[\da-z]{3})\b"
)
_SERVER_NUMBER = re.compile(
    # Python; Go and the command line; PDO; Hibernate.
    r"(?:error: \((?=\d{4}, )|\berror:? (?=\d{4} \(\w{5}\)(?::| at line))|\bsqlstate\[\w{5}\](?: \[|: [^:]{1,60}: )|\bsql error: )"
    r"(\d{4})\b"
)

_STATUS = r"([45]\d\d)\b"
_LIBRARY_STATUSES = tuple((words, re.compile(form)) for words, form in (
    ("error", rf"\b{_STATUS} (?:client|server) error: .{{0,200}} for url\b"),  # requests
    ("for url", rf"\b(?:client|server) error \W{{1,2}}{_STATUS}"),  # httpx, reqwest
    ("request failed", rf"\brequest failed(?: with status(?: code)?:?|! http/[\d.]{{1,3}}) {_STATUS}"),  # axios, PHP
    ("response code", rf"\bresponse code:? {_STATUS}(?: \(| for url)"),  # got, Java
    ("clientresponseerror", rf"\b{_STATUS}, message="),  # aiohttp
    ("http error", rf"\bhttp error {_STATUS}: "),  # urllib
    ("does not indicate success", rf"success: {_STATUS}"),  # .NET
    ("exception", rf"\b(?:http(?:client|server)(?:error)?|webclientresponse|feign)exception[\w$]{{0,40}}: \[?{_STATUS}"),  # Spring, Ruby
    ("net::http", rf"\b{_STATUS} \W[^()]{{0,60}} \(net::http"),
    ("url returned", rf"\brequested url returned error: {_STATUS}"),  # curl, git
    ("http error", rf"\bhttp error[!:] status: {_STATUS}"),  # The example for fetch in MDN
    ("server responded with", rf"responded with status {_STATUS}"),  # Faraday
    ("resulted in a", rf"resulted in a `{_STATUS}"),  # Guzzle
    ("status", rf"(?:\bresponse error statuscode|\(service: \w{{1,40}}[,;] status code): {_STATUS}"),  # AWS
    ("error code", rf"error: error code: {_STATUS} - "),  # Clients that Stainless generates
))  # fmt: skip
_NOT_SERVED = r"^(?!.*\b(?:get|post|put|patch|delete|head|options) \\?[\"']?/)"
"""Excludes lines about requests that the service served itself, which have a path but no host."""
_USUAL_STATUS = r"(4[0-2]\d|50[0-8]|52\d)\b(?![.,:]\d)"
_BARE_STATUS = rf"{_USUAL_STATUS}(?=$|[^\w\s]| (?:internal|bad|service|gateway|server|error|unauthorized|forbidden|too|from|on|after|when|while)\b)"
_ANSWERED = r"(?:answer|return|respond|repli|reply|fail)(?:s|ed|ing)?"
_LABELLED_STATUS = rf"(?: with)?(?: an?)?(?: (?:http(?:/[\d.]{{1,3}})?|status|code|error)){{0,3}}(?::? |=){_BARE_STATUS}"
_REASON = r"(?:unauthorized|payment required|forbidden|too many requests|internal server error|bad gateway|service unavailable|gateway time-?out)"
_WRITTEN_STATUSES = tuple((words, re.compile(form)) for words, form in (
    # Go has no standard message, and neither has ``fetch``: "billing API returned HTTP 503".
    # A number needs the word before it or its reason after it, because it may be an id, a size or a time.
    ("unexpected", rf"{_NOT_SERVED}.*\bunexpected (?:http )?(?:response )?status(?: code)?:? {_STATUS}"),
    *(
        (verb, rf"{_NOT_SERVED}.*\b{_ANSWERED}{_LABELLED_STATUS}")
        for verb in ("answer", "return", "respond", "repl")
    ),
    ("://", rf"https?://[^\s\"']{{1,300}}+\W{{0,3}} .{{0,40}}\b(?:{_ANSWERED}|got|gave|status(?:_?code)?|http|error){_LABELLED_STATUS}"),
    ("://", rf"https?://[^\s\"']{{1,300}}: {_USUAL_STATUS} (?![a-z]+(?<!ou)s\b)[a-z]"),
    ("://", rf"{_NOT_SERVED}(?=.*https?://).*\b{_STATUS} {_REASON}\b"),
    ("from", rf"\b(?:status|http|error)(?: code)?:? {_USUAL_STATUS} (?:returned |received )?from \S"),
    ("://", rf"(?:^|: |\b(?:got|received|with|status|http|code|error)(?: an?)? ){_USUAL_STATUS}(?: response| error)?(?: when| while)? (?:from|for|calling) .{{0,20}}://"),
))  # fmt: skip
_ANY_STATUS = re.compile(r"\b[45]\d\d\b")
_CALLEE = re.compile(r"://|\b(?:api|upstream|provider|unexpected)\b|\bfrom [a-z][\w-]{0,62}\.[a-z]")
"""A service rejects its own clients all day, so a hand-written 4xx needs a sign of an outgoing call."""


def codes_in(text: str) -> tuple[ErrorCode, ...]:
    """Return the codes that ``text`` reports. Numbers and names come before messages."""
    return _codes(text[:MAX_CHARACTERS])


def has_code(text: str, kind: CodeKind, value: str = "") -> bool:
    """Check whether ``text`` reports a code of one ``kind``, or exactly the code ``value``."""
    return any(it.kind is kind and value in ("", it.value) for it in codes_in(text))


@lru_cache(maxsize=256)
def _codes(text: str) -> tuple[ErrorCode, ...]:
    lowered, names = text.lower(), (name.lower() or atom for name, atom in _NAME.findall(text))
    found = [ErrorCode(*_NAMES[name], name) for name in names if name in _NAMES]
    found += (*_numbered_errnos(lowered), *_sql_states(lowered), *_http_status(lowered))
    for code, form in _MESSAGES:
        if code.words in lowered and (form is None or form.search(lowered)):
            found.append(code)
    return tuple(found)


def _numbered_errnos(lowered: str) -> Iterator[ErrorCode]:
    for found in _ERRNO_NUMBER.finditer(lowered) if "(" in lowered or "[errno" in lowered else ():
        words, number = filter(None, found.groups())
        if number in RESOLVER_NUMBERS:
            yield ErrorCode(CodeKind.RESOLVER, RESOLVER_NUMBERS[number], words)
        elif (name := errno.errorcode.get(int(number), "")) in _ERRNOS:
            # Other tables have the same small numbers, so a bare one needs its message.
            is_bare = words.endswith("(")
            if not is_bare or os.strerror(int(number)).lower() in lowered:
                yield ErrorCode(CodeKind.ERRNO, name, words)


def _sql_states(lowered: str) -> Iterator[ErrorCode]:
    for name in _DRIVER_CLASS.findall(lowered):
        if name in _STATE_BY_CLASS:
            yield ErrorCode(CodeKind.SQLSTATE, _STATE_BY_CLASS[name], name)
    # A server's own number is more exact than the state that it sends with it.
    numbers = [it for it in _SERVER_NUMBER.findall(lowered) if it in _STATE_BY_NUMBER]
    yield from (ErrorCode(CodeKind.SQLSTATE, _STATE_BY_NUMBER[it], it) for it in numbers)
    for found in () if numbers else _STATE.finditer(lowered):
        # Any program may have an error code of five digits.
        if "state" in found[0] or any(it.state == found[1].upper() for it in _SERVER_ERRORS):
            yield ErrorCode(CodeKind.SQLSTATE, found[1].upper(), found[1])


def _http_status(lowered: str) -> Iterator[ErrorCode]:
    if _ANY_STATUS.search(lowered) is None:
        return
    for forms in (_LIBRARY_STATUSES, _WRITTEN_STATUSES):
        for words, form in forms:
            found = form.search(lowered) if words in lowered else None
            if found and (
                forms is _LIBRARY_STATUSES or found[1] >= "500" or _CALLEE.search(lowered)
            ):
                yield ErrorCode(CodeKind.HTTP, found[1], words)
                return
