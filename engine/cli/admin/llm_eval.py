"""``admin llm-eval``: measures the user's language model on recorded incidents with known causes."""

import argparse
import asyncio
import sys
import tempfile
import textwrap
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from engine.cli import CommandError
from engine.cli.incident.history import WIDEST, terminal_width
from engine.core.codec import Malformed
from engine.llm.model import short_name
from engine.reports.assistant.investigations.cases import BUNDLED_CASES, KnownIncident, read_cases

if TYPE_CHECKING:
    from engine.llm.investigation.record import Investigation
    from engine.reports.assistant.investigations.measurement import CaseResult, PreparedCase


MAX_REPEATS = 20
PIPED_WIDTH = 120


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "names", nargs="*", metavar="CASE", help="measure only these cases (default: all)"
    )
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument(
        "--llm",
        type=Path,
        metavar="FILE",
        help="measure the models in the [llm] table of this file",
    )
    what.add_argument("--list", action="store_true", help="list the cases, and call no model")
    parser.add_argument(
        "--cases",
        type=Path,
        default=BUNDLED_CASES,
        metavar="FILE",
        help="read your own incidents and their causes from this file (default: the bundled cases)",
    )
    parser.add_argument(
        "--repeat",
        type=_repeats,
        default=1,
        metavar="N",
        help="investigate each case N times, because a model's answers vary (default: 1)",
    )
    parser.add_argument(
        "--fallback-model", action="store_true", help="measure only the stronger fallback model"
    )
    parser.add_argument(
        "--json", action="store_true", help="print each result with its report and steps as JSON"
    )


def _repeats(text: str) -> int:
    if not (text.isdecimal() and 1 <= int(text) <= MAX_REPEATS):
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 to {MAX_REPEATS}")
    return int(text)


def run(args: argparse.Namespace) -> int:
    """Investigate each case and print the scores. After Ctrl-C, print the scores so far.

    Raises:
        CommandError: A file is invalid, or no model is available.
    """
    from engine.reports.assistant.investigations.measurement import prepare_cases

    results: list[CaseResult] = []
    try:
        cases = _selected(read_cases(args.cases), args.names)
        if args.list:
            width = max(len(it.name) for it in cases)
            print("\n".join(f"{it.name:<{width}}  {it.cause}" for it in cases))
            return 0
        with tempfile.TemporaryDirectory() as scratch:
            prepared = prepare_cases(cases, args.cases.parent, Path(scratch))
            asyncio.run(_measure(args, prepared * args.repeat, results))
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None
    finally:
        if results and args.json:
            print(msgspec.json.format(msgspec.json.encode(results)).decode())
        elif results:
            print(_summary(results))
    return 0


def _selected(cases: Sequence[KnownIncident], names: Sequence[str]) -> list[KnownIncident]:
    known = [it.name for it in cases]
    if unknown := [it for it in names if it not in known]:
        raise Malformed(f"there is no case {unknown[0]!r}. The cases are: {', '.join(known)}")
    return [it for it in cases if not names or it.name in names]


async def _measure(
    args: argparse.Namespace, cases: Sequence[PreparedCase], results: list[CaseResult]
) -> None:
    from engine.cli.common.temporary_llm_worker import temporary_llm_worker
    from engine.llm.request_socket import WorkerGateway
    from engine.reports.assistant.investigations.measurement import measure_case

    async with temporary_llm_worker(args.llm) as socket:
        gateway = WorkerGateway(socket)
        offered = await gateway.list_models()
        if not offered.models:
            raise CommandError(offered.why or "no model is available")
        models = offered.models[-1:] if args.fallback_model else offered.models
        names = " and then ".join(short_name(it.name) for it in models)
        is_paid = any(it.price.input or it.price.output for it in models)
        cost = f", each for at most ${offered.config.max_cost_usd:g}" if is_paid else ""
        print(f"Investigations to run with {names}: {len(cases)}{cost}.", file=sys.stderr)
        if offered.why:
            print(offered.why, file=sys.stderr)
        for case in cases:
            result = await measure_case(
                case, offered, gateway, _show_progress, fallback_only=args.fallback_model
            )
            results.append(result)
            print(_describe(result), file=sys.stderr if args.json else sys.stdout, flush=True)


def _show_progress(record: Investigation) -> None:
    if sys.stderr.isatty():
        line = f"{record.incident}: step {len(record.steps) + 1}" if record.status.is_active else ""
        print(f"\r\x1b[K{line}", end="", file=sys.stderr, flush=True)


def _describe(result: CaseResult) -> str:
    record, width = result.investigation, min(terminal_width(PIPED_WIDTH), WIDEST)
    report = record.report
    answer = f"{report.service or 'no service'}: {report.conclusion}" if report else record.why
    details = (
        textwrap.fill(text, width, initial_indent=f"  {label:<7}", subsequent_indent=" " * 9)
        for label, text in (("truth", result.true_cause), ("model", answer))
    )
    calls = sum(bool(it.result_id) for it in record.steps)
    usage = f"tool results: {calls}, {record.duration_ms / 1_000:.0f} s, ${record.cost_usd:.4f}"
    return "\n".join([f"{result.name}: {result.outcome} ({record.model}, {usage})", *details])


def _summary(results: Sequence[CaseResult]) -> str:
    counts, total = Counter(it.outcome for it in results), len(results)
    records = [it.investigation for it in results]
    missed = [it for it in results if not it.agents_correct]
    explained = sum(it.outcome == "correct" for it in missed)
    lines = [
        "",
        (
            f"Correct: {counts['correct']} of {total}. Wrong: {counts['wrong']}. No cause found: "
            f"{counts['no cause']}. No valid report: {counts['no report']}."
        ),
        f"The agents' own final diagnosis, by the same test: {total - len(missed)} of {total}."
        + (f" Of the other {len(missed)}, the model explained {explained}." if missed else ""),
        (
            f"Used: {sum(it.tokens for it in records):,} tokens, "
            f"${sum(it.cost_usd for it in records):.4f}, "
            f"{sum(it.duration_ms for it in records) / 1_000:.0f} s."
        ),
        "Scores come from matching key words, so read the conclusions too.",
    ]
    if not all(it.saw_logs for it in records):
        lines.append("Log lines were withheld from a model. To send them, set send_logs in [llm].")
    return "\n".join(lines)
