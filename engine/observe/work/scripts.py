"""Finds the paths that a job's command and script name. Nothing is executed. No I/O.

A path is only a candidate. The times at which its files change decide whether it is the job's.
"""

import posixpath
import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

MAX_PATHS, MAX_VARIABLES, MAX_VALUE_CHARS = 32, 200, 300
MAX_EXPANSIONS, MAX_LINE_CHARS = 500, 1_000
MAX_WILDCARDS = 4
_ADDED_SUFFIXES = ("gz", "xz", "bz", "zst", "gpg")
"""A compressor adds its own suffix to the name that a script gives."""
_COMMENT = re.compile(r"(?m)^[ \t]*#.*")
_SUBSTITUTION = re.compile(r"\$\([^()\n]{0,200}\)|`[^`\n]{0,200}`")
_ASSIGNMENT = re.compile(r"""(?<![^\s;])([A-Za-z_]\w{0,60}) ?= ?["']?([^\s;"']{1,300})""")
_WHOLE_ASSIGNMENT = re.compile(r"""(?<![\w-])[\w-]+=(?:\\.|'[^']*'|"(?:\\.|[^"\\])*"|[^\s;&|])*""")
_USER_OPTION = re.compile(r"\b(?:sudo|runuser)(?: -[A-Za-z])* -\w?u \S+")
_FLOCK = re.compile(r"(?:/usr)?(?:/bin/)?\bflock(?: +(?:-[\w=.-]+|[\d.]+(?= )))* +[^\s;&|)]+")
"""The program, its options and its file, which can have any name."""
_VARIABLE = re.compile(r"\$\{(\w+)(?::?[-=]([^}\n]{0,200}))?\}|\$(\w+)")
_PATH = re.compile(r"(?<![\w/.:*}-])/[\w.@+-][\w./@+*-]{0,300}")
_REDIRECTION = re.compile(r"(>>|2>|&>|tee -a |>) ?([\w./@+*-]{1,300})( 2>&1)?")
_LOG = re.compile(r"^/var/log/|/logs?/|[._-](?:log|err|out)(?:\.|$)")
_LOCK = re.compile(r"(?i)(?:[./_-](?:f?lock|lck)(?:file|dir|\.d)?|\.pid|\.running)$|/lock/.")
_REMOVAL = re.compile(
    r"(?i)\b(?:rm|rmdir|unlink\w*|remove)\b[^;&\n]{0,200}(?:lo?ck|pid|running)|(?:lock|pid)\w{0,20}\.unlink"
)
_DATABASE = re.compile(r"(?!.*(?:backup|dump)).*/[^/\d]*\.(?:db|sqlite3?)(?:-\w+)?")
"""Most jobs only read such a file, while an application writes it."""
_KERNEL_LOCK = re.compile(r"(?i)flock|lockf\b|fcntl|filelock")
_SYSTEM = re.compile(r"/(?:dev|proc|sys|etc|usr|s?bin|lib\w*)(?:/|$)")
_WRAPPER = re.compile(
    r"(?:ba|da|z)?sh|env|exec|nice|ionice|flock|timeout|chronic|nohup|sudo|run-one|time"
    r"|(?:python|php|perl|ruby|node)[\d.]*|[-\d].*|.*=.*|!|if|then|else|\w+-cat"
)
_PREPARATION = frozenset({"cd", "test", "[", ".", "source", "sleep", "umask", "export", "command"})
_CONDITION = re.compile(
    r"(?:^|[;&(] *)(?:! *)?(?:/usr)?(?:/bin/)?"
    r"(?:(?:\[\[?|test) (?!-x )|\(\(|(?:expr|grep|pgrep|pidof|on_ac_power)\b"
    r"|[^;&|]{1,50} is-active )[^;&]{0,300}&&(?:[^;{]|\{[^{}]{0,300}\})*;?$"
)
"""A test without effects before ``&&``. One for the program itself fails only if something is broken."""


class Mentions(NamedTuple):
    """The paths in a job's text. ``*`` stands for a part that is computed."""

    paths: tuple[str, ...] = ()
    logs: tuple[str, ...] = ()
    locks: tuple[str, ...] = ()
    words: frozenset[str] = frozenset()
    removes_lock: bool = False
    """Whether the existence of a file is the lock, so that a killed run leaves the lock behind."""
    file_names: frozenset[tuple[str, ...]] = frozenset()
    """The words of each name with an extension, wherever its directory is."""

    def spells_out(self, path: str) -> bool:
        """Check whether the text has a file's directory and name, with only its numbers computed."""
        own = _name_words(path)
        return any(_matches(path, it) and _name_words(it) == own for it in self.paths)

    def names_file(self, path: str) -> bool:
        """Check whether the text has a file's name or can compose it, so that the job may write it."""
        own, directory = _name_words(path), posixpath.dirname(path)
        is_data = not (
            _LOG.search(path)
            or _LOCK.search(path)
            or path in self.logs
            or _DATABASE.fullmatch(path)
        )
        if not (is_data and own) or own[-1] in ("tmp", "part"):
            return False
        if own in self.file_names or any(_matches(path, it) for it in self.paths):
            return True
        # A text that spells out its files in this directory has the words of another by chance.
        spelled = (_name_words(it) for it in self.paths if posixpath.dirname(it) == directory)
        return self.words.issuperset(own) and not any(len(words) > 1 for words in spelled)


def _name_words(path: str) -> tuple[str, ...]:
    words = re.findall(r"[a-z]{2,}", posixpath.basename(path).lower())
    return tuple(word for word in words if word not in _ADDED_SUFFIXES)


def _matches(path: str, pattern: str) -> bool:
    if pattern.count("*") > MAX_WILDCARDS or pattern.endswith("*"):
        return False
    stem, _, suffix = path.rpartition(".")
    is_compressed = suffix.rstrip("2") in _ADDED_SUFFIXES
    return fnmatchcase(path, pattern) or (is_compressed and fnmatchcase(stem, pattern))


def expanded(text: str, variables: Mapping[str, str], *, keeps_assignments: bool = True) -> str:
    """Return a script without comments and quotation marks, and with the values of its variables."""
    values = dict(variables)

    def value_of(found: re.Match[str]) -> str:
        return (values.get(found[1] or found[3]) or found[2] or "*")[:MAX_VALUE_CHARS]

    text = _SUBSTITUTION.sub("*", _COMMENT.sub("", text))
    text = re.sub(r"(?<![^\s=>])~/", "$HOME/", text)
    for name, value in _ASSIGNMENT.findall(text)[:MAX_VARIABLES]:
        values[name] = _VARIABLE.sub(value_of, value)
    text = text if keeps_assignments else _WHOLE_ASSIGNMENT.sub("", text)
    return re.sub("[\"']", "", _VARIABLE.sub(value_of, text, MAX_EXPANSIONS))


def working_directory(command: str, directory: str) -> str:
    """Return the directory in which the program of an expanded command runs."""
    found = re.match(r"\s*cd +([^\s;&]+)", command)
    return posixpath.join(directory, found[1][:MAX_VALUE_CHARS]) if found else directory


def program_of(command: str, variables: Mapping[str, str]) -> str:
    """Return the script or program that does the work of a command. An assignment may be a password."""
    command = _USER_OPTION.sub("", expanded(command, variables, keeps_assignments=False))
    for part in re.split(r"&&|\|\||[;|]", _FLOCK.sub("", command)):
        words = re.split(r"\d?>", part)[0].strip(" ({})").split()
        if words and words[0] not in _PREPARATION:
            own = (it for it in words if not _WRAPPER.fullmatch(posixpath.basename(it)))
            if found := next((it for it in own if not _LOCK.search(it)), ""):
                return found
    return ""


def final_condition(text: str) -> str:
    """Return the test whose failure makes an expanded script exit with 1, as in ``[ -s a ] && load``."""
    lines = text.replace("\\\n", " ").strip().splitlines()
    found = _CONDITION.search(lines[-1].strip()[:MAX_LINE_CHARS]) if lines else None
    return found[0].partition(" &&")[0] if found else ""


def mentions_in(command: str, script: str, directory: str) -> Mentions:
    """Return what an expanded command and its expanded script name."""
    text = f"{command}\n{script}"
    logs, written = list[str](), list[str]()
    for found in _REDIRECTION.finditer(text):
        path = posixpath.join(directory, found[2])
        is_log = _LOG.search(path) or found[3] or found[1] in ("2>", "&>")
        if is_log or found.start() < len(command):
            (logs if is_log else written).append(path)
    named = dict.fromkeys(map(posixpath.normpath, (*written, *_PATH.findall(text))))
    paths = [it for it in named if not _SYSTEM.match(it)][:MAX_PATHS]
    return Mentions(
        tuple(it for it in paths if not (_LOG.search(it) or _LOCK.search(it))),
        tuple(it for it in dict.fromkeys(logs) if not _SYSTEM.match(it))[:2],
        tuple(it for it in paths if _LOCK.search(it) and "*" not in it),
        frozenset(re.findall(r"[a-z]{2,}", text.lower())),
        bool(_REMOVAL.search(text)) and not _KERNEL_LOCK.search(text),
        frozenset(_name_words(it) for it in re.findall(r"[\w.*+@-]+", text) if "." in it),
    )
