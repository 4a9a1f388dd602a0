"""Finds the values in a line of configuration that are not known to be harmless. No I/O.

Harmless are keywords, numbers, versions, paths, addresses, references to variables, and the
identifiers that a setting's name announces. Anything else may be a password in an unknown format.
"""

import re
from collections.abc import Callable, Iterator

from engine.core.redaction.names import (
    MASK,
    MIN_SECRET_CHARS,
    announces_identifier,
    announces_value,
    looks_random,
    may_show_variable,
)
from engine.core.redaction.prose import is_technical

Hider = Callable[[str], str]
"""Returns what is shown in place of a value that is not known to be harmless."""

_TOKEN = re.compile(r"""[^\s"'`,;=<>(){}\[\]|\\]+""")
_ASSIGNMENT = re.compile(r"""["']?(?: *=(?![=\s"',;]*$)|:(?!\S))""")
_LOCATION = re.compile(
    r"[-+!@^~.:*]{0,3}/.*|(?:[a-z][a-z\d+.-]*:)+/.*"  # A path, or a URL whose credentials are masked.
    r"|@?[*.]{0,2}(?:[a-z\d_-]++[.@])++[a-z]{2,12}(?::[\w-]+)?(?:/.*)?"  # A host, a unit or a file.
    r"|@[a-z\d_.:/-]+|[a-z][a-z\d_.-]*:\d{2,5}(?:/.*)?|\d+(?:\.\d+){3}(?::\d+)?|[\da-f]{0,4}(?::[\da-f]{0,4}){2,7}(?:/\d+)?"
    r"|[a-z\d_.-]+/[a-z\d_.:/*@-]*(?:\+(?:json|xml|zip))?|.*@sha256:[\da-f]+"  # A relative path, a media type or an image.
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
_URL = re.compile(
    r"""(?<![\w+.-])(?P<scheme>[A-Za-z][\w+.-]{0,30}+)://(?P<rest>(?:(?![,;|][a-z+]{2,20}://)[^\s"'`])*)"""
)
_HOST = r"(?:[\w.${}*-]+|\[[\da-f:]+\])(?::(?:\d{1,5}|\$[\w{}]+))?"
_AUTHORITY = re.compile(rf"(?:{_HOST}(?:,{_HOST})*)?(?=[/?#;]|[,)\]}}\\]*$)")
_HOST_SCHEME = re.compile(
    r"(?i)(?:https?|wss?|h2c|tcp|udp|tls|ssl|grpcs?|s?ftps?|ssh|git|ldaps?|smtps?|imaps?|amqps?|mqtts?|nats|kafka|s3|gs"
    r"|postgres|postgresql|postgis|pgsql|mysql2?|mariadb|mssql|sqlserver|mongodb|rediss?|valkey|sentinel|memcached?|pyamqp"
    r"|clickhouse|elasticsearch|fcgi|uwsgi|ajp|balancer|plaintext|socks5h?|dns)(?:\+\w+)?"
)
"""In other URLs, such as those of Apprise, a token or a topic can stand in the host's place."""
_FILE_SCHEME = re.compile(r"(?i)(?:.*\+)?(?:file|unix|socket|sqlite3?|fd|npipe)")
_ROUTING = re.compile(
    r"(?i)\s*(?:\w+_pass|proxy\w*|rewrite\w*|redirect\w*|return|reverse_proxy|sethandler|error_page)\b"
)
"""A proxy's directive, whose URL has a route of the site."""
_ROUTE_KEY = re.compile(r"[a-z]\d+[a-z]|\d{4}|\?[^$]*$")
_SURE_HOST = re.compile(r"^$|^localhost$|\.[a-z]+$|:\d+$|^[\d.]+$")
_WITHOUT_SCHEME = re.compile(
    r"""(?<![^\s"'`,;=(\[|])(?P<host>(?:(?:[a-z\d-]++\.)++[a-z]{2,}+|\d++(?:\.\d++){3}|localhost)(?::\d++)?"""
    r"""|[a-z][a-z\d_-]*+:\d{2,5})(?P<path>/[^\s:@"'`,;=|]++)(?![:@])"""
)
"""An address as curl accepts it. An image has a tag, and a label a value, after its name."""
_REGISTRY = re.compile(
    r"(?:^|\.)(?:(?:docker|ghcr|gcr|quay|lscr|k8s|kubernetes|azurecr)\.io$|(?:registry|ecr|mcr)\.)"
)
_NO_ROUTE = re.compile(r"/(?:\d+(?:\.\d+){3}|tcp|udp|[a-z_-]+\.(?:conf|pem|crt|key|log|sock))")
"""A network's mask, a port's protocol, and a file in a directory that is named after a site."""
_ESCAPED = re.compile(r"""(?<![^\s"'])(?=[^\s"']*?\\/)[^\s"']++""")
"""A word whose slashes are escaped, as PHP writes JSON."""
_FILE_SYSTEM = re.compile(
    r"\W*/(?:etc|var|usr|opt|srv|home|root|run|dev|sys|proc|lib|mnt|media|tmp|nix|snap|data|app)/|.*releases?/|.*\w[:@]"
)
"""The paths and images in which operators and tools choose names such as ``nvme0n1``."""
_PATH_KEY = re.compile(r"(?<=/)(?=[A-Za-z\d]*?[A-Za-z]\d+[A-Za-z])[A-Za-z\d]{6,}+(?![\w.-])")


_USUAL_CHOICE = re.compile(
    r"(?i)staging|sandbox|preview|canary|nightly|hourly|weekly|monthly|verbose|strict|lenient|relaxed|compact|classic|modern"
    r"|medium|eleven|twelve|fifteen|twenty|thirty|hundred|english|german|french|spanish|gevent|eventlet|prefork|brotli"
    r"|journal|reboot|websecure|ondemand|everysec|deployment"
)
"""The values of settings that are not in the vocabulary of errors."""
_WORD_SETTING = re.compile(
    r"""(?P<head>(?<![\w.])(?P<name>[^\W\d][\w.-]*+)["'\]]*+\s*+(?::=|=>?|:(?=[\s"']))\s*+["']?)"""
    rf"""(?P<value>[^\W\d_]{{{MIN_SECRET_CHARS},}}+|\d{{{MIN_SECRET_CHARS},}}+)(?=["']?\s*+(?:[,;}}#]|/[/*]|$))"""
)


def is_harmless_variable(name: str, value: str) -> bool:
    """Check whether a variable may be shown. Under an unknown name, a word must be known and a long number round."""
    if not may_show_variable(name, value):
        return False
    if len(value) < MIN_SECRET_CHARS or announces_value(name, value):
        return True
    if value.isdecimal():
        return announces_identifier(name) or int(value) % 100 == 0 or int(value) % 1_024 == 0
    return not value.isalpha() or is_technical(value) or bool(_USUAL_CHOICE.fullmatch(value))


def mask_word_settings(line: str) -> str:
    """Mask each setting whose whole value is one word or number, if a variable would be masked."""

    def shown(found: re.Match[str]) -> str:
        name, value = found["name"], found["value"].lower()
        is_harmless = announces_identifier(name) or is_harmless_variable(name, value)
        return found[0] if is_harmless else found["head"] + MASK

    return _WORD_SETTING.sub(shown, line)


def mask_urls(text: str, hide: Hider = lambda _: MASK, *, is_variable: bool = False) -> str:
    """Reduce each URL to its scheme, host and port. Outside a variable, a path of known words stays too."""
    if "/" not in text:
        return text

    def unescaped(word: re.Match[str]) -> str:
        plain = word[0].replace("\\/", "/")
        shown = (
            mask_urls(plain, hide, is_variable=is_variable) if "\\/" not in plain else hide(plain)
        )
        return word[0] if shown == plain else shown.replace("/", "\\/")

    def without_scheme(found: re.Match[str]) -> str:
        is_name = not is_variable and (
            text.rstrip().endswith("{") or text.startswith("=", found.end())
        )
        if is_name or _REGISTRY.search(found["host"]) or _NO_ROUTE.fullmatch(found["path"]):
            return found[0]
        return found["host"] + _path(found["path"], hide, is_known)

    def is_known(path: str) -> bool:
        is_route = _ROUTING.match(text) and not _ROUTE_KEY.search(path.lower())
        return not is_variable and bool(is_route or is_technical(path))

    shown = _ESCAPED.sub(unescaped, text) if "\\/" in text else text
    shown = _URL.sub(lambda url: _origin(url, hide, is_known), shown) if "://" in shown else shown
    return _WITHOUT_SCHEME.sub(without_scheme, shown)


def _origin(url: re.Match[str], hide: Hider, is_known: Callable[[str], bool]) -> str:
    scheme, rest = url["scheme"], url["rest"]
    if _FILE_SCHEME.fullmatch(scheme) and "@" not in rest:
        path, mark, query = rest.partition("?")
        return f"{scheme}://{path}{mark}{query and hide(query)}"
    first = _AUTHORITY.match(rest)
    # A password may contain any character, and a path may contain "@".
    user, at, rest = ("", "", rest) if first and ":" not in first[0] else rest.rpartition("@")
    if (host := _AUTHORITY.match(rest)) is None or (first and at):
        return f"{scheme}://{hide(url['rest'])}"
    login = ":".join(it and hide(it) for it in user.split(":", 1)).replace(f"{MASK}:{MASK}", MASK)
    is_host = _HOST_SCHEME.fullmatch(scheme) or _SURE_HOST.search(host[0])
    path = _path(rest[host.end() :], hide, is_known)
    return f"{scheme}://{login}{at}{host[0] if is_host else hide(host[0])}{path}"


def _path(text: str, hide: Hider, is_known: Callable[[str], bool]) -> str:
    """Mask what follows a URL's host, except for a database's number and a known route."""
    path = text.rstrip(",;)]}\\")
    if re.fullmatch(rf"/?|/\d\d?|.{MASK}", path) or (is_known(path) and "=" not in path):
        return text
    route, mark, _ = path.partition("?")
    start = 1 + (len(route) if mark and is_known(route) else 0)
    return path[:start] + hide(path[start:]) + text[len(path) :]


def mask_unknown(line: str, hide: Hider = lambda _: MASK, name: str = "") -> str:
    """Mask what is not known to be harmless in a line of configuration, or in the value of ``name``."""
    line = _TOKEN.sub(lambda word: _without_path_keys(word[0], hide), mask_urls(line, hide))
    for found in reversed(list(unknown_values(line, name))):
        line = line[: found.start()] + hide(found[0]) + line[found.end() :]
    return re.sub(
        r"(?<!@sha256:)(?<![A-Za-z\d])[A-Za-z\d]+",
        lambda run: hide(run[0]) if looks_random(run[0]) and not _is_directive(run) else run[0],
        line,
    )


def _without_path_keys(word: str, hide: Hider) -> str:
    """Mask the segments of a route that mix letters and digits."""
    if "/" not in word or _FILE_SYSTEM.match(word):
        return word
    return _PATH_KEY.sub(lambda key: key[0] if _NUMBERED.fullmatch(key[0]) else hide(key[0]), word)


def _is_directive(run: re.Match[str]) -> bool:
    is_first = not run.string[: run.start()].strip() and run.string[run.end() :].strip()
    return run[0].isalpha() and bool(is_first or is_technical(run[0]))


def mask_words(value: str, hide: Hider, *, keeps_keywords: bool = True) -> str:
    """Mask each word of a value that may be a passphrase, except for locations and technical keywords."""

    def shown(found: re.Match[str]) -> str:
        word = found[0]
        is_keyword = word.startswith("-") or is_technical(word) or _TECHNICAL.fullmatch(word)
        is_keyword = is_keyword or re.fullmatch(r"[\d.:]{1,5}|[\d.]*:\d+|\$\w*", word)
        return (
            word
            if _LOCATION.fullmatch(word) or word == MASK or (keeps_keywords and is_keyword)
            else hide(word)
        )

    return re.sub(r"""\w+://\S+|<secret>|[^\s"'`,;=<>(){}\[\]|\\]+""", shown, value)


def unknown_values(line: str, name: str = "") -> Iterator[re.Match[str]]:
    """Yield each word of ``line`` that is neither the name of a setting nor a harmless value."""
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
        elif re.search(r"(?i)user|login", name):
            name = "password"  # A password often follows the name of a user.


def _is_harmless(name: str, word: str) -> bool:
    if len(word) < MIN_SECRET_CHARS or _LOCATION.fullmatch(word) or _TECHNICAL.fullmatch(word):
        return True
    if _IDENTIFIER.fullmatch(word) and announces_identifier(name, has_colon=":" in word):
        return True
    if name == "password" and word.isalpha():
        return is_technical(word)
    if _PASSWORD_SYMBOL.search(word) or _WORD_AND_NUMBER.search(word):
        return False
    return all(it.isalpha() or _NUMBERED.fullmatch(it) for it in _RUN.findall(word))
