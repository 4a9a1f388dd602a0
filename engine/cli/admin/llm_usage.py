"""``admin llm-usage``: reports LLM costs, and the savings from trying a cheaper model first."""

import argparse
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.cli.incident.history import default_data_dir
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.toml_files import read_toml
from engine.core.paths import DataPaths
from engine.llm.budget import LlmCostStore, LlmTaskUsage, cost_store_path, day_and_month_start_ms
from engine.llm.model import short_name
from engine.llm.routing_estimate import FALSE_REJECTION_RATE, Studies, strongest
from engine.llm.routing_estimate import report as report_of
from engine.reports.incidents.postmortem.escaping import plain
from engine.stream.local_instances import live_instances

_TITLES = (
    "task",
    "model",
    "requests",
    "shown",
    "helpful",
    "cost ($)",
    "per helpful",
    "fallback only",
)
MIN_RATINGS = 10
"""Minimum number of rated answers before the share of helpful ones is reported."""
UNKNOWN = "unknown"
DAY_MS = 86_400_000
PUBLISHED = Path(__file__).resolve().parents[3] / "assets" / "model-results.toml"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "select a running or stopped Incident Commander instance by its data directory "
            "(default: the newest running instance, else the newest stopped one)"
        ),
    )
    parser.add_argument(
        "--days",
        type=int,
        default=30,
        metavar="N",
        help="report the LLM usage of the last N days (default: 30)",
    )
    rating_group = parser.add_mutually_exclusive_group()
    rating_group.add_argument(
        "--helped", action="store_true", help="rate the last LLM answer as helpful"
    )
    rating_group.add_argument(
        "--did-not-help", action="store_true", help="rate the last LLM answer as not helpful"
    )
    parser.add_argument(
        "--what-if",
        type=Path,
        nargs="?",
        const=PUBLISHED,
        metavar="FILE",
        help=(
            "estimate the savings from trying a cheaper LLM first; FILE holds the LLM "
            "benchmark results to use (default: the bundled results)"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Print the report on LLM usage and costs.

    Raises:
        CommandError: There is no instance, or the ``--what-if`` file is invalid.
    """
    if args.what_if is not None:
        print("\n".join(what_if(read_studies(args.what_if))))
        return 0
    path, now_ms = cost_store_path(_data_paths(args.data_dir)), SystemClock().unix_ms()
    if not path.exists():
        print(
            "no LLM has been used yet. To configure one, add [llm] to the settings "
            "(docs/how-to/llm.md)"
        )
        return 0
    with closing(LlmCostStore(path)) as accounts:
        if args.helped or args.did_not_help:
            task = accounts.judge(helped=args.helped)
            print(
                f"rating saved for the last answer ({task})"
                if task
                else "there is no LLM answer to rate yet"
            )
            return 0 if task else 1
        for line in report(accounts, now_ms - max(1, args.days) * DAY_MS, now_ms):
            print(line)
    return 0


def read_studies(path: Path) -> Studies:
    """Read published LLM benchmark results from the TOML file ``path``.

    Raises:
        CommandError: The file cannot be read or has the wrong format.
    """
    try:
        return msgspec.convert(read_toml(path), Studies)
    except OSError as error:
        raise CommandError(f"cannot read {path}: {error.strerror}") from None
    except Malformed as error:
        raise CommandError(f"{error}; see {PUBLISHED} for an example") from None
    except msgspec.ValidationError as error:
        raise CommandError(f"{path}: {error}; see {PUBLISHED} for an example") from None


def what_if(studies: Studies) -> Iterator[str]:
    """Yield the lines of a report that estimates the savings from trying cheaper LLMs first.

    The estimate is based on the published benchmark results in ``studies``.
    """
    for it in studies.study:
        fallback_model = strongest(it.model)
        alone = it.model[fallback_model]
        yield plain(f"{it.name}{it.as_of and f' ({it.as_of})'}")
        yield plain(it.source)
        yield plain(
            f"using only {fallback_model}: {100 * alone.share:.0f}% correct, ${alone.each:.4f} per answer"
        )
        yield (
            "cost saved and share of its correct answers kept, by the share of wrong answers "
            "that validation catches:"
        )
        yield from map(plain, _table(list(report_of(it))))
        yield ""
    yield (
        "These are estimates. They assume that validation also rejects "
        f"{100 * FALSE_REJECTION_RATE:.0f}% of correct answers, and that both models find "
        f"the same tasks hard. For your measured savings, run: {COMMAND} admin llm-usage"
    )


def _data_paths(directory: Path | None) -> DataPaths:
    if directory is not None:
        return DataPaths(directory)
    live = live_instances()
    return live[0].paths if live else DataPaths(default_data_dir())


def report(accounts: LlmCostStore, since_ms: int, now_ms: int) -> Iterator[str]:
    """Yield the lines of the report on LLM costs and answer ratings since ``since_ms``."""
    day_ms, month_ms = day_and_month_start_ms(now_ms)
    today, month = accounts.spent_usd(day_ms), accounts.spent_usd(month_ms)
    yield f"spent ${today:.4f} today and ${month:.4f} this month (UTC)"
    lines = accounts.lines(since_ms)
    if not lines:
        yield "no LLM requests in this period"
        return
    yield ""
    yield from _table([_TITLES, *map(_row, lines)])
    yield ""
    cost, fallback_cost = sum(it.cost_usd for it in lines), sum(it.fallback_usd for it in lines)
    judged, helped = sum(it.judged for it in lines), sum(it.helped for it in lines)
    if judged < MIN_RATINGS:
        yield (
            f"helpfulness is {UNKNOWN}: {judged} answers were rated, and {MIN_RATINGS} "
            f"are needed. To rate an answer: {COMMAND} admin llm-usage --helped, or "
            "--did-not-help"
        )
    else:
        yield f"{helped} of {judged} rated answers were helpful"
        if fallback_cost and helped:
            yield (
                f"{100 * (1 - cost / fallback_cost):.0f}% saved compared with using only the "
                "fallback model"
            )
    compared = accounts.comparison(since_ms)
    if compared.requests:
        yield (
            f"comparison: the fallback model also answered {compared.requests} accepted "
            f"requests; {compared.fallback_accepted} of its answers passed validation, and "
            f"{compared.same_cause} named the same cause"
        )
    for why, often in accounts.refusals(since_ms):
        yield f"rejected {often} times: {why}"


def _row(it: LlmTaskUsage) -> tuple[str, ...]:
    helped = each = UNKNOWN
    if it.judged >= MIN_RATINGS:
        helped = f"{it.helped} of {it.judged}"
        # Assume that unrated answers helped as often as rated ones.
        each = f"{it.cost_usd * it.judged / it.accepted / it.helped:.5f}" if it.helped else "-"
    cost, fallback_cost = f"{it.cost_usd:.4f}", f"{it.fallback_usd:.4f}"
    names = ",".join(map(short_name, it.models.split(",")))
    return (
        it.task,
        names or "none",
        str(it.requests),
        str(it.accepted),
        helped,
        cost,
        each,
        fallback_cost,
    )


def _table(rows: Sequence[tuple[str, ...]]) -> Iterator[str]:
    sizes = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  ".join(f"{it:<{size}}" for it, size in zip(row, sizes, strict=True)).rstrip()
