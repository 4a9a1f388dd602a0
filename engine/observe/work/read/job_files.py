"""Reads the script, the log, the output and the lock of a job.

Any user can write a job that names any path, so a file counts only if the job's user can read it.
"""

import glob
import os
import posixpath
import re
import stat
from collections.abc import Iterator
from contextlib import suppress

from engine.observe.checks.datastores.consumers import worker_command
from engine.observe.host import files, kernel
from engine.observe.host.access import has_access
from engine.observe.host.logs import read_log
from engine.observe.host.processes import all_pids, name_of, open_files
from engine.observe.host.users import user_with_name
from engine.observe.walk.log_times import dated
from engine.observe.work.log_lines import last_messages, reports_work
from engine.observe.work.model import MAX_RUN_LINES, JobDefinition, JobLock, WrittenFile
from engine.observe.work.outputs import SLACK_MS
from engine.observe.work.read.waits import started_ms
from engine.observe.work.scripts import (
    expanded,
    final_condition,
    mentions_in,
    program_of,
    working_directory,
)

MAX_SCRIPT_BYTES, MAX_LOG_BYTES = 64 << 10, 16 << 10
MAX_DIRECTORIES, MAX_ENTRIES, MAX_FILES = 8, 4_096, 128
WORK_LINES = 10
_TEST = re.compile(r"(?:^|[;&|(] *)(?:if|case|test|\[\[?) (?!-x )")
_SOURCED = re.compile(r"(?m)(?:^|[;&] *)(?:\.|source) +(/[\w./-]+)")


class JobFiles:
    """The files that one version of a job names."""

    def __init__(self, definition: JobDefinition) -> None:
        """Read the job's script."""
        self._user, variables = user_with_name(definition.job.user), definition.variables
        self._command = expanded(definition.command, variables)
        self._directory = working_directory(self._command, definition.directory)
        word = program_of(definition.command, variables)
        path = posixpath.normpath(posixpath.join(self._directory, word))
        if "/" not in word and not files.is_file(path):
            path = files.which(word, variables.get("PATH", os.defpath)) or ""
        # Any other word may be a password.
        self.program = path if "/" in word or files.is_file(path) else ""
        script = self._text(self.program)
        sourced = map(self._text, _SOURCED.findall(f"{self._command}\n{script}")[:2])
        script = expanded("\n".join((*sourced, script)), variables)
        self.mentions = mentions_in(self._command, script, self._directory)
        self.condition = final_condition(self._command) or final_condition(script)
        self.is_conditional = bool(final_condition(self._command) or _TEST.search(self._command))
        """Whether the command may end without running its program."""
        commands = re.split(r"[\n;&|<>]", f"{self._command}\n{script}")
        workers = (worker_command(command.split()) for command in commands)
        self.worker = next((found for found in workers if found and not found.is_scheduler), None)
        """The worker of a job queue that the job starts."""

    def _can_access(self, path: str, mode: int = os.R_OK) -> bool:
        with suppress(OSError, ValueError):
            return self._user is not None and has_access(self._user, path, mode)
        return False

    def _text(self, path: str) -> str:
        with suppress(OSError):
            if (
                path
                and self._can_access(path)
                and b"\0" not in (data := read_log(path, MAX_SCRIPT_BYTES, 0))
            ):
                return data.decode(errors="replace")
        return ""

    def defect(self) -> str:
        """Return why the command cannot be executed. One with a condition is not judged."""
        first = re.match(r"\s*(?:cd +\S+ *&& *)?(\.?/[\w./@+-]+)(?: |$)", self._command)
        if first is None or self._user is None or "*" in self._directory:
            return ""
        path = posixpath.normpath(posixpath.join(self._directory, first[1]))
        try:
            mode = stat.S_IMODE(files.status(path).st_mode)
            if not has_access(self._user, path, os.X_OK):
                return f"its user has no permission to execute {path} (mode {mode:04o})"
        except OSError as error:
            return f"{path} does not exist" if isinstance(error, FileNotFoundError) else ""
        if re.match(r"#!.*\r\n", self._text(path)):
            return f"{path} has Windows line endings"
        return ""

    def _matching(self, pattern: str) -> Iterator[WrittenFile]:
        """Yield the files that match. Of several matching directories, only the last names count."""
        directory, name = posixpath.split(pattern)
        if re.search(r"[?\[]", pattern) or "*" in posixpath.dirname(directory):
            return
        parents = files.glob(directory, MAX_ENTRIES) if "*" in directory else [directory]
        newest = sorted(parents)[-MAX_DIRECTORIES:]
        for path in (
            it for at in newest for it in files.glob(f"{glob.escape(at)}/{name}", MAX_ENTRIES)
        ):
            found = files.status_or_none(path, follow=False)
            if found and stat.S_ISREG(found.st_mode):
                yield WrittenFile(found.st_mtime_ns // 1_000_000, found.st_size, path)

    def outputs(self) -> tuple[WrittenFile, ...] | None:
        """Return the newest files that the job may have written, or None if there are too many."""
        named = (it for it in self.mentions.paths if it != self.program)
        parents = dict.fromkeys(
            it if files.is_directory(it) else posixpath.dirname(it) for it in named
        )
        found = list[WrittenFile]()
        for directory in list(parents)[:MAX_DIRECTORIES]:
            fixed = posixpath.dirname(f"{directory}/".partition("*")[0])
            if (
                fixed != "/"
                and directory.count("*") < 2
                and self._can_access(fixed, os.R_OK | os.W_OK)
            ):
                if len(listed := list(self._matching(f"{directory}/*"))) >= MAX_ENTRIES // 2:
                    return None
                found += (it for it in listed if self.mentions.names_file(it.path))
        return tuple(sorted(it for it in found if it.path != self.program)[-MAX_FILES:])

    def _newest_log(self, pattern: str) -> WrittenFile | None:
        log = max(self._matching(pattern), default=None) if pattern.count("*") < 3 else None
        return log if log is not None and self._can_access(log.path) else None

    def logged_ms(self, pattern: str) -> int:
        """Return when a log was last written, or 0 if its last lines report no finished work."""
        with suppress(OSError):
            if log := self._newest_log(pattern):
                lines = read_log(log.path, MAX_LOG_BYTES).decode(errors="replace").splitlines()
                return log.at_ms if any(map(reports_work, lines[-WORK_LINES:])) else 0
        return 0

    def output_of(self, since_ms: int, pattern: str, sizes: dict[str, int]) -> list[str]:
        """Return what a run has logged since a time. ``sizes`` has each log's size then, and is updated."""
        if (log := self._newest_log(pattern)) is None:
            return []
        before, sizes[pattern] = sizes.get(pattern, 0), log.size
        if log.at_ms + SLACK_MS < since_ms:
            return []
        is_appended = before < log.size and not re.search(
            rf"(?<!>)> ?{re.escape(pattern)}", self._command
        )
        length = log.size - before if is_appended and "*" not in pattern else log.size
        with suppress(OSError):
            text = read_log(log.path, min(length, MAX_LOG_BYTES)).decode(errors="replace")
            lines = text.splitlines()[-MAX_RUN_LINES:]
            if before:
                return lines
            span_s = (log.at_ms - since_ms + SLACK_MS) / 1_000
            return last_messages([it.text for it in dated(lines, 0, span_s)])
        return []

    def lock(self) -> JobLock | None:
        """Return the job's lock, if a process holds it or if it has been left behind."""
        for path in self.mentions.locks:
            found = files.status_or_none(path, follow=False)
            if found is None or not self._can_access(path, os.F_OK):
                continue
            since_ms = found.st_mtime_ns // 1_000_000
            if pid := self._owner(path, found.st_ino, since_ms):
                if not path.endswith(".pid") or self.mentions.removes_lock:
                    return JobLock(path, since_ms, f"{name_of(pid)} (process {pid})")
            elif self.mentions.removes_lock:
                return JobLock(path, since_ms)
        return None

    def _owner(self, path: str, inode: int, since_ms: int) -> int:
        if f":{inode} " in kernel.text("locks"):
            # The table names the process that took the lock, which a child may have outlived.
            real = files.real_path(path)
            return next(
                (it for it in all_pids() if any(at.target == real for at in open_files(it))), 0
            )
        written = re.match(r"\s*(\d{1,7})\b", self._text(path) or self._text(f"{path}/pid"))
        pid = int(written[1]) if written else 0
        # A process that is newer than the file has only got the same number.
        return pid if pid and 0 < started_ms(pid) <= since_ms + SLACK_MS else 0
