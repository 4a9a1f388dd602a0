"""Learns the files that a job writes in each run, and their usual size. No I/O."""

import re
from bisect import bisect_right
from collections.abc import Iterable, Mapping

import msgspec
from msgspec.structs import replace

from engine.observe.work.model import START_GRACE_MS, JobRun, ScheduledJob, WrittenFile

MAX_SERIES, MAX_SIZES = 16, 8
REGULAR_RUNS = 2
"""A file is expected after this many runs in a row have written it."""
SMALL_FRACTION, MIN_USUAL_BYTES = 5, 100
EMPTY_BYTES = 45
"""The size of an empty tar archive after gzip."""
NEW_SIZE_MS = 7 * 86_400_000
"""A smaller file that is not empty becomes the usual one after this time."""
SLACK_MS, MAX_RUN_MS = 2_000, 6 * 3_600_000
TINY_FRACTION = 100
_BACKUP = re.compile(
    r"(?:\.(?:sql|dump|bak|tar|tgz|rdb|db|sqlite3?)|(?:backup|dump).{0,200}\.(?:gz|xz|bz2|zst|zip))(?:\.\w{2,3})?$"
)
"""Unlike an export, a backup is never rightly empty."""
_DATE = re.compile(
    r"\d+|(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Ju[nl]|Aug|Sep|Oct|Nov|Dec)[a-z]{0,6}"
)


class OutputSeries(msgspec.Struct, frozen=True, kw_only=True):
    """The files of one job whose paths differ only in their numbers."""

    last: WrittenFile
    run_ms: int = 0
    """The start of the last run that wrote one."""
    streak: int = 0
    sizes: tuple[int, ...] = ()
    """The sizes of the last good files."""
    good_ms: int = 0
    small: int = 0
    """How many files in a row were too small."""

    @property
    def is_regular(self) -> bool:
        """Whether each run is expected to write a file."""
        return self.streak >= REGULAR_RUNS

    @property
    def is_empty(self) -> bool:
        """Whether the last file is a backup with hardly any content."""
        return _is_empty(self.last, self.sizes)

    @property
    def is_backup(self) -> bool:
        """Whether each run is expected to write a backup."""
        return self.is_regular and _BACKUP.search(self.last.path) is not None


def with_files(
    known: Mapping[str, OutputSeries], job: ScheduledJob, files: Iterable[WrittenFile], now_ms: int
) -> dict[str, OutputSeries]:
    """Return the series after the new ones among ``files``."""
    runs = [JobRun(started_ms=it) for it in job.earlier_ms]
    runs += (run for run in job.runs if not run.is_skipped)
    starts, found = [it.started_ms for it in runs], dict(known)
    for file in sorted(files):
        key = _DATE.sub("#", file.path)
        series, index = found.get(key), bisect_right(starts, file.at_ms + SLACK_MS) - 1
        is_unfinished = any(it.pid and it.started_ms <= file.at_ms + SLACK_MS for it in job.runs)
        if index < 0 or is_unfinished or (series and file.at_ms <= series.last.at_ms):
            continue
        run = runs[index]
        ended_ms = run.ended_ms or run.started_ms + min(job.period_ms // 2, MAX_RUN_MS)
        if file.at_ms <= ended_ms + SLACK_MS:
            series = series or OutputSeries(last=file)
            is_same_run = abs(series.run_ms - run.started_ms) <= SLACK_MS
            follows = index > 0 and abs(series.run_ms - starts[index - 1]) <= SLACK_MS
            streak = series.streak + follows if follows or is_same_run or series.is_regular else 1
            series = replace(series, run_ms=run.started_ms, streak=streak)
            # The last part of a split archive has any size.
            found[key] = replace(series, last=file) if is_same_run else _with_size(series, file)
        elif series and (
            now_ms - file.at_ms > START_GRACE_MS
            or file.at_ms + SLACK_MS < run.started_ms + job.period_ms
        ):
            # No start was logged, so a person has run the job, or the file is another program's.
            found[key] = replace(_with_size(series, file), streak=0, small=0, run_ms=0)
    return dict(sorted(found.items(), key=lambda it: -it[1].last.at_ms)[:MAX_SERIES])


def _is_empty(file: WrittenFile, sizes: tuple[int, ...]) -> bool:
    # An incremental archive can have any size.
    is_even = len(sizes) >= REGULAR_RUNS and max(sizes) < 2 * min(sizes)
    limit = max(EMPTY_BYTES, min(sizes) // TINY_FRACTION if is_even else 0)
    return file.size <= limit and _BACKUP.search(file.path) is not None


def _with_size(series: OutputSeries, file: WrittenFile) -> OutputSeries:
    usual = min(series.sizes) if len(series.sizes) >= REGULAR_RUNS else 0
    is_small = usual >= MIN_USUAL_BYTES and file.size * SMALL_FRACTION < usual
    is_accepted = series.small >= REGULAR_RUNS and file.at_ms - series.good_ms > NEW_SIZE_MS
    if _is_empty(file, series.sizes) or (is_small and not is_accepted):
        return replace(series, last=file, small=series.small + 1)
    sizes = (*series.sizes, file.size)[-MAX_SIZES:]
    return replace(series, last=file, sizes=sizes, good_ms=file.at_ms, small=0)
