"""Read-only access to a program's config files, found from its arguments or its default path.

These files may contain passwords, so their lines are handled like environment variables and never
shown. Only site names and certificate paths may be shown.
"""

import re
from collections.abc import Iterable, Iterator
from glob import escape
from pathlib import Path, PurePath

from engine.observe.host import files

MAX_FILES = 200
MAX_BYTES = 256 << 10
MAX_SITES = 8
_FILE = re.compile(
    r"(?:^|[\s=(])([^\s=()]+\.(?:conf|cfg|cnf|ini|toml|ya?ml|json|properties))(?=$|[\s)])"
)
_INCLUDE = re.compile(r"(?:^|[\s;{])include\w*\s+['\"]?([^\s;'\"]+)", re.IGNORECASE)
"""nginx, Apache and Redis all use the ``include`` directive."""
_SITE = re.compile(r"(?:^|[\s;{])(?:server_name|ServerName|ServerAlias)\s+([^;#]+)")
_CERTIFICATE = re.compile(
    r"(?:^|[\s;{])(?:ssl_certificate|SSLCertificateFile|crt|tls)\s+['\"]?(/[^\s;'\"]+)"
)
"""The certificate directives of nginx, Apache, HAProxy and Caddy."""
_HOST = re.compile(r"[a-z0-9][a-z0-9-]*(?:\.[a-z0-9-]+)*", re.IGNORECASE)


def config_lines(
    arguments: Iterable[str], programs: Iterable[str], directory: Path
) -> Iterator[str]:
    """Yield the lines of the config files named in ``arguments``, or else of the defaults in /etc.

    Relative paths are resolved against the given directory, and includes are followed.
    """
    named = [directory / it for text in arguments for it in _FILE.findall(text)]
    usual = [Path("/etc", it, f"{it}.conf") for it in programs]
    rest = [it for it in named if files.is_file(it)] or usual
    seen: set[Path] = set()
    while rest and len(seen) < MAX_FILES:
        file = rest.pop(0)
        if file in seen:
            continue
        seen.add(file)
        for line in lines_in(file):
            yield line
            for pattern in _INCLUDE.findall(line):
                rest += files_matching(file.parent, pattern)


def files_matching(directory: Path, pattern: str) -> list[Path]:
    """Return the files that match an ``include`` pattern."""
    found = files.glob(PurePath(escape(str(directory)), pattern), hidden=True, recursive=True)
    return sorted(map(Path, found))[:MAX_FILES]


def lines_in(file: Path) -> Iterator[str]:
    """Yield the lines of ``file``, without comments and blank lines."""
    text = files.regular_text(file, MAX_BYTES) or ""
    for line in map(str.strip, text.splitlines()):
        if line and not line.startswith(("#", ";", "//")):
            yield line


def sites_in(lines: Iterable[str]) -> tuple[str, ...]:
    """Return the literal virtual host names in a web server's configuration."""
    found = (it for line in lines for named in _SITE.findall(line) for it in named.split())
    return tuple(dict.fromkeys(filter(is_host_name, found)))[:MAX_SITES]


def is_host_name(text: str) -> bool:
    """Check whether ``text`` is one host name, and not a wildcard or a pattern."""
    return _HOST.fullmatch(text) is not None


def certificates_in(lines: Iterable[str]) -> tuple[str, ...]:
    """Return the paths of the certificates that a web server's settings name."""
    return tuple(dict.fromkeys(it for line in lines for it in _CERTIFICATE.findall(line)))[
        :MAX_SITES
    ]
