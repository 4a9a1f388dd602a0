"""Finds the values in a line of configuration that are not known to be harmless. No I/O.

Harmless are keywords, numbers, versions, paths, addresses, references to variables, and the
identifiers that a setting's name announces. Anything else may be a password in an unknown format.
"""

import re
from collections.abc import Iterator

from engine.core.secret_names import announces_identifier

MIN_SECRET_CHARS = 6

_TOKEN = re.compile(r"""[^\s"'`,;=<>(){}\[\]|\\]+""")
_ASSIGNMENT = re.compile(r"""["']?(?: *=(?![=\s"',;]*$)|:(?!\S))""")
_LOCATION = re.compile(
    r"[-+!@^~.:*]{0,3}/.*|(?:[a-z][a-z\d+.-]*:)+/.*"  # A path, or a URL whose credentials are masked.
    r"|@?[*.]{0,2}(?:[a-z\d_-]++[.@])++[a-z]{2,12}(?::[\w-]+)?(?:/.*)?"  # A host, a unit or a file.
    r"|@[a-z\d_.:/-]+|[a-z][a-z\d_.-]*:\d{2,5}(?:/.*)?|[\da-f]{0,4}(?::[\da-f]{0,4}){2,7}(?:/\d+)?"
    r"|[a-z\d_.-]+/[a-z\d_.:/*+@-]*|.*@sha256:[\da-f]+"  # A relative path, a media type or an image.
)
_TECHNICAL = re.compile(
    r"(?:[:/._?&-]*\$(?:[a-z_][a-z\d_]*+|[A-Z_][A-Z\d_]*+|\d))++[:?-]*(?:[/.:][\w/.$-]*)?"  # Variables.
    r"|-X[a-z]{1,3}\d+[kmgKMG]?|-XX:[+-]?\w+|\d{4}-\d\d-\d\dT[\d:.+Z-]+|#[\da-fA-F]{6}"
    r"|(?:[a-z\d_-]*+[@:.]?%[a-zA-Z](?![a-z\d]))++(?:[./][\w./-]+)?|SIGUSR\d|(?:man:)?(?:org|com|io|net)\.[\w.]+"
    r"|(?:[~^]|[a-z][a-z\d_-]*[:@-])?v?\d+(?:\.\d+)+[a-z\d.+~-]*|(?:\d+(?:min|[dhms]))+|-p\d+:\d+"
    r"|(?=.*(?:AES|ECDH|CHACHA|NULL|MD5|X25519|sec[pt]\d|prime256))[\w:!+@-]+"  # Ciphers and curves.
)
_IDENTIFIER = re.compile(r"[a-z\d_./+-]+(?::[\w.-]+)?|[A-Z\d_.-]+")
_PASSWORD_SYMBOL = re.compile(r"[^\W_][!@#$%^&*?~]+[^\W_]|[^\W_][!#@]+$")
_RUN = re.compile(r"[^\W_]+")
_NUMBERED = re.compile(
    r"(?i)\d+(?:[kmgt]i?b?|[mun]?s|sec|min|[hdwyrxp]|xx|days?|hours?|weeks?|[kmg]?bit)?|0x[\da-f]{1,8}"
    r"|[a-z]{1,3}\d{1,2}[a-z]?|[a-z]+2[a-z]{2,}|utf8mb\d|(?:sha|aes|rsa|[hre]s|ed|x|cp|iso|rfc)\d{3,5}"
    r"|(?:apache|backend|base|blue|broker|cache|cluster|data|frontend|green|host|http|inet|jinja|kafka|latin|listen"
    r"|local|mail|mongo|mysql|node|oauth|pool|prod|proxy|psycopg|python|queue|redis|replica|ruby|server|shard"
    r"|site|socks|sqlite|sslv|stage|tlsv|tomcat|worker|zone)\d{1,2}|ipv[46][a-z]*"
)
"""The runs of letters and digits that are quantities or common technical names."""
_WORD_AND_NUMBER = re.compile(
    r"[A-Z][a-z]{2,}[-_.+]\d|\d[-_.][A-Z][a-z]{2}|[a-z]{4}(?<!http)[-_.]\d{3}"
)


def unknown_values(line: str) -> Iterator[re.Match[str]]:
    """Yield each word of ``line`` that is neither the name of a setting nor a harmless value."""
    name = ""
    for found in _TOKEN.finditer(line):
        word = found[0]
        is_name = (
            word.startswith("--")
            or word.endswith(":")
            or _ASSIGNMENT.match(line, found.end())
            or line.endswith(("<", "</"), 0, found.start())
        )
        if not (is_name or _is_harmless(name, word)):
            yield found
        elif is_name or (not name and word[0].isalpha()) or (word.isupper() and "_" in word):
            name = word
        elif "user" in name.lower():
            name = "password"  # A password often follows the name of a user.


def _is_harmless(name: str, word: str) -> bool:
    if len(word) < MIN_SECRET_CHARS or _LOCATION.fullmatch(word) or _TECHNICAL.fullmatch(word):
        return True
    if _IDENTIFIER.fullmatch(word) and announces_identifier(name, has_colon=":" in word):
        return True
    if _PASSWORD_SYMBOL.search(word) or _WORD_AND_NUMBER.search(word):
        return False
    return all(it.isalpha() or _NUMBERED.fullmatch(it) for it in _RUN.findall(word))
