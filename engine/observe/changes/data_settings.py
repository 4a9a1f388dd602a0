"""Tells whether a service's settings select where its data is stored. No I/O.

An unknown setting may name a database, a bucket or a directory. An edit is therefore known to leave
the data in place only if it changes quantities, switches and a few settings that are known by name.
"""

import re
from collections.abc import Iterable, Iterator
from enum import StrEnum
from functools import lru_cache
from itertools import pairwise, zip_longest
from typing import NamedTuple

from engine.core.integrations import Role, integration_of
from engine.core.types import ChangeKind
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.statements import Statement, normalized, statements_of
from engine.observe.topology.mentions import DATABASE_PORTS, STORE_PORTS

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


def _words(alternatives: str) -> re.Pattern[str]:
    return re.compile(rf"(?<![a-z])(?:{alternatives})s?(?![a-z])")


_ABOUT_DATA = re.compile(
    r"data|stor(?:e|age)|sql|postgres|mongo|redis|maria|elastic|kafka|bucket|dir(?![a-z])|path|(?<![a-z])(?:db|pg)"
    r"|(?<![a-z])(?<!^http.)(?<!^server.)(?<!^app.)(?<!^web.)(?<!^host.)(?<=[a-z][_.-])port"
)
_NAMES_LOCATION = _words(
    r"\w*db|dsn|ur[il]|host|hostname|addr|address|endpoint|node|cluster|shard|primary|master|replica"
    r"|directory|folder|file|filename|root|home|location|disk|volume|mount|upload|media|s3|blob|repo"
    r"|schema|table|collection|index|keyspace|namespace|prefix|suffix|queue|topic|stream|broker|vhost"
    r"|backend|driver|engine|adapter|provider|connection|target|destination|persist\w*|appendonly|save"
    r"|name|id|tenant|project|account|region|zone|env|environment|profile|stage|instance|setting|config"
)
_TUNES = _words(
    r"size|timeout|max\w*|min|minimum|limit|pool|retry|retries|interval|ttl|delay|level|worker|thread"
    r"|concurrency|memory|cpu|buffer|lifetime|connections"
)
_NO_DATA_SECTION = re.compile(
    r"healthcheck|(?:liveness|readiness|startup)_probe|labels|annotations|log_config|restart_policy"
    r"|port_bindings|exposed_ports"
)
_NO_DATA_SETTING = re.compile(
    r"(?:access_|error_)log(?:_?file)?|log_?file|health_?check_(?:url|path)|pid_?file"
    r"|(?:listen|bind)(?:_addr|_address|_port)?|description|documentation|after|wants|requires"
    r"|restart|image_pull_policy"
)
_SECRET = re.compile(r"(?:pass(?:word|wd)?|secret|token|key)$")
"""The undo of a secret has its own reason for approval."""
_DELETES_DATA = re.compile(
    r"^(?!.*(?:cache|session|token|cookie|dns|conn|alive|idle)).*?(?<![a-z])"
    r"(?:retention|retain|keep|expir\w*|ttl|age|days?|weeks?|months?|years?|history|quota|backups?|copies"
    r"|rotate|rotation|prun\w*|purge|clean\w*|delete|drop|remove|evict\w*|reset|wipe|truncate|seed|dry_?run)(?![a-z])"
)
"""A period, a count or a switch by which a service may delete what it has stored."""
_SELECTS_BEHAVIOUR = re.compile(
    r"(?:mode|theme|lang|language|locale|currency|format|encoding|title|greeting|message|timezone|tz|level|flags?)$"
)
_QUANTITY = re.compile(r"(?i)-?\d+(?:\.\d+)?(?:[a-z]{1,3}|%)?")
_SWITCH = re.compile(r"(?i)true|false|yes|no|on|off|enabled|disabled")
_OPTION = re.compile(r"--?[A-Za-z][\w.:+-]*")
_COMMANDS = frozenset({"exec_start", "exec", "cmd", "entrypoint", "command"})
_PROGRAM = "program of a command"
_LOCATION = re.compile(r"[/\\@]|[a-z\d]:\d|\d\.\d+\.\d+\.\d|\.(?:db|sqlite3?)$")
_ASSIGNS = re.compile(
    r"(?i)(?:export|environment|env|define|const|set_env|(?:fastcgi|uwsgi|scgi)_param|\w+_env_var) (?=\S+ )"
)
_ROUTES_REQUESTS = re.compile(
    rb"(?im)^[ \t]*+(?:location [^\n{]{1,200}\{|(?:proxy_pass|fastcgi_pass|reverse_proxy|default_backend|<VirtualHost) [^=])"
)
_PORT = re.compile(r":(\d+)\b")
_COMMENT_LINE = re.compile(rb"(?m)^[ \t]*+[#;].*")
_DATABASE_FILE = re.compile(
    rb"sqlite|\.(?:duck)?db(?![\w.])|(?:db|database)[_.-]?(?:path|file|dir)"
    rb"|(?:db|database)[\"']?[ \t]*+[=:][ \t\"']*+\.?/(?!/)"
)
_DATABASE_SERVER = re.compile(
    rb"database|sql|connection_?string|adapter|jdbc:|pg_{0,2}(?:host|server|addr|url|dsn|name)"
    rb"|postg(?:res|is)|mongo|oracle|clickhouse|cassandra"
    rb"|(?<!redis.)(?<!\d)db(?:host|name|(?![a-z\d]))[\w.-]{0,40}+[\"']?[ \t]*+[=:,]"
    + rb"|:(?:%b)\b"
    % b"|".join(b"%d" % port for port in sorted(DATABASE_PORTS))
)


def may_move_data(current: Part | None, saved: Part | None) -> bool:
    """Check whether the service may keep its data elsewhere after ``saved`` has replaced ``current``."""
    part = current or saved
    if part is None or not all(_has_settings(each) for each in (current, saved) if each):
        return False
    now, then = _values_in(current), _values_in(saved)
    for setting in now.keys() | then.keys():
        for words in _changed_words(now.get(setting, []), then.get(setting, [])):
            if not _is_harmless(setting, words):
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


def _values_in(part: Part | None) -> dict[_Setting, list[str]]:
    """Return the words of each setting's values, in their order and as written."""
    found: dict[_Setting, list[str]] = {}
    read = _variables_of if part and part.format is ContentFormat.VARIABLES else _settings_of
    for setting, word in read(part) if part else ():
        found.setdefault(setting, []).append(word)
    return found


def _variables_of(part: Part) -> Iterator[tuple[_Setting, str]]:
    for line in part.content.decode(errors="replace").splitlines():
        name, is_set, value = line.strip().partition("=")
        if is_set and not name.startswith("#"):
            yield _Setting("", normalized(name).rpartition(" ")[2]), value.strip("\"' ")


def _settings_of(part: Part) -> Iterator[tuple[_Setting, str]]:
    """Yield each word with its setting. Of a proxy's, only those that can lead to a data store count."""
    is_proxy_file = _is_proxy_file(part)
    statements = [*statements_of(part.content, keeps_case=True), Statement((), "")]
    for (parents, text), following in pairwise(statements):
        assignment = _ASSIGNS.match(text)
        ports = {int(port[:5]) for port in _PORT.findall(text)}
        if is_proxy_file and not assignment and ports.isdisjoint(STORE_PORTS):
            continue
        words = text[assignment.end() if assignment else 0 :].split() or [""]
        name = normalized(words[0])
        keys = [] if assignment or is_proxy_file else [normalized(key) for key in parents]
        if any(map(_NO_DATA_SECTION.fullmatch, (*keys, name.partition(".")[0]))):
            continue
        section = " ".join(keys[-2:])
        if assignment and not len(words) % 2:  # A unit sets several variables on one line.
            for variable, value in zip(words[::2], words[1::2], strict=True):
                yield _Setting("", normalized(variable)), value
        elif name.startswith("-"):
            yield from _arguments(_Setting(section, ""), words)
        elif words[1:]:
            yield from _arguments(_Setting(section, name), words[1:])
        elif (
            not parents and re.fullmatch(r"[a-z-]+", name) and following.parents[-1:] != (text,)
        ):  # A directive without a value.
            yield _Setting("", name), ""
        elif following.parents[-1:] != (text,):  # An item of a list, which opens no block.
            yield from _arguments(_Setting(section, keys[-1] if keys else ""), words)


def _arguments(setting: _Setting, words: list[str]) -> Iterator[tuple[_Setting, str]]:
    """Yield the words of a value. In a command line, an option names the word that follows it."""
    for before, word in pairwise(("exec", *words)):
        if _OPTION.fullmatch(word):
            yield setting._replace(name=normalized(word).lstrip("-").replace("-", "_")), ""
        elif _OPTION.fullmatch(before):
            yield setting._replace(name=normalized(before).lstrip("-").replace("-", "_")), word
        elif setting.name in _COMMANDS and before == "exec" and word.isalpha():
            yield setting._replace(name=_PROGRAM), word
        else:
            yield setting, word


def _changed_words(now: list[str], then: list[str]) -> Iterator[list[str]]:
    """Yield the words of both versions for each position at which they differ."""
    for old, new in zip_longest(now, then):
        if old != new:
            yield [word for word in (old, new) if word]


def _is_harmless(setting: _Setting, words: list[str]) -> bool:
    """Check whether exchanging ``words`` is known to leave the data in place."""
    name = setting.name
    if name == _PROGRAM or _SECRET.search(name) or _NO_DATA_SETTING.fullmatch(name):
        return True
    if any(map(_LOCATION.search, words)) or _DELETES_DATA.search(name):
        return False
    # One valid version shows the setting's type. The other may be the mistake.
    is_quantity = any(map(_QUANTITY.fullmatch, words))
    if _is_tuning(name) and (is_quantity or not words):
        return True
    if name.endswith(("log_level", "debug")):
        return True
    if _suggests_store(name) or _suggests_store(setting.section):
        return False
    is_switch = not words or any(map(_SWITCH.fullmatch, words))
    return is_quantity or is_switch or bool(_SELECTS_BEHAVIOUR.search(name))


def _is_tuning(name: str) -> bool:
    """Check for a name such as ``db_pool_size``. In ``worker_db``, the last word decides."""
    last_word = re.split(r"[_.-]", name)[-1]
    if _TUNES.search(last_word):
        return True
    return bool(_TUNES.search(name)) and last_word != "port" and not _suggests_store(last_word)


def _suggests_store(name: str) -> bool:
    return bool(_ABOUT_DATA.search(name) or _NAMES_LOCATION.search(name))
