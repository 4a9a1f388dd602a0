"""``ask``: answers a plain-English question about incidents, using the ledger's records."""

import argparse
import shutil
import sys
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import run_remotely
from engine.cli.incident.history import (
    MIN_WIDTH,
    WIDEST,
    add_ledger_arguments,
    default_data_dir,
    terminal_width,
)
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.stream.local_instances import live_instances

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from engine.llm.request import LlmAnswer, LlmRequest
    from engine.reports.assistant.ask.answer import CitedAnswer
    from engine.reports.assistant.ask.builtin_answer import AnswerFacts
    from engine.reports.assistant.ask.lookup import EvidenceLookup

    More = Callable[[LlmRequest], LlmRequest]


PIPED_WIDTH = 100
MAX_NAMED_INCIDENTS = 5
MAX_DIFF_BYTES = 1 << 20


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "question",
        nargs="*",
        metavar="QUESTION",
        help=(
            "ask this question (default: what is going on?); to see the evidence for an "
            "earlier answer, give one of its citation IDs instead"
        ),
    )
    what = parser.add_mutually_exclusive_group()
    what.add_argument(
        "--change",
        metavar="FILE",
        help="find the lines of this diff that probably caused the incident; use '-' for "
        "standard input",
    )
    what.add_argument(
        "--line", metavar="TEXT", help="explain what this line from a service's log means"
    )
    what.add_argument(
        "--postmortem", action="store_true", help="draft the incident's postmortem in Markdown"
    )
    how = parser.add_mutually_exclusive_group()
    how.add_argument(
        "--fallback-model",
        action="store_true",
        help=(
            "send the question straight to the more capable LLM (fallback_model in the "
            "settings) instead of trying the cheaper one first"
        ),
    )
    how.add_argument(
        "--no-llm",
        action="store_true",
        help="answer immediately, without an LLM",
    )
    parser.add_argument("--json", action="store_true", help="print the answer as JSON")
    add_ledger_arguments(parser, elsewhere=True)


def run(args: argparse.Namespace) -> int:
    """Print the answer to the user's question about current or past incidents.

    Raises:
        CommandError: There is no ledger, or the incident does not exist.
    """
    if (code := run_remotely(args)) is not None:
        return code
    from engine.reports.assistant.ask.evidence_ids import parse_evidence_id
    from engine.reports.assistant.ask.lookup import EvidenceLookup
    from engine.reports.incidents.postmortem.history import ledger_at

    if args.json and args.postmortem:
        raise CommandError(
            "--postmortem writes Markdown and cannot be combined with --json", exit_code=2
        )
    if args.line is not None:
        _explain_line(args)
        return 0
    text = " ".join(args.question)
    named, given = parse_evidence_id(text), _read_diff(args)
    directory: Path | None = None if args.ledger else args.data_dir or default_data_dir()
    try:
        evidence_lookup = EvidenceLookup(args.ledger if directory is None else ledger_at(directory))
        try:
            if named is not None and not named.is_incident:
                _show_evidence(evidence_lookup.open(named), as_json=args.json)
                return 0
            question = f"incident {named.incident}" if named is not None else text
            known = evidence_lookup.look_up(question, datetime.now().astimezone(), _progress)
            _answer(args, known, evidence_lookup, given, None if args.no_llm else directory)
        finally:
            evidence_lookup.close()
    except Malformed as error:
        raise CommandError(str(error)) from None
    return 0


def _read_diff(args: argparse.Namespace) -> str:
    """Return the diff given with ``--change``, or "" if there is none."""
    if args.change is None:
        return ""
    if args.change == "-":
        return sys.stdin.read(MAX_DIFF_BYTES)
    with Path(args.change).open(encoding="utf-8", errors="replace") as file:
        return file.read(MAX_DIFF_BYTES)


def _answer(
    args: argparse.Namespace,
    known: AnswerFacts,
    evidence_lookup: EvidenceLookup,
    given: str,
    directory: Path | None,
) -> None:
    """Print the rule-based answer to the user's question, then replace it with the LLM's, if any."""
    from engine.llm.request import LlmFailure, LlmTask
    from engine.reports.assistant.ask.briefing import build_llm_request
    from engine.reports.assistant.ask.builtin_answer import build_answer
    from engine.reports.assistant.ask.evidence_ids import parse_evidence_id
    from engine.reports.assistant.ask.external_context import add_external_context
    from engine.reports.assistant.ask.flow import llm_worker_socket
    from engine.reports.assistant.ask.pasted_input import explain_diff
    from engine.reports.assistant.ask.rewriting import first_line, template_with_llm_narrative
    from engine.reports.incidents.postmortem.history import zone_at
    from engine.reports.incidents.postmortem.log_examples import with_log_examples
    from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem

    services = tuple(it.name for it in evidence_lookup.fleet.service)
    more = partial(add_external_context, evidence_lookup.ledger, known, _progress)
    if args.postmortem:
        if known.postmortem is None:
            raise CommandError("there are no incidents yet")
        if known.is_ambiguous and not known.question.is_of_now:
            numbers = ", ".join(f"#{it.number}" for it in known.incidents[:MAX_NAMED_INCIDENTS])
            raise CommandError(f"several incidents fit, such as {numbers}; name one of them")
        llm_request = build_llm_request(
            known, LlmTask.POSTMORTEM, services, use_fallback=args.fallback_model
        )
        written = _ask_llm(llm_request, llm_worker_socket(directory), more)
        template = None if written is None else template_with_llm_narrative(written)
        zone = zone_at(known.postmortem.began_ms)
        # The model has written its part, so the real log lines can be added.
        postmortem = with_log_examples(
            evidence_lookup.for_people(known).postmortem or known.postmortem, evidence_lookup.ledger
        )
        print(render_postmortem(postmortem, DocumentFormat.MARKDOWN, zone, template), end="")
        return
    if args.change is not None:
        ours, task = explain_diff(given, known.postmortem), LlmTask.CHANGE
    else:
        ours = build_answer(evidence_lookup.for_people(known))
        task = LlmTask.ANSWER if known.question.text else LlmTask.EXPLAIN
    first = first_line(build_answer(known)) if task is not LlmTask.CHANGE else ""
    llm_request = build_llm_request(
        known, task, services, given=given, ours=first, use_fallback=args.fallback_model
    )
    worker_socket = llm_worker_socket(directory)

    def by_model() -> CitedAnswer | None:
        is_question = task is LlmTask.ANSWER and parse_evidence_id(" ".join(args.question)) is None
        if is_question and directory is not None and worker_socket is not None:
            from engine.reports.assistant.investigations.questions import investigate_question

            found = investigate_question(
                directory, worker_socket, known, ours, _progress, fallback_only=args.fallback_model
            )
            if isinstance(found, LlmFailure):
                _report_failure(found.why)
                return None
            if found is not None or known.is_ambiguous:
                return found
        # Without evidence, the LLM could only invent an answer.
        return _reworded(ours, llm_request, worker_socket, more) if llm_request.pieces else None

    _print_answer(ours, by_model if worker_socket is not None else None, as_json=args.json)


def _explain_line(args: argparse.Namespace) -> None:
    """Print an explanation of the log line given with ``--line``. This needs no ledger."""
    from engine.llm.request import LlmRequest, LlmTask
    from engine.observe.telemetry.templates import mask_variables
    from engine.reports.assistant.ask.flow import llm_worker_socket
    from engine.reports.assistant.ask.pasted_input import explain_log_line

    live = live_instances()
    directory = args.data_dir or (live[0].paths.private if live else None)
    llm_request = LlmRequest(
        LlmTask.LINE, given=mask_variables(args.line), use_fallback=args.fallback_model
    )
    worker_socket = None if args.no_llm else llm_worker_socket(directory)
    ours = explain_log_line(args.line)
    by_model = partial(_reworded, ours, llm_request, worker_socket, lambda it: it)
    _print_answer(ours, by_model if worker_socket is not None else None, as_json=args.json)


def _reworded(
    ours: CitedAnswer, llm_request: LlmRequest, worker_socket: Path | None, more: More
) -> CitedAnswer | None:
    """Return the rule-based answer with the LLM's description of the evidence, or None on failure."""
    from engine.reports.assistant.ask.rewriting import merge_llm_text

    written = _ask_llm(llm_request, worker_socket, more)
    return None if written is None else merge_llm_text(ours, written)


def _print_answer(
    ours: CitedAnswer, by_model: Callable[[], CitedAnswer | None] | None, *, as_json: bool
) -> None:
    """Print the LLM's answer, or the given rule-based answer if the LLM gives none.

    On a terminal, the rule-based answer is shown while the LLM is working.
    """
    shown = _show(ours) if not as_json and (by_model is None or sys.stdout.isatty()) else 0
    written = by_model() if by_model is not None else None
    if as_json:
        _write_json(written or ours)
    elif written is not None:
        _erase_lines(shown)
        _show(written)
        if sys.stderr.isatty():
            print(
                f"rate this answer: {COMMAND} admin llm-usage --helped, or --did-not-help",
                file=sys.stderr,
            )
    elif not shown:
        _show(ours)


def _ask_llm(llm_request: LlmRequest, worker_socket: Path | None, more: More) -> LlmAnswer | None:
    """Send a request through the LLM worker's socket and return the response, or None on failure.

    The socket is None if there is no LLM. The reason for a failure goes to standard error. The
    callback that adds context to the request is slow, so it is called only after the rule-based
    answer has been printed.
    """
    from engine.llm.request import LlmAnswer
    from engine.reports.assistant.ask.flow import request_llm_answer

    if worker_socket is None:
        return None
    word = request_llm_answer(more(llm_request), worker_socket, _progress)
    _progress("")
    if isinstance(word, LlmAnswer):
        return word
    _report_failure(word.why)
    return None


def _report_failure(why: str) -> None:
    print(f"showing the built-in answer instead of an LLM answer: {why}", file=sys.stderr)


def _show_evidence(lines: Iterable[str], *, as_json: bool) -> None:
    from engine.reports.assistant.ask.answer import CitedAnswer, Part, Statement
    from engine.reports.incidents.postmortem.escaping import plain

    if not as_json:
        print("\n".join(map(plain, lines)))
        return
    first, *rest = (Statement(line) for line in lines)
    _write_json(CitedAnswer((first,), (Part("", tuple(rest)),)))


def _write_json(answer: CitedAnswer) -> None:
    print(msgspec.json.format(msgspec.json.encode(answer)).decode())


# --- Terminal output ------------------------------------------------------------------------------


def _show(answer: CitedAnswer) -> int:
    """Print ``answer`` and return the number of lines printed."""
    from engine.reports.assistant.ask.answer import format_answer

    width = terminal_width(PIPED_WIDTH)
    text = format_answer(answer, min(max(width, MIN_WIDTH), WIDEST))
    print(text, end="", flush=True)
    return text.count("\n")


def _erase_lines(lines: int) -> None:
    """Erase the last ``lines`` lines from the terminal, unless they have scrolled off the screen."""
    if 0 < lines < shutil.get_terminal_size().lines:
        sys.stdout.write(f"\x1b[{lines}F\x1b[J")


def _progress(line: str) -> None:
    if sys.stderr.isatty():
        # A line that wraps could not be erased.
        sys.stderr.write(f"\r\x1b[K{line[: shutil.get_terminal_size().columns - 1]}")
        sys.stderr.flush()
