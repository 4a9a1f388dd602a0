"""The host names and certificates in the configuration of a reverse proxy. Files are only read.

The names are candidates: discovery uses one only after the proxy has answered a request for it.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice, pairwise
from pathlib import Path
from typing import NamedTuple

from engine.config.discovery.settings_files import (
    MAX_FILES,
    MAX_SITES,
    files_matching,
    is_host_name,
    lines_in,
    sites_in,
)
from engine.core.net.host_names import is_address

MAX_CERTIFICATES = 32
MAX_DIRECTORIES = 8
"""Against which a relative path is resolved."""

_APACHE = (
    "/etc/apache2/apache2.conf",
    "/etc/httpd/conf/httpd.conf",
    "/usr/local/apache2/conf/httpd.conf",
)
_DEFAULT_FILES = {
    "caddy": ("Caddyfile", "/etc/caddy/Caddyfile"),
    "traefik": ("/etc/traefik/traefik.*", "~/.config/traefik.*", "traefik.*"),
    "haproxy": ("/etc/haproxy/haproxy.cfg", "/usr/local/etc/haproxy/haproxy.cfg"),
    "envoy": ("/etc/envoy/envoy.yaml",),
    "nginx": ("conf/nginx.conf", "/etc/nginx/nginx.conf", "/usr/local/nginx/conf/nginx.conf"),
    "openresty": ("conf/nginx.conf", "/usr/local/openresty/nginx/conf/nginx.conf"),
    "apache": _APACHE,
    "httpd": _APACHE,
}
_FILE_OPTIONS = ("-c", "-f", "-config", "--config", "--config-path", "--configfile")
_PROVIDER_OPTIONS = ("--providers.file.filename", "--providers.file.directory")
_PREFIX_OPTIONS = ("-p", "-d", "-C")
_CONFIGURATION = re.compile(r"Caddyfile|.*\.(?:conf|cfg|toml|ya?ml|json)")
_VALUE = r"""["']?([^\s;,'"{}]+)"""
_INCLUDE = re.compile(rf"(?:^|[\s;{{])(?:include\w*|import)\s+{_VALUE}", re.IGNORECASE)
_PROVIDER = re.compile(rf"\b(?:filename|directory)\s*[:=]\s*{_VALUE}")
"""Traefik's routes are in files of their own."""
_BASE = re.compile(rf"^(?:ServerRoot|crt-base)\s+{_VALUE}", re.MULTILINE)
_CERTIFICATE = re.compile(
    r"(?:^|[\s;{\"])(?:(?:ssl_certificate|SSLCertificateFile|crt|tls|load) +|(?:certFile|certificate)\"? *[:=] *"
    rf"|certificate_chain\"?:[\s{{\"]*filename\"?: *){_VALUE}"
)
_CADDY_STORAGE = re.compile(rf"storage\s+file_system\s+(?:\{{\s*root\s+)?{_VALUE}")
_CADDY_VARIABLE = re.compile(r"\{\$(\w+)(?::([^{}]*))?\}")
_ADDRESS = r"(?:https?://)?(?:localhost|[\w*-]+(?:\.[\w-]+)+|(?=:))(?::\d+)?"
_NAME_LISTS = tuple(
    re.compile(it, re.MULTILINE)
    for it in (
        rf"^({_ADDRESS}(?:[, \t]+{_ADDRESS})*),?[ \t]*\{{?$",  # A site of a Caddyfile.
        r"^(?:@\S+ +)?host +([^#\n]+)",  # A matcher of a Caddyfile.
        r"\bHost(?:SNI)?\(([^()\n]*)\)",  # Traefik.
        r"(?:hdr\w*\([Hh]ost\)|ssl_sni|ssl_fc_sni)\S* +([^}#\n]+)",  # HAProxy.
        r"\b(?:domains|server_names|host)\"?:\s*(\[[^\[\]]*\]|(?:- \S+(?:\n|$))+)",  # Envoy, Caddy's JSON.
        r"^ServerName +(\S+)",  # Apache allows a scheme and a port.
    )
)


class ProxyProcess(NamedTuple):
    """The program, arguments, environment and directories of a running reverse proxy."""

    program: str
    arguments: Sequence[str]
    environment: Mapping[str, str]
    directory: Path
    """Its working directory."""
    root: Path = Path("/")
    """Where its file system is visible from this process."""


class ProxySettings(NamedTuple):
    """The lines, site names and certificate paths in a reverse proxy's configuration."""

    lines: tuple[str, ...] = ()
    """They may contain passwords."""
    sites: tuple[str, ...] = ()
    certificates: tuple[str, ...] = ()
    """The paths of the certificates that it names or has stored."""


def read_proxy_settings(process: ProxyProcess) -> ProxySettings:
    """Read a reverse proxy's configuration, from the files on its command line or the default ones."""
    # nginx joins its arguments into one title.
    words = [it for text in process.arguments for it in re.split(r"[\s=]+", text)]
    options = [*pairwise(process.arguments), *pairwise(words)]
    # A daemon may have left the directory in which it was started.
    starts = [process.directory, Path(process.environment.get("PWD", process.directory))]
    bases = [it / value for key, value in options if key in _PREFIX_OPTIONS for it in starts]
    bases = [it for it in dict.fromkeys([*bases, *starts]) if it.is_absolute()]

    def named(keys: Iterable[str]) -> list[Path]:
        values = dict.fromkeys(value for key, value in options if key.lower() in keys)
        return [it for value in values for it in _configurations(process, bases, value)]

    rest = [*(named(_FILE_OPTIONS) or _default_files(process, bases)), *named(_PROVIDER_OPTIONS)]
    bases += [Path("/", it.parent.relative_to(process.root)) for it in rest[:1]]
    include = _PROVIDER if "traefik" in process.program.lower() else _INCLUDE
    lines: list[str] = []
    seen: set[Path] = set()
    while rest and len(seen) < MAX_FILES:
        if (file := rest.pop(0)) in seen:
            continue
        seen.add(file)
        own = [_expanded(it, process.environment) for it in lines_in(file)]
        lines += own
        bases = [*map(Path, _BASE.findall("\n".join(own))), *bases][:MAX_DIRECTORIES]
        beside = Path("/", file.parent.relative_to(process.root))
        for pattern in islice((it for line in own for it in include.findall(line)), MAX_FILES):
            rest += _configurations(process, [beside, *bases], pattern)
    text = "\n".join(lines)
    certificates = dict.fromkeys(islice(_certificates(process, bases, text), MAX_CERTIFICATES))
    sites = dict.fromkeys((*sites_in(lines), *_names(text)))
    return ProxySettings(tuple(lines), tuple(sites)[:MAX_SITES], tuple(map(str, certificates)))


def _expanded(line: str, environment: Mapping[str, str]) -> str:
    return _CADDY_VARIABLE.sub(lambda it: environment.get(it[1], it[2] or ""), line)


def _names(text: str) -> Iterator[str]:
    for pattern in _NAME_LISTS:
        for listed in pattern.findall(text):
            for word in re.split(r"[\s,`'\"\[\]\\]+", listed):
                name = re.sub(r"^https?://|:[\d*]+$", "", word)
                is_name = is_host_name(name) and not is_address(name)
                if is_name and ("." in name or name == "localhost"):
                    yield name


def _default_files(process: ProxyProcess, bases: Sequence[Path]) -> list[Path]:
    for word in re.split(r"[^a-z]+", process.program.lower()):
        for pattern in _DEFAULT_FILES.get(word, ()):
            path = pattern.replace("~", process.environment.get("HOME", ""))
            found = _configurations(process, bases, path)
            if found := [it for it in found if _CONFIGURATION.fullmatch(it.name)]:
                return found
    return []


def _configurations(process: ProxyProcess, bases: Sequence[Path], pattern: str) -> list[Path]:
    return _files(process, bases, pattern, _CONFIGURATION)


def _files(
    process: ProxyProcess, bases: Sequence[Path], pattern: str, wanted: re.Pattern[str]
) -> list[Path]:
    """Return the files that match ``pattern`` in the first of the given directories that has a match.

    If the pattern matches a directory, return the files in that directory whose names match a
    second pattern (``wanted``).
    """
    for base in bases:
        found: list[Path] = []
        for path in files_matching(process.root, str(base / pattern).lstrip("/")):
            with suppress(OSError):
                inside = files_matching(path, "*") if path.is_dir() else []
                files = [it for it in inside if wanted.fullmatch(it.name)] or [path]
                found += [it for it in files if it.is_file()]
        if found:
            return found[:MAX_FILES]
    return []


def _certificates(process: ProxyProcess, bases: Sequence[Path], text: str) -> Iterator[Path]:
    patterns = _CERTIFICATE.findall(text)[:MAX_CERTIFICATES]
    if "caddy" in process.program.lower():
        patterns += [f"{it}/certificates/*/*/*.crt" for it in _caddy_storage(process, text)]
    for pattern in patterns:
        yield from _files(process, bases, pattern, re.compile(r".*\.(?:pem|crt)"))


def _caddy_storage(process: ProxyProcess, text: str) -> list[str]:
    """Return the directories in which Caddy may store the certificates that it obtains."""
    home = process.environment.get("HOME", "/var/lib/caddy")
    data = process.environment.get("XDG_DATA_HOME") or f"{home}/.local/share"
    return _CADDY_STORAGE.findall(text)[:1] or [f"{data}/caddy", "caddy"]
