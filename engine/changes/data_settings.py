"""Tells whether a service's settings select where its data is stored. No I/O.

An unknown setting may name a database, a bucket or a directory. An edit is therefore known to leave
the data in place only if it changes quantities, switches and plain words of other settings.
"""

import re
from collections.abc import Iterable, Iterator
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

from engine.changes.observer import ContentFormat, Part
from engine.changes.statements import normalized, statements_of
from engine.core.integrations import Role, integration_of
from engine.core.types import ChangeKind
from engine.topology.mentions import DATABASE_PORTS, STORE_PORTS

MAX_CACHED_PARTS, MAX_SEARCHED_BYTES = 512, 32 << 10
"""Each report looks for the databases of all services, in this much of each file."""
_SETTINGS_KINDS = (
    ChangeKind.CONFIG,
    ChangeKind.ENVIRONMENT,
    ChangeKind.UNIT,
    ChangeKind.KUBERNETES,
)


class NamedDatabase(StrEnum):
    """The kind of database with a schema that a service's settings name."""

    NONE = ""
    SERVER = "server"
    FILE = "file"
    """An embedded database, whose schema is never compared."""


class _Setting(NamedTuple):
    section: str
    name: str
    values: tuple[str, ...]


def _words(alternatives: str) -> re.Pattern[str]:
    return re.compile(rf"(?<![a-z])(?:{alternatives})s?(?![a-z])")


_ABOUT_DATA = re.compile(
    r"data|stor(?:e|age)|sql|postgres|mongo|redis|maria|elastic|kafka|bucket|dir(?![a-z])|path|(?<![a-z])(?:db|pg)"
    r"|(?<![a-z])(?<!^http.)(?<!^server.)(?<!^app.)(?<!^web.)(?<!^host.)(?<=[a-z][_.-])port"
)
_NAMES_PLACE = _words(
    r"\w*db|dsn|ur[il]|host|hostname|addr|address|endpoint|node|cluster|shard|primary|master|replica"
    r"|directory|folder|file|filename|root|home|location|disk|volume|mount|upload|media|s3|blob|repo"
    r"|schema|table|collection|index|keyspace|namespace|prefix|suffix|queue|topic|stream|broker|vhost"
    r"|backend|driver|engine|adapter|provider|connection|target|destination|persist\w*|appendonly|save"
    r"|name|id|tenant|project|account|region|zone|env|environment|profile|stage|instance|setting|config"
)
_TUNES = _words(
    r"size|timeout|max\w*|min|minimum|limit|pool|retry|retries|interval|ttl|delay|level|worker|thread"
    r"|concurrency|memory|cpu|buffer|lifetime|debug"
)
_HOLDS_NO_DATA = re.compile(
    r"health|probe|(?<![a-z])(?:log(?:s|ging|file|config)?|listen|bind|port_bindings|exposed_ports|labels"
    r"|annotations|description|documentation|after|wants|requires|pidfile)(?![a-z])"
)
_SECRET = re.compile(r"(?:pass(?:word|wd)?|secret|token|key)$")
"""The undo of a secret has its own reason for approval."""
_SELECTS_BEHAVIOUR = re.compile(
    r"(?:mode|theme|lang|language|locale|currency|format|encoding|title|greeting|message|timezone|flags?)$"
)
_PLAIN = re.compile(r"[a-z]*|-?\d+(?:\.\d+)?(?:[a-z]{1,3}|%)?|--?[a-z][\w:+-]*")
_LOCATION = re.compile(r"[/\\@]|[a-z\d]:\d|\d\.\d+\.\d+\.\d|\.(?:db|sqlite3?)$")
_ASSIGNS = re.compile(
    r"(?:export|environment|env|define|const|set_env|(?:fastcgi|uwsgi|scgi)_param|\w+_env_var) (?=\S+ )"
)
_ROUTES_REQUESTS = re.compile(
    rb"(?im)^[ \t]*+(?:location [^\n{]{1,200}\{|(?:proxy_pass|fastcgi_pass|reverse_proxy|default_backend|<VirtualHost) [^=])"
)
_PORT = re.compile(r":(\d+)\b")
_COMMENT_LINE = re.compile(rb"(?m)^[ \t]*+[#;].*")
_DATABASE_FILE = re.compile(rb"sqlite3?(?:\+\w+)?:|\.(?:sqlite3?|db)(?![\w.])")
_DATABASE_SERVER = re.compile(
    rb"(?:postgres|postgis|pgsql|mysql|mariadb|mongodb|mssql|sqlserver|oracle)[\w+]{0,20}:/"
    rb"|(?:db|database|pg|postgres(?:ql)?|mysql|mongo)_{0,2}(?:host|server|addr|url|dsn|name)"
    + rb"|:(?:%b)\b"
    % b"|".join(b"%d" % port for port in sorted(DATABASE_PORTS))
)


def may_move_data(current: Part | None, saved: Part | None) -> bool:
    """Check whether the service may keep its data elsewhere after ``saved`` has replaced ``current``."""
    part = current or saved
    if part is None or not all(_has_settings(each) for each in (current, saved) if each):
        return False
    now, then = (set(_settings_of(each)) if each else set[_Setting]() for each in (current, saved))
    for own, others in ((now - then, then - now), (then - now, now - then)):
        other_values: dict[tuple[str, str], set[str]] = {}
        for other in others:
            other_values.setdefault((other.section, other.name), set()).update(other.values)
        for setting in own:
            if _may_select_data(setting, other_values.get((setting.section, setting.name))):
                return True
    return False


def named_database(parts: Iterable[Part]) -> NamedDatabase:
    """Return the kind of database that a service's variables, definition or configuration files name."""
    found = {
        _database_in(part.content[:MAX_SEARCHED_BYTES]) for part in parts if _has_settings(part)
    }
    in_order = (NamedDatabase.FILE, NamedDatabase.SERVER)
    return next((kind for kind in in_order if kind in found), NamedDatabase.NONE)


@lru_cache(MAX_CACHED_PARTS)
def _database_in(content: bytes) -> NamedDatabase:
    if _ROUTES_REQUESTS.search(content):
        return NamedDatabase.NONE
    content = _COMMENT_LINE.sub(b"", content.lower())
    if _DATABASE_FILE.search(content):
        return NamedDatabase.FILE
    return NamedDatabase.SERVER if _DATABASE_SERVER.search(content) else NamedDatabase.NONE


def _has_settings(part: Part) -> bool:
    return (
        part.kind in _SETTINGS_KINDS
        and part.format is not ContentFormat.SECRET
        and b"\0" not in part.content[:MAX_SEARCHED_BYTES]
    )


def _is_proxy_file(part: Part) -> bool:
    if part.kind is not ChangeKind.CONFIG or part.name.endswith(".php"):
        return False
    names = f"{part.service} {part.name} {part.restore.get('validate', '')}".lower()
    return bool(_ROUTES_REQUESTS.search(part.content)) or any(
        integration_of(word.removesuffix("file").removesuffix("ctl"), Role.PROXY)
        for word in re.findall(r"[a-z\d]+", names)
    )


def _settings_of(part: Part) -> Iterator[_Setting]:
    """Yield a part's settings. Of a proxy's, only those that can lead to a data store count."""
    if part.format is ContentFormat.VARIABLES:
        for line in part.content.decode(errors="replace").splitlines():
            name, is_set, value = line.strip().partition("=")
            if is_set and not name.startswith("#"):
                last_word = normalized(name).rpartition(" ")[2]
                yield _Setting("", last_word, (value.strip("\"' ").lower(),))
        return
    is_proxy_file = _is_proxy_file(part)
    for statement in statements_of(part.content):
        assignment = _ASSIGNS.match(statement.text)
        ports = {int(port[:5]) for port in _PORT.findall(statement.text)}
        if is_proxy_file and not assignment and ports.isdisjoint(STORE_PORTS):
            continue
        name, *values = statement.text[assignment.end() if assignment else 0 :].split() or [""]
        section = "" if assignment or is_proxy_file else " ".join(statement.parents[-2:])
        if assignment and len(values) % 2:  # A unit sets several variables on one line.
            words = (name, *values)
            for index in range(0, len(words), 2):
                yield _Setting("", words[index], words[index + 1 : index + 2])
        else:
            yield _Setting(section, name, tuple(values))


def _may_select_data(setting: _Setting, other_values: set[str] | None) -> bool:
    """Judge a setting that only one version has. ``other_values`` are its values in the other version."""
    name = setting.name
    if _HOLDS_NO_DATA.search(f"{setting.section} {name}") and not _ABOUT_DATA.search(name):
        return False
    if other_values is None and _LOCATION.search(name) and not setting.values:
        return True  # An item of a list.
    changed = [
        (word, before)
        for word, before in zip(setting.values or ("",), (name, *setting.values), strict=False)
        if other_values is None or word not in other_values
    ]
    for word, before in changed:
        # In a command line, an option names the word that follows it.
        label = before if before.startswith("--") else name
        if _SECRET.search(label) or (
            _HOLDS_NO_DATA.search(label) and not _ABOUT_DATA.search(label)
        ):
            continue
        if _LOCATION.search(word):
            return True
        if _TUNES.search(before):
            continue
        is_about_data = any(
            _ABOUT_DATA.search(text) or _NAMES_PLACE.search(text)
            for text in (label, setting.section, word if word.startswith("--") else "")
        )
        if is_about_data or not (_PLAIN.fullmatch(word) or _SELECTS_BEHAVIOUR.search(label)):
            return True
    return False
