"""Masks the arguments of scheduled commands, where a password has no name or known form. No I/O."""

import re
from fnmatch import fnmatchcase

from engine.core.redaction import MASK
from engine.observe.changes.machine.subjects import JOB_FILES, USER_CRONTABS
from engine.observe.changes.machine.system_files import SYSTEM_FILES

_OPERATORS = frozenset({"&&", "||", "|", ";"})
_WORD = re.compile(r"""(?:"(?:\\.|[^"\\])*+"?|'[^']*+'?|\\.?|[^\s"'\\])++""")
_PATH_OR_REDIRECTION = re.compile(r"(?:[\d&]?>>?)?(?:/[\w./-]*|&\d)?")


def without_arguments(path: str, line: str) -> str:
    """Return a line of the host's file ``path``. Of a job, only the schedule, programs and paths stay."""
    head = re.match(pattern, line) if (pattern := _before_command(path)) else None
    if head is None:
        return line
    shown, is_program = list[str](), True
    for word in _WORD.findall(line, head.end()):
        is_plain = word in _OPERATORS or _PATH_OR_REDIRECTION.fullmatch(word)
        if is_plain or (is_program and " " not in word):
            shown.append(word)
        elif shown[-1:] != [MASK]:
            shown.append(MASK)
        is_program = word in _OPERATORS
    return head[0] + " ".join(shown)


def _before_command(path: str) -> str:
    """Return the pattern of the text before a command in the file ``path``, or "" if it has no jobs."""
    schedule = r"(?:@\w+|[\d*~]\S*(?: \S+){4}) "
    for files in SYSTEM_FILES.all.values():
        for directory, pattern in files.before_command.items():
            if path.startswith(directory):
                return pattern
    if path == "/etc/anacrontab":
        return r"[@\d]\w* \S+ \S+ "
    if any(fnmatchcase(path, it) for it in USER_CRONTABS):
        return schedule
    return rf"{schedule}\S+ " if any(fnmatchcase(path, it) for it in JOB_FILES) else ""
