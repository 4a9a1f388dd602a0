"""The options and programs in supervisord's configuration files. No I/O."""

import posixpath
import re
from collections.abc import Collection, Mapping

from engine.observe.changes.host.launch import Launch, split_words

_OPTION = re.compile(r"^(\w+)[ \t]*[=:](.*(?:\n[ \t]+\S.*)*)", re.MULTILINE)
_COMMENT = re.compile(r"^[ \t]*[;#].*\n?|[ \t][;#].*", re.MULTILINE)
_ASSIGNMENT = re.compile(r"""(\w+)=("[^"]*"|'[^']*'|[^,\s]*)""")
_PROGRAM_TYPES = ("program", "fcgi-program", "eventlistener")


def options_of(section: str, path: str, names: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the options of a section of the file ``path``, with ``%(here)s`` and ``names`` expanded."""
    known = {"here": posixpath.dirname(path), **(names or {})}
    return {
        key.lower(): re.sub(r"%\((\w+)\)s", lambda it: known.get(it[1], it[0]), value.strip())
        for key, value in _OPTION.findall(_COMMENT.sub("", section))
    }


def program_section(program: str, sections: Collection[str]) -> str:
    """Return the name of the section that defines ``program`` or ``group:program``, or ""."""
    group, _, process = program.rpartition(":")
    # With numprocs, the processes are numbered and their group has the program's name.
    for name in (process, group, re.sub(r"[-_]?\d+$", "", process)):
        for kind in _PROGRAM_TYPES:
            if f"{kind}:{name}" in sections:
                return f"{kind}:{name}"
    return ""


def parse_program(name: str, section: str, path: str) -> Launch:
    """Return how a program is started, given its section in the file ``path``."""
    options = options_of(section, path, {"program_name": name.partition(":")[2]})
    assignments = _ASSIGNMENT.findall(options.get("environment", ""))
    return Launch(
        commands=(split_words(options.get("command", "")),),
        directory=options.get("directory", ""),
        user=options.get("user", ""),
        variables={key: value.strip("'\"") for key, value in assignments},
    )
