"""The settings files of a program, as far as its arguments or its usual place name them: they are read only.

Passwords are in them too. So their lines go where those of an environment go, and nowhere else; only the
names of web sites and the paths of their certificates may be told.
"""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

__all__ = ["certificates_in", "is_host_name", "lines_of", "sites_in"]

MOST_FILES = 200
MAX_BYTES = 256 << 10
MOST_SITES = 8
_FILE = re.compile(
    r"(?:^|[\s=(])([^\s=()]+\.(?:conf|cfg|cnf|ini|toml|ya?ml|json|properties))(?=$|[\s)])"
)
_INCLUDE = re.compile(r"(?:^|[\s;{])include\w*\s+['\"]?([^\s;'\"]+)", re.IGNORECASE)
"""nginx, Apache and Redis have the same word for it."""
_SITE = re.compile(r"(?:^|[\s;{])(?:server_name|ServerName|ServerAlias)\s+([^;#]+)")
_CERTIFICATE = re.compile(
    r"(?:^|[\s;{])(?:ssl_certificate|SSLCertificateFile|crt|tls)\s+['\"]?(/[^\s;'\"]+)"
)
"""The directives of nginx, Apache, HAProxy and Caddy."""
_HOST = re.compile(r"[a-z0-9][a-z0-9-]*(?:\.[a-z0-9-]+)*", re.IGNORECASE)


def lines_of(arguments: Iterable[str], programs: Iterable[str], folder: Path) -> Iterator[str]:
    """What the settings say that ``arguments`` name from ``folder``, or else those where a package puts them."""
    named = [folder / it for text in arguments for it in _FILE.findall(text)]
    usual = [Path("/etc", it, f"{it}.conf") for it in programs]
    rest = [it for it in named if it.is_file()] or usual
    seen: set[Path] = set()
    while rest and len(seen) < MOST_FILES:
        file = rest.pop(0)
        if file in seen:
            continue
        seen.add(file)
        for line in lines_in(file):
            yield line
            for pattern in _INCLUDE.findall(line):
                rest += files_matching(file.parent, pattern)


def files_matching(folder: Path, pattern: str) -> list[Path]:
    """The files that an ``include`` means."""
    root, rest = (Path("/"), pattern.lstrip("/")) if pattern.startswith("/") else (folder, pattern)
    try:
        return sorted(root.glob(rest))[:MOST_FILES]
    except (ValueError, OSError, NotImplementedError):
        return []


def lines_in(file: Path) -> Iterator[str]:
    """The lines of ``file`` that are no comments."""
    try:
        with file.open("rb") as opened:
            text = opened.read(MAX_BYTES).decode(errors="replace")
    except OSError:
        return
    for line in map(str.strip, text.splitlines()):
        if line and not line.startswith(("#", ";", "//")):
            yield line


def sites_in(lines: Iterable[str]) -> tuple[str, ...]:
    """The hosts as which a web server answers, where its settings spell them out."""
    found = (it for line in lines for named in _SITE.findall(line) for it in named.split())
    return tuple(dict.fromkeys(filter(is_host_name, found)))[:MOST_SITES]


def is_host_name(text: str) -> bool:
    """Check whether ``text`` is one host name, and not a wildcard or a pattern."""
    return _HOST.fullmatch(text) is not None


def certificates_in(lines: Iterable[str]) -> tuple[str, ...]:
    """Return the paths of the certificates that a web server's settings name."""
    return tuple(dict.fromkeys(it for line in lines for it in _CERTIFICATE.findall(line)))[
        :MOST_SITES
    ]
