"""The forms that give a credential away in any text: diffs, logs, messages and the undo guard. No I/O."""

import re
from collections.abc import Callable, Iterator

from engine.core.secret_names import holds_credential

MASK = "<secret>"
_VALUE = r"""(?P<secret>"[^"\n]*+"|'[^'\n]*+'|\S{1,4096}+)"""
_FORMS = tuple(
    (hint, re.compile(pattern))
    for hint, pattern in (
        # Go's MySQL driver, a login before HOST:PORT, and Oracle.
        (
            "@",
            r"(?<![\w.-])[\w.-]{1,64}+:(?!//)(?P<secret>\S{1,256})@(?:(?:tcp[46]?|unix|cloudsql)?\(|/)",
        ),
        (
            "@",
            r"""(?<![^\s"'=(])[\w.-]{1,64}+:(?P<secret>[^\s/]{1,256})@(?!sha\d)(?=[\w.-]+(?::\d|/))""",
        ),
        ("jdbc:", r"jdbc:oracle:\w{1,8}:\w{1,64}/(?P<secret>\S{1,256})@"),
        ("hooks", r"(?:hooks\.slack\.com/\w{1,20}/|/api/webhooks/)(?P<secret>[\w/:-]+)"),
        ("/bot", r"/bot(?=\d+:)(?P<secret>[\w/:-]+)"),
        ("$", r"(?P<secret>\$(?:2[aby]|argon2\w{0,2}|apr1|[156y])\$\S{10,})"),
        # The options of command-line clients.
        (
            "-p",
            rf"""(?:\b(?i:mysql|mariadb).{{0,200}}?[ '"=]|(?<![\w-])-u ?\w{{1,64}} (?!-p\d+\b))-p{_VALUE}""",
        ),
        (
            "-a ",
            rf"""\b(?:(?:redis|valkey)-cli|REDIS\w{{0,40}}+).{{0,200}}?(?<=[ '"=])-a {_VALUE}""",
        ),
        ("sshpass", rf"\bsshpass -p ?{_VALUE}"),
        (
            "-u",
            r"""(?<![^\s"'=])(?:-u|--user) ['"]?(?!\d+:\d+\b|www-data:)[^\s:]{1,64}:(?P<secret>\S+)""",
        ),
        ("-U", r"(?<![\w-])-U ?[\w\\/.-]{1,64}%(?P<secret>\S+)"),
    )
)
"""Each pattern follows a text that all of its matches contain, because every log line is tested."""
_NAMED = (
    ("--", re.compile(rf"(?<![\w-])--(?P<name>[\w.-]{{2,64}}+)(?:=| +(?!-))(?={_VALUE})")),
    ("=", re.compile(rf"(?<!\w)(?P<name>[A-Z][A-Z\d_]{{2,64}}+)=(?={_VALUE})")),
)
_PEM = re.compile(
    r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.DOTALL
)
_WEB_TOKEN = re.compile(r"(?<![\w-])(?P<head>[\w-]{11,}+)\.[\w-]{8,}+(?:\.[\w-]*+)?")
"""A token that may contain a JSON Web Token (RFC 7519).

Searching for the ``eyJ`` prefix directly would rescan the line from every occurrence.
"""
_WEB_TOKEN_BEGINS = re.compile(r"\beyJ(?=[\w-]{8})")
_TOKENS = re.compile(
    r"\b(?:"
    r"(?:AKIA|ASIA|AGPA|AIDA|AROA)[A-Z0-9]{16}"  # AWS key ids
    r"|gh[pousr]_[A-Za-z0-9]{20,}|github_pat_\w{20,}"
    r"|glpat-[\w-]{16,}"
    r"|xox[abeprs]-[\w-]{10,}"
    r"|(?:sk|pk|rk)_(?:live|test)_[A-Za-z0-9]{10,}"
    r"|sk-(?:[a-z]+-)?[A-Za-z0-9_-]{20,}"
    r"|AIza[\w-]{30,}"
    r"|ya29\.[\w-]{20,}"
    r"|\d{8,12}(?::|%3A)AA[\w-]{30,}"  # Telegram
    r"|npm_[A-Za-z0-9]{30,}"
    r"|SG\.[\w-]{16,}\.[\w-]{16,}"
    r")"
)


def mask_token_formats(text: str, is_secret: Callable[[str], bool] = bool) -> str:
    """Return ``text`` without private keys, web tokens and the providers' tokens that ``is_secret`` accepts."""
    if "PRIVATE KEY" in text:
        text = _PEM.sub(MASK, text)
    if "eyJ" in text:
        text = _WEB_TOKEN.sub(_without_web_token, text)
    return _TOKENS.sub(lambda it: MASK if is_secret(it[0]) else it[0], text)


def _without_web_token(match: re.Match[str]) -> str:
    begins = _WEB_TOKEN_BEGINS.search(match["head"])
    return match[0] if begins is None else f"{match['head'][: begins.start()]}<secret>"


def credentials_in(text: str) -> Iterator[str]:
    """Yield the credentials in ``text`` that have no name, such as the password in a data source name."""
    return (it["secret"] for hint, form in _FORMS if hint in text for it in form.finditer(text))


def mask_credentials(text: str, is_secret: Callable[[str], bool] = bool) -> str:
    """Return ``text`` without those credentials, and without the values of secret options and variables."""
    spans = [
        it.span("secret")
        for hint, form in (*_FORMS, *_NAMED)
        if hint in text
        for it in form.finditer(text)
        if "name" not in form.groupindex or holds_credential(it["name"], it["secret"].strip("\"'"))
        if not it["secret"].lstrip("\"'").startswith(MASK) and is_secret(it["secret"])
    ]
    pieces, done = list[str](), 0
    for start, end in sorted(spans):
        if start >= done:
            pieces += (text[done:start], MASK)
        done = max(done, end)
    return "".join((*pieces, text[done:]))
