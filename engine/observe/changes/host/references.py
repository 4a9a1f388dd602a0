"""Finds the paths that commands and configuration files refer to. No I/O."""

import posixpath
import re
from collections.abc import Iterator, Sequence

import msgspec

from engine.observe.topology.proxy.model import CERTIFICATE_SUFFIXES

SETTINGS_SUFFIXES = (
    ".conf", ".cfg", ".cnf", ".ini", ".toml", ".yaml", ".yml", ".properties", ".hcl", ".vcl",
    ".config", ".env",
)  # fmt: skip
APPLICATION_SETTINGS = (
    ".env", ".env.local", ".env.prod", ".env.production", ".env.production.local", ".htaccess",
    ".user.ini", "wp-config.php", "configuration.php", "LocalSettings.php", "gunicorn.conf.py",
    "uwsgi.ini", "local_settings.py", "config.*", "settings.*", "appsettings*.json",
    "application*.properties", "application*.y*ml", "config/*", "conf/*", "sites/*/settings*.php",
    "app/etc/env.php", "*/settings.py", "*/local_settings.py", "*/settings/*.py",
)  # fmt: skip
"""Where applications keep their settings, relative to their directory or document root."""
_CODE_SUFFIXES = (".json", ".xml", ".php", ".py", ".js", ".rb", ".exs", ".lua")
_NOT_SETTINGS = re.compile(
    r"^/(?:proc|sys|dev|run|var/run|var/log|var/cache)/|/(?:\.?cache|logs?|node_modules|\.git)/"
    r"|^/etc/(?:passwd|group|g?shadow|hosts|resolv\.conf|localtime|machine-id|ld\.so\.\w+)$"
    r"|(?:~|\.(?:log|pid|lock|sock|db|sqlite3?|rdb|aof|bak|old|orig|save|tmp|sw[a-p]|pyc|so|gz"
    r"|dpkg-\w+|ucf-\w+|rpm\w+|example|sample|dist))$|/nodes(?:-\d+)?\.conf$"
)
"""Data, logs, caches, editors' copies and files that the system or a server rewrites by itself."""
_COPY_SUFFIX = re.compile(
    r"(?:~|\.(?:bak|old|orig|save|dpkg-\w+|ucf-\w+|rpm\w+|example|sample|dist))$"
)
_FILE_OPTION = re.compile(
    r"(?i)-[cf]|-[\w.-]*(?:conf|config|configuration|settings|ini)(?:.?file)?"
)
_INCLUDE = re.compile(
    r"""(?im)(?:^|[;{])[ \t]*[!@.$]?(?:include\w*|import|(?:hba|ident)_file|aclfile)"""
    r"""(?:[ \t]*[=:][ \t]*|[ \t]+)['"]?([^\s;'"]+)"""
)
_ROOT = re.compile(r"""(?m)(?:^|[;{])[ \t]*(?:root|DocumentRoot)[ \t]+(?:\* )?['"]?([^\s;'"$]+)""")
_SERVER_ROOT = re.compile(r"""(?m)^[ \t]*ServerRoot[ \t]+['"]?([^\s'"]+)""")
_PHP = re.compile(r"fastcgi_pass|php_fastcgi|fcgi://")
_COMMENT = re.compile(r"(?m)^[ \t]*(?:;|//).*|(?:^|[ \t])#.*")
_SEPARATORS = re.compile(r"""[\s=(),;:'"&|]+""")


class References(msgspec.Struct, frozen=True, kw_only=True):
    """The paths in one configuration file, as they are written there."""

    includes: tuple[str, ...]
    certificates: tuple[str, ...]
    document_roots: tuple[str, ...]
    server_root: str
    passes_to_php: bool


def references_in(text: str) -> References:
    """Return the files and directories that a configuration file refers to outside its comments."""
    text = _COMMENT.sub("", text)
    return References(
        includes=tuple(_INCLUDE.findall(text)),
        certificates=tuple(it for it in _SEPARATORS.split(text) if is_certificate(it)),
        document_roots=tuple(_ROOT.findall(text)),
        server_root="".join(_SERVER_ROOT.findall(text)[:1]),
        passes_to_php=_PHP.search(text) is not None,
    )


def tokens_of(words: Sequence[str]) -> list[str]:
    """Split a command into the pieces that may be paths, also within ``sh -c`` and ``--option=``."""
    return [it for word in words for it in _SEPARATORS.split(word) if it]


def settings_arguments(words: Sequence[str]) -> Iterator[str]:
    """Yield the arguments of a command that may name configuration files."""
    tokens = tokens_of(words)
    for before, token in zip(tokens, tokens[1:], strict=False):  # noqa: RUF007
        is_named = _FILE_OPTION.fullmatch(before) and (
            len(before) > 2 or has_settings_suffix(token)
        )
        if (
            is_named
            or before in (".", "source")
            or token.endswith(SETTINGS_SUFFIXES)
            or token.startswith("/etc/")
            or is_variables_file(token)
        ):
            yield token


def has_settings_suffix(path: str) -> bool:
    """Check whether a file's name fits a format in which applications keep settings."""
    name = posixpath.basename(path)
    is_hidden = name == ".htaccess" or is_variables_file(name)
    return is_hidden or name.endswith(SETTINGS_SUFFIXES + _CODE_SUFFIXES)


def may_be_settings(path: str) -> bool:
    """Check that a path is not that of data, a log, a cache or a copy."""
    return _NOT_SETTINGS.search(path) is None


def may_be_included(path: str) -> bool:
    """Check whether a file that an ``include`` matches is settings. The server also loads a copy."""
    return may_be_settings(_COPY_SUFFIX.sub("", path))


def is_variables_file(path: str) -> bool:
    """Check whether a file's name shows that the file has ``NAME=value`` lines."""
    name = posixpath.basename(path)
    is_default = path.startswith(("/etc/default/", "/etc/sysconfig/"))
    return is_default or name.endswith(".env") or name.startswith(".env.") or name == "envvars"


def is_certificate(path: str) -> bool:
    """Check whether a file's name is that of a certificate or a private key."""
    return path.endswith(CERTIFICATE_SUFFIXES)


def absolute(directory: str, path: str) -> str:
    """Return ``path`` as seen from ``directory``, or "" if it is relative and the directory is unknown."""
    joined = posixpath.join(directory, path)
    return posixpath.normpath(joined) if joined.startswith("/") and "\0" not in joined else ""


def is_within(path: str, directory: str) -> bool:
    """Check whether ``path`` is ``directory`` or lies below it."""
    return f"{path}/".startswith(f"{directory.rstrip('/')}/")
