"""``incident investigate``: lets a language model look for the cause of an incident."""

import argparse
import asyncio
import sys
from contextlib import AsyncExitStack, closing
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import remote_output, run_remotely
from engine.cli.incident.history import (
    WIDEST,
    add_ledger_arguments,
    default_data_dir,
    find_incident_key,
    terminal_width,
)
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.llm.investigation.record import Investigation, InvestigationStatus
from engine.reports.incidents.opinions.store import InvestigationStore
from engine.reports.incidents.opinions.wording import describe_step, opinion_of
from engine.stream.opinions import opinion_lines

if TYPE_CHECKING:
    from engine.stream.past_incidents import PastIncident
    from engine.stream.remote import RemoteEngine


NO_REPORT = 4
"""The exit code if no model gave a report that passed the checks."""
PIPED_WIDTH = 100


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "incident",
        nargs="?",
        metavar="ID",
        help="select the incident by ID or number, such as shop/payments#7 or 7 (default: the newest)",
    )
    parser.add_argument(
        "--fallback-model",
        action="store_true",
        help="skip the cheap model, and use the stronger fallback model at once",
    )
    how = parser.add_mutually_exclusive_group()
    how.add_argument(
        "--background",
        action="store_true",
        help="let the engine run the investigation, and return at once (always on with --connect)",
    )
    how.add_argument(
        "--llm",
        type=Path,
        metavar="FILE",
        help="use the [llm] table of this file (default: the models of the running instance)",
    )
    how.add_argument("--queued", default="", help=argparse.SUPPRESS)
    parser.add_argument(
        "--json", action="store_true", help="print the report and the steps as JSON"
    )
    add_ledger_arguments(parser, elsewhere=True)


def run(args: argparse.Namespace) -> int:
    """Investigate an incident, or ask the engine to do so.

    Raises:
        CommandError: There is no such incident, or no LLM is configured.
    """
    if not args.background:
        # A remote command may not run as long as an investigation.
        args.arguments = [*args.arguments, "--background"]
    if (code := run_remotely(args)) is not None:
        return code
    path = args.ledger or args.data_dir or default_data_dir()
    if args.background:
        print(_enqueue(path, args.incident, fallback_only=args.fallback_model))
        print(f"To see the result, run: {COMMAND} incident show {args.incident or ''}".rstrip())
        return 0
    record = asyncio.run(_investigate(args, path))
    if args.json:
        print(msgspec.json.format(msgspec.json.encode(record)).decode())
    else:
        width = min(terminal_width(PIPED_WIDTH), WIDEST)
        # On a terminal, the steps have just been shown as progress.
        lines = opinion_lines(opinion_of(record), width, with_steps=not sys.stdout.isatty())
        print("\n".join(["", *lines] if sys.stdout.isatty() else lines))
    return 0 if record.report is not None else NO_REPORT


def request_in_background(location: Path | RemoteEngine, incident: str) -> str:
    """Ask a local or remote engine to investigate ``incident``, and return a message for the user.

    Raises:
        CommandError: There is no such incident, or the engine has no LLM.
    """
    if isinstance(location, Path):
        return _enqueue(location, incident, fallback_only=False)
    output = remote_output(location, ("incident", "investigate", incident, "--background"))
    return output.partition("\n")[0]


def _enqueue(path: Path, wanted: str | None, *, fallback_only: bool) -> str:
    ledger, incident = _find_incident(path, wanted)
    _worker_socket(path)
    try:
        is_new = InvestigationStore(ledger).enqueue(
            incident.key, SystemClock().unix_ms(), fallback_only=fallback_only
        )
    except (Malformed, OSError) as error:
        raise CommandError(f"cannot request an investigation: {error}") from None
    return (
        f"An investigation of {incident.key} is {'requested' if is_new else 'already under way'}."
    )


def _find_incident(path: Path, wanted: str | None) -> tuple[Path, PastIncident]:
    """Return the ledger file and the selected incident."""
    from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at

    ledger = ledger_at(path)
    try:
        with closing(IncidentHistory(ledger)) as history:
            rows = history.all()
    except Malformed as error:
        raise CommandError(str(error)) from None
    key = find_incident_key(rows, wanted)
    return ledger, next(it for it in rows if it.key == key)


def _worker_socket(path: Path) -> Path:
    socket = DataPaths(path).llm_worker_socket
    if not socket.exists():
        raise CommandError(
            "no LLM is available: add an [llm] table to the settings and restart the engine, or "
            f"run {COMMAND} incident investigate --llm FILE. See docs/how-to/llm.md"
        )
    return socket


def _queued(path: Path, wanted: str) -> Investigation:
    for record in InvestigationStore(DataPaths(path).engine_ledger).read():
        if record.id == wanted:
            return record
    raise CommandError(f"there is no queued investigation {wanted!r}")


async def _investigate(args: argparse.Namespace, path: Path) -> Investigation:
    from engine.reports.assistant.investigations.runner import new_investigation, run_investigation

    queued = _queued(path, args.queued) if args.queued else None
    ledger, incident = _find_incident(path, queued.incident if queued else args.incident)
    record = queued or new_investigation(incident.key, fallback_only=args.fallback_model)
    # A recording or a copied ledger is left unchanged.
    is_instance = ledger == DataPaths(path).engine_ledger
    reporter = _ProgressReporter(InvestigationStore(ledger) if is_instance else None)
    async with AsyncExitStack() as stack:
        if args.llm is None:
            worker = _worker_socket(path)
        else:
            from engine.cli.common.temporary_llm_worker import temporary_llm_worker

            worker = await stack.enter_async_context(temporary_llm_worker(args.llm))
        print(f"Investigating {record.incident}. Press Ctrl-C to stop.", file=sys.stderr)
        return await run_investigation(
            record, path, worker, reporter.update, may_propose=not incident.closed_ms
        )


class _ProgressReporter:
    """Prints each new step of an investigation, and stores the record for the other displays."""

    def __init__(self, store: InvestigationStore | None) -> None:
        self._store = store
        self._printed = 0
        self._model = ""

    def update(self, record: Investigation) -> None:
        if self._store is not None:
            try:
                self._store.save(record)
            except OSError as error:
                print(f"the investigation is not stored: {error}", file=sys.stderr)
                self._store = None
        if record.model != self._model and record.report is None:
            self._model = record.model
            print(f"  asking {record.model}", file=sys.stderr)
        for step in record.steps[self._printed :]:
            print(f"  {describe_step(step)}", file=sys.stderr)
        self._printed = len(record.steps)
        if record.status is InvestigationStatus.INTERRUPTED:
            print("The investigation was interrupted.", file=sys.stderr)
