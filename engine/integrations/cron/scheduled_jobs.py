"""Lists the cron jobs of this machine with their runs."""

import posixpath
import re
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from itertools import pairwise

from msgspec.structs import replace

from engine.integrations.cron.log import CronLog, run_key
from engine.integrations.cron.read.daemon import (
    Daemon,
    find_daemon,
    has_run_since_boot,
    running_jobs,
)
from engine.integrations.cron.read.messages import (
    mailed_lines,
    read_messages,
    read_rotated_messages,
    tagged_lines,
)
from engine.integrations.cron.read.tables import LOCAL_TIME, read_entries, read_zone, table_files
from engine.integrations.cron.refusals import CronMessage, Refusals
from engine.integrations.cron.tables import CronEntry, due_times
from engine.observe.host import clock, files, identity
from engine.observe.host.readings import NotRecordedError
from engine.observe.host.users import NOBODY, user_with_name
from engine.observe.walk.errors import LoggedError, quoted
from engine.observe.work.model import (
    MAX_RUN_LINES,
    MAX_RUNS,
    START_GRACE_MS,
    JobDefinition,
    JobRun,
    ScheduledJob,
    with_skips,
)
from engine.observe.work.read.waits import started_ms
from engine.observe.work.scripts import program_of

SETTLE_MS = 4_000
"""A run counts as ended only this long after its start, so that its messages have arrived."""
MAX_CLOCK_STEP_MS, MAX_POLL_GAP_MS = 30_000, 60_000
RELOAD_MS = 75_000
"""cron looks for changed tables at each full minute."""
_PROGRAMS = ("/usr/sbin/cron", "/usr/sbin/crond", "/usr/bin/crond")


class CronSource:
    """Reads the tables when they change, and the log only then and when a job is due or has ended."""

    units: tuple[str, ...] = ("cron.service", "crond.service", "cronie.service")

    def __init__(self) -> None:
        self._versions: dict[str, int] = {}
        self._edited_ms: dict[str, int] = {}
        self._entries: dict[str, CronEntry] = {}
        self._others: dict[str, CronEntry] = {}
        """For each table, a line that is no periodic job."""
        self._known_ms: dict[tuple[str, str], int] = {}
        """Since when each entry is known to exist."""
        self._daemon: Daemon | None = None
        self._zone: tzinfo = UTC
        self._times: dict[tuple[str, str], list[int]] = {}
        self._log, self._log_ms, self._log_error = CronLog(), 0, ""
        self._polled_ms = self._offset_ms = self._awake_ms = self._daemon_ms = 0
        self._is_debian = True

    def read(self, now_ms: int) -> Sequence[JobDefinition]:
        """Return the jobs of all tables that this user can read."""
        is_installed = any(map(files.exists, _PROGRAMS))
        self._read_tables()
        jobs = {
            name: it for name, it in self._entries.items() if is_installed or not it.is_packaged
        }
        if not (jobs or (is_installed and self._others)):
            return ()
        if (daemon := find_daemon(self._daemon)) != self._daemon or not self._polled_ms:
            self._daemon, self._times = daemon, {}
            self._zone = read_zone(daemon.zone if daemon else "")
            self._read_first_refusals(now_ms)
        self._daemon_ms = now_ms if daemon else self._daemon_ms
        self._note_clock(now_ms)
        self._read_runs(now_ms)
        self._polled_ms = now_ms
        for path, line in self._others.items():
            if self._stands_for_table(line, now_ms):
                name = _plain_name(path)
                jobs[f"{name}-table" if name in jobs else name] = line
        return [self._definition(name, it, now_ms) for name, it in jobs.items()]

    def _read_tables(self) -> None:
        found = table_files()
        versions = {path: it.st_ctime_ns // 1_000_000 for path, it in found.items()}
        if versions != self._versions:
            self._is_debian = files.exists("/etc/debian_version")
            entries = list(read_entries(found, is_debian=self._is_debian))
            self._entries = dict(_named([it for it in entries if it.schedule]))
            self._others = {it.path: it for it in reversed(entries) if not it.schedule}
            self._edited_ms = {path: it.st_mtime_ns // 1_000_000 for path, it in found.items()}
            self._versions, self._times = versions, {}
            self._known_ms = {
                _identity(it): self._known_ms.get(_identity(it), versions[it.path])
                for it in entries
            }

    def _read_first_refusals(self, now_ms: int) -> None:
        """Read a daemon's own messages, which may be much older than the last runs in the log."""
        daemon, now = self._daemon, datetime.fromtimestamp(now_ms / 1_000, self._zone)
        self._log.refusals = Refusals(daemon.pid if daemon else 0)
        if daemon is None:
            return
        since_ms, messages = daemon.started_ms - SETTLE_MS, list[CronMessage]()
        # The reading of the runs reports an unreadable log.
        with suppress(OSError, NotRecordedError):
            messages = read_messages(since_ms, now, daemon.pid)
            if not messages or messages[0].at_ms > daemon.started_ms + SETTLE_MS:
                messages[:0] = read_rotated_messages(daemon.pid, since_ms, now)
        for message in messages:
            self._log.refusals.add(message)

    def _note_clock(self, now_ms: int) -> None:
        """Note the boot, a resume or a step of the clock. No start is expected before it."""
        offset_ms = (clock.time_ns() - clock.monotonic_ns()) // 1_000_000
        if not self._polled_ms:
            was_suspended = clock.uptime_s() - clock.monotonic_s() > MAX_CLOCK_STEP_MS / 1_000
            self._awake_ms = now_ms if was_suspended else started_ms(1) or offset_ms
        elif abs(offset_ms - self._offset_ms) > MAX_CLOCK_STEP_MS:
            self._awake_ms, self._times, self._log_ms = now_ms, {}, min(self._log_ms, now_ms)
        self._offset_ms = offset_ms

    def _due(self, entry: CronEntry, now_ms: int) -> list[int]:
        """Return an entry's last due times, followed by its next one."""
        # Debian's cron has no time zone for a single table.
        key = (entry.schedule, "" if self._is_debian else entry.variables.get("CRON_TZ", ""))
        times = self._times.get(key)
        if times is None or (times and times[-1] <= now_ms):
            zone = read_zone(key[1]) if key[1] else self._zone
            times = self._times[key] = [
                it for count in (-MAX_RUNS, 1) for it in due_times(key[0], zone, now_ms, count)
            ]
        return times

    def _runs(self, entry: CronEntry) -> list[JobRun]:
        return self._log.runs.get(run_key(entry.user, entry.command), [])

    def _is_awaited(self, entry: CronEntry, now_ms: int) -> bool:
        due_ms = max(self._due(entry, now_ms)[:-1], default=0)
        has_run = any(it.started_ms >= due_ms for it in self._runs(entry)[-1:])
        return not has_run and self._log_ms <= due_ms + 4 * START_GRACE_MS

    def _read_runs(self, now_ms: int) -> None:
        runs = (it for own in self._log.runs.values() for it in own)
        has_news = any(it.pid and not _is_alive(it) for it in runs)
        has_news |= any(self._log_ms - RELOAD_MS < it <= now_ms for it in self._versions.values())
        if has_news or any(self._is_awaited(it, now_ms) for it in self._entries.values()):
            now = datetime.fromtimestamp(now_ms / 1_000, self._zone)
            try:
                self._log.add(read_messages(max(0, self._log_ms - SETTLE_MS), now))
                self._log_error = ""
            except OSError as error:
                self._log_error, self._log.first_ms = error.strerror or str(error), 0
            self._log_ms = now_ms
            self._end_runs(now_ms)
            for it in running_jobs(self._daemon) if self._daemon else ():
                self._log.start(*it)

    def _end_runs(self, now_ms: int) -> None:
        """Complete the runs whose process has gone, with the output that cron or a logger has got."""
        entries = {run_key(it.user, it.command): it for it in self._entries.values()}
        daemon, mail = self._daemon, None
        for key, runs in self._log.runs.items():
            ended = [
                it
                for it in runs
                if it.pid and now_ms - it.started_ms >= SETTLE_MS and not _is_alive(it)
            ]
            lines = list[tuple[int, str]]()
            if ended and (entry := entries.get(key)) and not entry.is_packaged:
                mail = (
                    list(mailed_lines(self._polled_ms - MAX_POLL_GAP_MS)) if mail is None else mail
                )
                uid = (user_with_name(entry.user) or NOBODY).uid
                lines = tagged_lines(entry.command, uid, ended[0].started_ms)
                lines += ((at_ms, text) for of, at_ms, text in mail if of == key)
            for run in ended:
                index = runs.index(run)
                own = [text for at_ms, text in lines if _writer(runs, at_ms) is run]
                logs_failures = (
                    daemon and daemon.log_level & 4 and daemon.started_ms < run.started_ms
                )
                # A pipe into a logger has the logger's status.
                is_success = logs_failures and not self._log_error and "|" not in key
                runs[index] = replace(
                    run,
                    pid=0,
                    ended_ms=now_ms if now_ms - self._polled_ms < MAX_POLL_GAP_MS else 0,
                    failure=run.failure or ("" if is_success else None),
                    lines=tuple(own[-MAX_RUN_LINES:]) or run.lines,
                )
            runs[:] = with_skips(runs) if ended else runs

    def _definition(self, name: str, entry: CronEntry, now_ms: int) -> JobDefinition:
        driver = entry if entry.line else self._driver(entry)
        times = self._due(driver, now_ms) if driver else []
        runs = self._runs(driver) if driver else []
        if not entry.line:  # The status and the output of run-parts are those of all its scripts.
            since_ms = self._known_ms[_identity(entry)]
            runs = [replace(it, failure=None, lines=()) for it in runs if it.started_ms > since_ms]
        remark = self._why_unseen(driver, times)
        missed = [] if remark and self._daemon else self._missed(entry, times, runs, now_ms)
        last_ms = runs[-1].started_ms if runs else 0
        if not (remark or missed) and 0 < last_ms < max(times[:-1], default=0) < self._awake_ms:
            remark = "its last run was left out, because the machine was off"
        first_ms = runs[0].started_ms - START_GRACE_MS if runs else now_ms
        job = ScheduledJob(
            name=name,
            origin=f"{entry.path}:{entry.line}" if entry.line else entry.path,
            schedule=entry.schedule or "no valid schedule",
            user=entry.user,
            is_packaged=entry.is_packaged,
            period_ms=min((b - a for a, b in pairwise(times)), default=0),
            next_ms=times[-1] if times and self._daemon else 0,
            runs=tuple(runs),
            earlier_ms=tuple(it for it in times[:-1] if it < first_ms),
            missed=len(missed),
            obstacle=self._refusal(entry, missed, now_ms)
            or entry.obstacle
            or self._obstacle(entry, missed, now_ms),
            remark=remark,
            next_command=shlex.join(("cat", "-n", entry.path)) if self._daemon else "pgrep -a cron",
        )
        home = entry.variables.get("HOME") or identity.expand_home(f"~{entry.user}")
        return JobDefinition(job, entry.command, {"HOME": home, **entry.variables}, home)

    def _driver(self, script: CronEntry) -> CronEntry | None:
        """Return the entry that runs a periodic script, unless it leaves that to anacron."""
        directory, has_anacron = posixpath.dirname(script.path), files.exists("/usr/sbin/anacron")
        drivers = (it for it in self._entries.values() if it.line and directory in it.command)
        return next((it for it in drivers if not (has_anacron and "anacron" in it.command)), None)

    def _why_unseen(self, entry: CronEntry | None, times: Sequence[int]) -> str:
        if entry is None or not times:
            return "not checked: its start times cannot be computed"
        if self._log_error:
            return f"not checked: cron's log cannot be read ({self._log_error})"
        if not (entry.is_logged and self._log.first_ms) or (
            self._daemon and not self._daemon.log_level & 1
        ):
            return "not checked: cron does not log its starts"
        zone = files.status_or_none(LOCAL_TIME, follow=False)
        is_daily = entry.schedule.split()[1:2] != ["*"]
        if is_daily and zone and self._daemon and zone.st_mtime * 1_000 > self._daemon.started_ms:
            return "not checked: the time zone was set after cron started; restart cron"
        return ""

    def _missed(
        self, entry: CronEntry, times: Sequence[int], runs: Sequence[JobRun], now_ms: int
    ) -> list[int]:
        since_ms = max(
            self._awake_ms + START_GRACE_MS,
            # cron may need a minute to notice a new entry.
            self._known_ms[_identity(entry)] + 60_000,
            self._log.first_ms,
            self._daemon.started_ms if self._daemon else self._daemon_ms,
            *(it.started_ms for it in runs[-1:]),
        )
        return [it for it in times if since_ms < it < now_ms - START_GRACE_MS]

    def _obstacle(self, entry: CronEntry, missed: Sequence[int], now_ms: int) -> str:
        if self._daemon is None:
            is_booting = now_ms - self._awake_ms < START_GRACE_MS
            with suppress(NotRecordedError):
                is_booting = is_booting and not has_run_since_boot()
            is_restart = is_booting or now_ms - self._daemon_ms < START_GRACE_MS
            return "" if is_restart else "the cron daemon is not running"
        message = self._log.refusals.of_start(entry.user, missed[-1]) if missed else None
        return f"cron reports {quoted(LoggedError(message.text))}" if message else ""

    def _refusal(self, entry: CronEntry, missed: Sequence[int], now_ms: int) -> str:
        """Quote the daemon's refusal of an entry's table, unless the entry has started since."""
        found = self._log.refusals.of_table(entry.path, self._edited_ms[entry.path])
        if found is None:
            return ""
        # The log does not show which of several entries with one command has started.
        runs = self._runs(entry)
        is_unique = sum(self._runs(it) is runs for it in self._entries.values()) == 1
        if is_unique and any(run.started_ms >= found.message.at_ms for run in runs):
            return ""
        if found.is_whole:
            return f"cron ignores {entry.path}: {quoted(LoggedError(found.message.text))}"
        if missed or not self._due(entry, now_ms):
            return f"cron ignores a line of {entry.path}: {quoted(LoggedError(found.message.text))}"
        return ""

    def _stands_for_table(self, line: CronEntry, now_ms: int) -> bool:
        """Check whether cron has refused something in a line's table that no job reports."""
        if not self._refusal(line, (), now_ms):
            return False
        jobs = (it for it in self._entries.values() if it.path == line.path)
        found = self._log.refusals.of_table(line.path, self._edited_ms[line.path])
        return not any((found and found.is_whole) or self._refusal(it, (), now_ms) for it in jobs)


def _identity(entry: CronEntry) -> tuple[str, str]:
    return entry.schedule, run_key(entry.user, entry.command)


def _writer(runs: Sequence[JobRun], at_ms: int) -> JobRun | None:
    """Return the run that has written a line. A skipped run writes only as it starts."""
    for run in reversed(runs):
        if run.started_ms <= at_ms and (not run.is_skipped or at_ms < run.started_ms + SETTLE_MS):
            return run
    return None


def _is_alive(run: JobRun) -> bool:
    return abs(started_ms(run.pid) - run.started_ms) < START_GRACE_MS


def _plain_name(path: str) -> str:
    return re.sub(r"[^\w.-]", "", posixpath.basename(path))[:60] or "job"


def _named(entries: Sequence[CronEntry]) -> Iterator[tuple[str, CronEntry]]:
    """Name each job after its file if it has one of its own, and otherwise after its program."""
    counts, taken = Counter(it.path for it in entries), Counter[str]()
    for it in entries:
        name = program_of(it.command, it.variables)
        if directory := re.search(r"run-parts.*(/etc/cron\.\w+)", it.command):
            name = directory[1]
        elif it.path.startswith("/etc/cron.") and (counts[it.path] == 1 or it.is_packaged):
            name = it.path
        name = _plain_name(name)
        taken[name] += 1
        yield name if taken[name] == 1 else f"{name}-{taken[name]}", it


SCHEDULED_JOBS = CronSource
