"""Parses the stack dumps of py-spy, jcmd and PHP-FPM, and groups identical stacks. No I/O."""

import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import cache

import msgspec
from msgspec.structs import replace

from engine.observe.checks.evidence.model import StackFrame, StackGroup

PY_SPY, JCMD, SLOW_LOG = "py-spy", "jcmd", "PHP-FPM slow log"
MAX_FRAMES = 64
"""Maximum number of calls kept of one stack. The outermost ones are dropped."""
MAX_GROUPS = 12
MAX_NAME_CHARS = 160
SLOW_LOG_WINDOW_S = 120
"""Older entries of a slow log say nothing about the present."""

_PYTHON_LIBRARY = re.compile(r"^<|/(site|dist)-packages/|/lib(64)?/python\d")
_JAVA_FRAME = re.compile(r"\s+at ([^\s(]+)\((?:[^/)]*/)*([^:)]*)(?::(\d{1,9}))?\)")
_JAVA_LIBRARY = re.compile(
    r"(javax?|jakarta|jdk|sun|kotlinx?|scala|okhttp3|okio|reactor|com\.(sun|mysql|zaxxer|google)"
    r"|io\.(netty|undertow|grpc)|org\.(apache|eclipse|hibernate|postgresql|springframework))\."
)
_PHP_HEADER = re.compile(r"\[(\d\d-\w{3}-\d{4} [\d:]{8})\]\s+\[pool [^\]]*\] pid (\d{1,9})")
_PHP_FRAME = re.compile(r"\[0x[0-9a-f]+\] (\S+?)\(\) (.+):(\d{1,9})$")


class ThreadStack(msgspec.Struct, frozen=True):
    """The stack of one thread, innermost call first."""

    tool: str
    pid: int
    frames: tuple[StackFrame, ...]


class _PythonFrame(msgspec.Struct):
    name: str
    filename: str
    line: int
    short_filename: str | None = None


class _PythonThread(msgspec.Struct):
    frames: list[_PythonFrame]


def parse_py_spy(output: bytes, pid: int) -> list[ThreadStack]:
    """Return the stacks in the output of ``py-spy dump --json``.

    Raises:
        ValueError: The output is not a dump.
    """

    def frame(it: _PythonFrame) -> StackFrame:
        # The outermost <module> is the launcher, such as bin/gunicorn, which explains nothing.
        is_launcher = it.name == "<module>" and not it.filename.endswith(".py")
        is_library = is_launcher or bool(_PYTHON_LIBRARY.search(it.filename))
        return StackFrame(it.name, it.short_filename or it.filename, it.line, is_library)

    threads = msgspec.json.decode(output, type=list[_PythonThread])
    return [ThreadStack(PY_SPY, pid, tuple(map(frame, it.frames))) for it in threads if it.frames]


def parse_thread_print(output: str, pid: int) -> list[ThreadStack]:
    """Return the stacks in the output of ``jcmd PID Thread.print``."""
    stacks: list[ThreadStack] = []
    # The report of a deadlock repeats the stacks of its threads.
    for block in output.partition("\nFound one Java-level deadlock")[0].split('\n"')[1:]:
        frames = tuple(
            StackFrame(it[1], it[2], int(it[3] or 0), bool(_JAVA_LIBRARY.match(it[1])))
            for it in map(_JAVA_FRAME.match, block.splitlines())
            if it
        )
        stacks += [ThreadStack(JCMD, pid, frames)] if frames else []
    return stacks


def parse_slow_log(text: str) -> list[ThreadStack]:
    """Return the newest stack of each worker in the last minutes of a PHP-FPM slow log."""
    newest: dict[int, tuple[datetime, ThreadStack]] = {}
    for block in text.split("\n\n"):
        if header := _PHP_HEADER.search(block):
            frames = tuple(
                StackFrame(it[1], "/".join(it[2].split("/")[-3:]), int(it[3]), "/vendor/" in it[2])
                for it in map(_PHP_FRAME.match, block.splitlines())
                if it
            )
            with suppress(ValueError):
                # The log has no time zone, so its times are only compared with each other.
                at = datetime.strptime(f"{header[1]} +0000", "%d-%b-%Y %H:%M:%S %z")
                newest[int(header[2])] = (at, ThreadStack(SLOW_LOG, int(header[2]), frames))
    if not newest:
        return []
    since = max(at for at, _ in newest.values()) - timedelta(seconds=SLOW_LOG_WINDOW_S)
    return [stack for at, stack in newest.values() if at >= since and stack.frames]


def group_stacks(
    stacks: Iterable[ThreadStack], redact: Callable[[str], str]
) -> tuple[StackGroup, ...]:
    """Group identical stacks and redact them. The largest groups in application code come first."""
    members: dict[tuple[str, tuple[StackFrame, ...]], list[int]] = {}
    for stack in stacks:
        members.setdefault((stack.tool, stack.frames[:MAX_FRAMES]), []).append(stack.pid)
    groups = sorted(
        (
            StackGroup(tool=tool, frames=frames, threads=len(pids), pids=tuple(sorted(set(pids))))
            for (tool, frames), pids in members.items()
        ),
        key=_rank,
    )

    @cache
    def cleaned(frame: StackFrame) -> StackFrame:
        function, file = (redact(it[-MAX_NAME_CHARS:]) for it in (frame.function, frame.file))
        return replace(frame, function=function, file=file)

    return tuple(replace(it, frames=tuple(map(cleaned, it.frames))) for it in groups[:MAX_GROUPS])


def _rank(group: StackGroup) -> tuple[bool, bool, int]:
    at = application_frame(group)
    # A thread whose only own code is the program's entry point is usually a server's idle loop.
    is_entry = at is None or group.frames[at].function.rpartition(".")[2] in ("<module>", "main")
    return at is None, is_entry, -group.threads


def application_frame(group: StackGroup) -> int | None:
    """Return the position of the innermost call in the application's own code, or None."""
    return next((at for at, it in enumerate(group.frames) if not it.is_library), None)
