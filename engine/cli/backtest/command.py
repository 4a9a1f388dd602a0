"""``backtest``: replays Prometheus history to show which incidents would have been found."""

import argparse
import asyncio
import os
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from engine.cli import CommandError
from engine.cli.common.prometheus_access import add_access_arguments, prometheus_access
from engine.cli.incident.report import since_ms
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.files import replace_file

if TYPE_CHECKING:
    from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
    from engine.observe.telemetry.context import ChangeEvent
    from engine.observe.telemetry.service_names import ServiceNames
    from engine.reports.backtest.analysis import BacktestFleet, BacktestIncident, CountedLogLine
    from engine.reports.backtest.comparison import ComparedIncident
    from engine.reports.backtest.fleet_history import FleetHistory
    from engine.reports.backtest.past_alerts import Firing, PastAlert
    from engine.reports.backtest.prometheus_client import DownloadedHistory
    from engine.reports.backtest.query_plan import TimeChunk
    from engine.reports.backtest.report import BacktestDataBasis, BacktestReport
    from engine.reports.backtest.response_cache import PrometheusResponseCache
    from engine.reports.backtest.responses import PrometheusSeries, SampleGrid
    from engine.reports.backtest.source_coverage import SourceCoverage


REPORT, SETTINGS = "hindsight.html", "hindsight.toml"
FORMATS = {".html": "HTML", ".md": "Markdown", ".json": "JSON"}
SLICE_STEPS = 2_880
"""Samples of each series in one job of the anomaly detector: two days at one a minute."""
BASELINE_STEPS = 720
"""Samples taken from the previous slice so that each slice can be analysed alone: 12 hours at one a minute."""
RETENTION_TOLERANCE_S = 7_200
"""Tolerance for the start of the server's data, which is known only to the hour."""
MIN_SPAN_S = 1_800
"""Minimum period. A shorter one is not enough to learn a baseline."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--prometheus",
        required=True,
        metavar="URL",
        help="read metrics from this Prometheus, Thanos, Mimir or VictoriaMetrics server (required)",
    )
    parser.add_argument(
        "--since",
        type=since_ms,
        default="30d",
        metavar="TIME",
        help=(
            "analyse metrics from this date or this long ago, such as 2026-05-01 or 36h "
            "(default: 30d)"
        ),
    )
    parser.add_argument(
        "--until",
        type=since_ms,
        metavar="TIME",
        help="analyse metrics up to this date or this long ago (default: now)",
    )
    parser.add_argument(
        "--out",
        type=Path,
        action="append",
        metavar="FILE",
        help=f"write the report to this .html, .md or .json file; can be repeated (default: {REPORT})",
    )
    parser.add_argument(
        "--label",
        default="",
        help="identify services by this Prometheus label (default: detect the label)",
    )
    add_access_arguments(parser)
    parser.add_argument(
        "--releases",
        type=Path,
        action="append",
        default=[],
        metavar="PATH",
        help="read releases from the tags of a Git checkout, or from a CSV or JSON file with time, "
        "service and release; can be repeated",
    )
    parser.add_argument(
        "--pages",
        type=Path,
        action="append",
        default=[],
        metavar="FILE",
        help=(
            "compare the detected incidents with the real alerts or incidents in this CSV or "
            "JSON file, such as a PagerDuty export; can be repeated"
        ),
    )
    parser.add_argument(
        "--log",
        action="extend",
        nargs="+",
        default=[],
        metavar="[SERVICE=]FILE",
        help="also read these service log files, including their rotated and compressed copies",
    )
    parser.add_argument(
        "--also",
        action="append",
        default=[],
        choices=("journald", "docker", "kubernetes"),
        help="also analyse this machine's systemd journal, Docker events or Kubernetes "
        "events; can be repeated",
    )
    parser.add_argument(
        "--settings",
        type=Path,
        metavar="FILE",
        help=f"write the recommended settings to FILE (default: {SETTINGS}, unless that file exists)",
    )


def run(args: argparse.Namespace) -> int:
    """Download the metrics history from Prometheus, detect incidents in it and write the report.

    Raises:
        CommandError: The server or a file cannot be used.
    """
    outs = args.out or [Path(REPORT)]
    _check(args, outs)
    try:
        return _run(args, outs)
    except Malformed as error:
        _clear()
        raise CommandError(str(error)) from None
    except KeyboardInterrupt:
        _clear()
        print("interrupted; run the same command to resume", file=sys.stderr)
        raise


def _check(args: argparse.Namespace, outs: Sequence[Path]) -> None:
    try:
        parts = urlsplit(args.prometheus)
    except ValueError:
        parts = urlsplit("")
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise CommandError("--prometheus must be a URL, such as http://localhost:9090", exit_code=2)
    if "@" in parts.netloc:
        raise CommandError(
            "--prometheus must not contain a password. Use --username and --token-file", exit_code=2
        )
    prometheus_access(args)
    if args.label and not args.label.isidentifier():
        raise CommandError(
            f"--label: {args.label!r} is not a valid label name. Example: --label service",
            exit_code=2,
        )
    # Check the output paths before a run that may take an hour.
    for option, path in [*(("--out", it) for it in outs), ("--settings", _settings_path(args))]:
        directory = path.absolute().parent
        if path.is_dir() or not directory.is_dir():
            raise CommandError(
                f"{path}: the path must be a file in an existing directory", exit_code=2
            )
        if not os.access(directory, os.W_OK):
            raise CommandError(
                f"{path}: the directory {directory} is not writable. Choose another file "
                f"with {option}",
                exit_code=2,
            )
    for path in outs:
        if path.suffix.lower() not in FORMATS:
            raise CommandError(
                f"--out {path}: the file name must end with one of {', '.join(FORMATS)}",
                exit_code=2,
            )
    if args.settings and args.settings.exists():
        raise CommandError(
            f"--settings {args.settings}: the file already exists. Choose a new file name",
            exit_code=2,
        )


def _settings_path(args: argparse.Namespace) -> Path:
    return args.settings or Path(SETTINGS)


def _run(args: argparse.Namespace, outs: Sequence[Path]) -> int:
    import platformdirs

    from engine.cli.backtest.inputs import BacktestInputs, read_local_history
    from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
    from engine.observe.telemetry.platform_history import STARTED
    from engine.observe.telemetry.service_names import ServiceNames
    from engine.reports.backtest.charts import incident_charts, overview_charts
    from engine.reports.backtest.comparison import match_with_alerts, unmatched_alerts
    from engine.reports.backtest.fleet_history import merge_releases, merge_starts
    from engine.reports.backtest.incidents import find_incidents
    from engine.reports.backtest.prometheus_client import download_history
    from engine.reports.backtest.query_plan import TimeChunk
    from engine.reports.backtest.report import BacktestReport, headline
    from engine.reports.backtest.response_cache import PrometheusResponseCache
    from engine.reports.incidents.postmortem.escaping import plain

    until_s = args.until // 1_000 if args.until else int(time.time())
    since_s = args.since // 1_000
    if since_s > until_s:
        first, last = (
            time.strftime("%Y-%m-%d %H:%M", time.localtime(it)) for it in (since_s, until_s)
        )
        end = f"--until ({last})" if args.until else f"the current time ({last})"
        raise CommandError(
            f"--since ({first}) is after {end}. Choose an earlier --since", exit_code=2
        )
    if since_s > until_s - MIN_SPAN_S:
        raise CommandError(
            "--since: the period must be at least 30 minutes long. Example: --since 30d",
            exit_code=2,
        )
    # Read these first, so that an invalid file is reported before minutes of querying.
    brought = BacktestInputs(args.releases, args.pages)
    access = prometheus_access(args)
    server = PrometheusConfig(
        args.prometheus,
        token_file=access.token_file,
        tenant=access.tenant,
        username=access.username,
    )
    cache = platformdirs.user_cache_path("incident-commander") / "hindsight"
    # One address may have many tenants, each with its own data.
    kept = PrometheusResponseCache(
        cache, server.url + server.token_file + server.tenant + server.username
    )
    try:
        span = kept.begin(args.label, TimeChunk(since_s, until_s))
    except OSError as error:
        raise CommandError(
            f"cannot write the query cache in {cache}: {error.strerror}. Set "
            "XDG_CACHE_HOME to a writable directory"
        ) from None
    progress = _BacktestProgress("queries"), _BacktestProgress("exporters checked")
    past = asyncio.run(download_history(server, span, args.label, kept, *progress))
    names = ServiceNames(past.services)
    listed, pages = brought.read(names)
    changes = merge_releases(listed, past.releases)
    nearby = read_local_history(args.log, args.also, names, *past.span)
    alerts, alert_notes, starts = _alerts_and_starts(past, kept, names)
    notes = [*brought.notes, *alert_notes]
    reached = [
        *_source_coverage("alerts (ALERTS)", (it.from_s for it in alerts)),
        *(_source_coverage("releases", (it.at_s for it in listed)) if args.releases else ()),
        *(
            _source_coverage("image tags", (it.at_s for it in past.releases))
            if past.releases
            else ()
        ),
        *(_source_coverage("pages", (it.from_s for it in pages)) if args.pages else ()),
        *nearby.reached,
    ]
    pages = [it for it in pages if past.span.from_s <= it.from_s <= past.span.to_s]
    # A process that was already running at the beginning did not restart in this period.
    starts = [it for it in (*starts, *nearby.starts) if it.at_s > past.span.from_s]
    counted = (it for it in past.workload_events if it.kind == STARTED)
    starts = merge_starts(starts, counted, past.plan.step_s)
    history = _fleet_history(past, kept, changes, starts)
    noticed, routines = find_incidents(history, _analyze_all(past, history, nearby.lines))
    found = match_with_alerts(noticed, [*alerts, *pages], [*changes, *history.restarts])
    report = BacktestReport(
        _basis(server.url, past, span, notes, reached, history),
        tuple(found),
        tuple(unmatched_alerts(found, [*alerts, *pages])),
        tuple(changes),
        _settings(server, past, kept, found, history.restarts, [*alerts, *pages], args.label),
        overview_charts(history),
        tuple(incident_charts(history, it) for it in noticed if it.is_call),
        tuple(map(tuple, routines)),
    )
    kept.end()
    _clear()
    _write(report, outs)
    try:
        _write_settings(_settings_path(args), report.settings, past.services)
    finally:
        # Print last, so that the files are written even if the pipe closes early (``| head``).
        for line in headline(report):
            print(plain(line))
    return 0


# --- Analysis -------------------------------------------------------------------------------------


class _BacktestJob(NamedTuple):
    """One time slice of the backtest's metrics history, to be analysed in a worker process."""

    grid: SampleGrid
    """The samples of the slice, preceded by those that provide the baseline."""
    fleet: BacktestFleet
    step_s: float
    from_s: float
    changes: tuple[ChangeEvent, ...]
    lines: tuple[CountedLogLine, ...] = ()
    """Log line counts, from the first sample onwards."""


def _source_coverage(source: str, times: Iterable[float]) -> list[SourceCoverage]:
    """Return how far back a backtest input such as alerts or releases goes: its earliest timestamp."""
    from engine.reports.backtest.source_coverage import SourceCoverage

    return [SourceCoverage(source, min(times, default=None))]


def _analyze_all(
    past: DownloadedHistory, history: FleetHistory, lines: Sequence[CountedLogLine]
) -> list[BacktestIncident]:
    """Run the anomaly detector on all time slices of the history in parallel, and merge the results."""
    from engine.cli.common.parallel import parallel_map
    from engine.reports.backtest.analysis import BacktestFleet, merge_recurrences
    from engine.reports.backtest.log_counts import lines_between
    from engine.reports.backtest.query_plan import TRANSACTION_AGE
    from engine.reports.backtest.symptoms import is_judged

    rates = frozenset(it.metric for it in past.plan.queries if it.is_rate)
    fleet = BacktestFleet(past.services, past.calls, rates)
    # The detector is the slow part. It needs the request metrics only to relate logs to failures.
    signals = [it for it in history.series if lines or not history.serving or not is_judged(it[1])]
    signals = [it for it in signals if it[1] != TRANSACTION_AGE]
    firsts = range(0, history.steps if signals else 0, SLICE_STEPS)

    def job(first: int) -> _BacktestJob:
        grid = history.grid(signals, max(0, first - BASELINE_STEPS), first + SLICE_STEPS)
        from_s, to_s = float(grid.times_s[0]), float(grid.times_s[-1])
        changes = tuple(it for it in history.releases if it.at_s <= to_s)
        logged = lines_between(lines, from_s, to_s)
        return _BacktestJob(grid, fleet, history.step_s, history.time_of(first), changes, logged)

    progress, found = _BacktestProgress("periods analysed"), list["BacktestIncident"]()
    began_s, total = time.monotonic(), len(firsts)
    progress.begin(total)
    for done, noticed in enumerate(parallel_map(_analyze_chunk, map(job, firsts)), 1):
        found += noticed
        progress(done, total, (time.monotonic() - began_s) / done * (total - done))
    return merge_recurrences(found, history.step_s)


def _analyze_chunk(job: _BacktestJob) -> list[BacktestIncident]:
    from engine.reports.backtest.analysis import detect_incidents

    return detect_incidents([job.grid], job.lines, job.fleet, job.changes, job.step_s, job.from_s)


def _grid(past: DownloadedHistory, kept: PrometheusResponseCache, stretch: TimeChunk) -> SampleGrid:
    from engine.reports.backtest.responses import build_sample_grid

    plan = past.plan
    answers = (
        (query, series)
        for query in plan.queries
        for series in kept.series(query, stretch, plan.step_s)
    )
    return build_sample_grid(answers, plan.label, stretch, plan.step_s)


def _fleet_history(
    past: DownloadedHistory,
    kept: PrometheusResponseCache,
    releases: Sequence[ChangeEvent],
    starts: Sequence[ChangeEvent],
) -> FleetHistory:
    """Load the downloaded metrics of the whole period, and add the fleet's events."""
    from engine.reports.backtest.fleet_history import FleetHistory, join_grids
    from engine.reports.backtest.proposals import looks_stateful
    from engine.reports.backtest.workload_history import SCALED

    def grids() -> Iterator[SampleGrid]:
        progress, began_s = _BacktestProgress("periods loaded"), time.monotonic()
        progress.begin(total := len(stretches))
        for done, stretch in enumerate(stretches, 1):
            yield _grid(past, kept, stretch)
            progress(done, total, (time.monotonic() - began_s) / done * (total - done))

    stretches, step_s = past.plan.stretches, past.plan.step_s
    from_s, to_s = stretches[0].from_s, stretches[-1].to_s
    return FleetHistory(
        from_s,
        step_s,
        join_grids(grids(), from_s, to_s, step_s),
        past.calls,
        frozenset(past.entries),
        frozenset((*dict(past.kinds), *filter(looks_stateful, past.services))),
        past.findings,
        tuple(releases),
        tuple(starts),
        tuple(it for it in past.workload_events if it.kind == SCALED),
    )


def _alerts_and_starts(
    past: DownloadedHistory, kept: PrometheusResponseCache, names: ServiceNames
) -> tuple[list[PastAlert], list[str], list[ChangeEvent]]:
    """Return the past alerts and service starts that the downloaded Prometheus history shows.

    Returns:
        The alerts, sentences on the alerts that were left out, and the service starts.
    """
    from engine.reports.backtest.past_alerts import (
        alerts_of,
        left_out_alerts,
        parse_firings,
        starts_of,
    )
    from engine.reports.backtest.query_plan import ALERTS

    plan, fired, started = past.plan, list["Firing"](), list["PrometheusSeries"]()
    label_sets = list[dict[str, str]]()
    for query in plan.beside:
        for stretch in plan.stretches:
            for found in kept.series(query, stretch, plan.step_s):
                if query.metric == ALERTS:
                    fired += parse_firings(found, names, plan.label)
                    label_sets += (it.metric for it in found)
                else:
                    started += found
    alerts, older = alerts_of(fired, plan.step_s)
    notes = left_out_alerts(label_sets) + [f"The {older} oldest alerts were skipped."] * (older > 0)
    return alerts, notes, starts_of(started, plan.label)


# --- Report ---------------------------------------------------------------------------------------


def _basis(
    url: str,
    past: DownloadedHistory,
    requested_span: TimeChunk,
    notes: Sequence[str],
    reached: Sequence[SourceCoverage],
    history: FleetHistory,
) -> BacktestDataBasis:
    from engine.reports.backtest.report import BacktestDataBasis

    plan, left_out = past.plan, [str(it) for it in past.left_out]
    if plan.left_out:
        left_out.append(
            f"{plan.left_out} more metrics were not queried, because they are less likely "
            "to show a failure."
        )
    if past.unanswered:
        left_out.append(f"The server returned incomplete data for {', '.join(past.unanswered)}.")
    return BacktestDataBasis(
        url,
        past.span.from_s,
        past.span.to_s,
        plan.step_s,
        past.sample_s,
        past.services,
        plan.label,
        tuple((it.metric, it.promql) for it in plan.queries),
        (*left_out, *notes),
        tuple(reached),
        past.span.to_s - requested_span.from_s
        if past.span.from_s - requested_span.from_s > RETENTION_TOLERANCE_S
        else 0.0,
        tuple((history.time_of(first - 1), history.time_of(last)) for first, last in history.gaps),
    )


def _write(report: BacktestReport, outs: Sequence[Path]) -> None:
    from engine.reports.backtest.report import as_json, render_html, render_markdown

    for path in outs:
        kind = FORMATS[path.suffix.lower()]
        text = (
            as_json(report)
            if kind == "JSON"
            else (render_html if kind == "HTML" else render_markdown)(report, None)
        )
        replace_file(path, text)
        print(f"wrote {path}", file=sys.stderr)


def _settings(
    server: PrometheusConfig,
    past: DownloadedHistory,
    kept: PrometheusResponseCache,
    found: Sequence[ComparedIncident],
    starts: Sequence[ChangeEvent],
    past_alerts: Sequence[PastAlert],
    label: str,
) -> str:
    """Return the text of a TOML settings file that is recommended for the backtested services."""
    from engine.reports.backtest.responses import build_sample_grid
    from engine.reports.backtest.settings_text import (
        SuggestedFleet,
        SuggestedLimit,
        achieved_slo_permille,
        harmless_restarts,
        limit_of,
        memory_limits,
        noisy_metrics,
        settings_text,
    )

    plan, counted, peaks = (
        past.plan,
        {"requests": 0.0, "errors": 0.0},
        dict[tuple[str, str], float](),
    )
    for query in plan.queries:
        if query.metric not in counted and not limit_of(query.metric, 1.0):
            continue
        for stretch in plan.stretches:
            answers = [(query, it) for it in kept.series(query, stretch, plan.step_s)]
            grid = build_sample_grid(answers, plan.label, stretch, plan.step_s)
            if query.metric in counted:
                counted[query.metric] += float(grid.values[grid.values > 0].sum())
                continue
            for signal, row in zip(grid.signals, grid.values, strict=True):
                peaks[signal] = max(peaks.get(signal, 0.0), float(row[row >= 0].max(initial=0.0)))
    has_both = {"requests", "errors"} <= {it.metric for it in plan.queries}
    permille = achieved_slo_permille(counted["requests"], counted["errors"]) if has_both else 0
    limits = [
        SuggestedLimit(*signal, *bound)
        for signal, top in peaks.items()
        if (bound := limit_of(signal[1], top))
    ]
    limits += memory_limits(past.findings)
    known = (server.url, server.token_file, past.services, past.calls, permille)
    fleet = SuggestedFleet(
        *known,
        noisy_metrics(found),
        harmless_restarts(starts, found, past_alerts),
        limits,
        server.tenant,
    )
    return settings_text(fleet._replace(username=server.username, label=label), plan)


def _write_settings(path: Path, text: str, services: Sequence[str]) -> None:
    from engine.cli.common.edited_settings import validate_settings_text

    if not services:
        print(
            "no services were identified, so no settings were written. Use --label to "
            "name the label that identifies a service",
            file=sys.stderr,
        )
        return
    if path.exists():
        print(
            f"{path} already exists and was not changed. Choose another file with --settings",
            file=sys.stderr,
        )
        return
    validate_settings_text(text, path)
    replace_file(path, text)
    print(
        f"wrote {path}. To start monitoring these services, run: {COMMAND} connect {path}",
        file=sys.stderr,
    )


class _BacktestProgress:
    """The backtest's progress line: updated in place on a terminal, otherwise printed at every 10 %."""

    def __init__(self, what: str) -> None:
        self._what, self._reported_tenths = what, 0

    def begin(self, total: int) -> None:
        """Show that a stage has begun, because its first part may take minutes."""
        if total:
            _clear()
            end = "" if sys.stderr.isatty() else "\n"
            print(f"0 of {total} {self._what}", end=end, file=sys.stderr, flush=True)

    def __call__(self, done: int, total: int, left_s: float) -> None:
        text = f"{done} of {total} {self._what}, about {left_s:.0f} s left"
        if sys.stderr.isatty():
            print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)
        elif 10 * done // total > self._reported_tenths:
            self._reported_tenths = 10 * done // total
            print(text, file=sys.stderr, flush=True)


def _clear() -> None:
    if sys.stderr.isatty():
        print("\r\033[K", end="", file=sys.stderr, flush=True)
