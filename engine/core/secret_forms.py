"""The forms that give a credential away in any text: diffs, logs, messages and the undo guard. No I/O."""

import re
from collections.abc import Iterator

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


def credentials_in(text: str) -> Iterator[str]:
    """Yield the credentials in ``text`` that have no name, such as the password in a data source name."""
    return (it["secret"] for hint, form in _FORMS if hint in text for it in form.finditer(text))


def mask_credentials(text: str) -> str:
    """Return ``text`` without those credentials, and without the values of secret options and variables."""
    spans = [
        it.span("secret")
        for hint, form in (*_FORMS, *_NAMED)
        if hint in text
        for it in form.finditer(text)
        if "name" not in form.groupindex or holds_credential(it["name"], it["secret"].strip("\"'"))
        if not it["secret"].lstrip("\"'").startswith(MASK)
    ]
    pieces, done = list[str](), 0
    for start, end in sorted(spans):
        if start >= done:
            pieces += (text[done:start], MASK)
        done = max(done, end)
    return "".join((*pieces, text[done:]))
