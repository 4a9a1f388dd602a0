"""``change verify``: waits for the verdict on a deployment, and returns it as an exit code."""

import argparse
import asyncio
import sys
import time

import msgspec

from engine.cli import CommandError
from engine.cli.change.undo import describe_result
from engine.cli.common.change_client import POLL_INTERVAL_S, ChangeClient, Progress
from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.node_selection import select_engine_or_node
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import selected_entry, service_argument
from engine.cli.common.submit import fetch_config_status, own_node
from engine.cli.incident.report import since_ms
from engine.cli.maintenance.start import parse_duration_argument
from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.core.types import ChangeVerdict
from engine.observe.fleet.instances import label_of
from engine.observe.fleet.manifest import Manifest
from engine.outputs.summary.change_text import change_statement, undo_advice
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.summary.names import command_name
from engine.reports.incidents.change_status import ChangeStatus
from engine.reports.incidents.change_verification import (
    NO_CHANGE,
    DeploymentWatch,
    Verification,
    verify,
)
from engine.reports.incidents.postmortem.escaping import plain
from engine.reports.incidents.views.undo_progress import UndoProgress, UndoStage
from engine.stream.changes import PENDING

DEFAULT_TIMEOUT_S = 300
DEFAULT_WAIT_S = 45
EXIT_CODES: dict[str, int] = {
    ChangeVerdict.HEALTHY: 0,
    ChangeVerdict.UNHEALTHY: 3,
    ChangeVerdict.INCONCLUSIVE: 4,
    PENDING: 4,
    NO_CHANGE: 5,
}
"""The codes 1 and 2 stand for an error and for wrong arguments, as in all commands."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service",
        type=service_argument,
        metavar="SERVICE",
        help="verify the deployment of this service",
    )
    which = parser.add_mutually_exclusive_group()
    which.add_argument(
        "--since",
        type=since_ms,
        metavar="TIME",
        help=(
            "verify the newest deployment since this time, such as 2026-05-01T03:00:00Z or 10m "
            "(default: one of the last two minutes that has not already been judged healthy)"
        ),
    )
    which.add_argument("--change", metavar="ID", help="verify the change with this id")
    parser.add_argument(
        "--wait",
        type=parse_duration_argument,
        default=DEFAULT_WAIT_S,
        metavar="TIME",
        help="wait this long for the deployment to be seen (default: 45s)",
    )
    parser.add_argument(
        "--timeout",
        type=parse_duration_argument,
        default=DEFAULT_TIMEOUT_S,
        metavar="TIME",
        help="wait this long for the verdict, and as long again for a rollback (default: 5m)",
    )
    parser.add_argument(
        "--rollback",
        action="store_true",
        help="have an unhealthy change undone, under the usual policy and quorum; the exit code stays 3",
    )
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Wait for the verdict on a service's deployment, and return its exit code.

    Raises:
        CommandError: The engine does not respond, or knows no such service or change.
    """
    if args.change == "":
        raise CommandError("--change is empty. Give the id of a change", exit_code=2)
    where, verdicts = select_engine_or_node(args), list[str]()

    async def verify_and_report() -> None:
        progress = Progress()
        operator = OperatorClient(where)
        status = await fetch_config_status(operator)
        args.service = selected_entry(status.fleet, args.service, own_node(operator, status))
        client = ChangeClient(operator, progress)
        verdicts.append(await _verify_and_report(client, progress, status.fleet, args))

    try:
        run_engine_request(verify_and_report)
    except KeyboardInterrupt:
        print("\nStopped waiting. The agents continue with the change.", file=sys.stderr)
        raise
    return EXIT_CODES[verdicts[0]]


async def _verify_and_report(
    client: ChangeClient, progress: Progress, fleet: Manifest, args: argparse.Namespace
) -> str:
    found = await _wait_for_verdict(client, progress, fleet, args)
    is_unhealthy = found.verdict == ChangeVerdict.UNHEALTHY
    if not args.json:
        print("\n".join(map(plain, _report(found, advises_undo=not args.rollback))), flush=True)
    undo = None
    if is_unhealthy and args.rollback:
        try:
            undo = await client.undo(found.changes[0], args.timeout)
        except CommandError as error:  # The exit code must still give the verdict.
            undo = UndoProgress(UndoStage.NOT_DONE, f"The undo could not be requested: {error}")
    if args.json:
        result = msgspec.structs.asdict(found) | {"undo": undo}
        print(msgspec.json.format(msgspec.json.encode(result)).decode())
    elif undo is not None:
        print(describe_result(undo))
    return found.verdict


async def _wait_for_verdict(
    client: ChangeClient, progress: Progress, fleet: Manifest, args: argparse.Namespace
) -> Verification:
    deadline_s, change = time.monotonic() + args.timeout, args.change or ""
    status = await client.status(args.service, change)
    wait_ms = 1_000 * min(args.wait, args.timeout)
    watch = DeploymentWatch(args.service, status.now_ms, wait_ms, args.since)
    while True:
        if change:
            found = verify(args.service, status.changes)
            is_final = found.verdict != PENDING
        else:
            found, is_final = watch.step(status.changes, status.now_ms)
        if found.verdict == NO_CHANGE and is_final:
            message = _why_no_change(fleet, args.service, status)
            return msgspec.structs.replace(found, message=message)
        if is_final:
            return found
        if found.verdict == PENDING and time.monotonic() >= deadline_s:
            message = f"No verdict within {format_time_span(1_000 * args.timeout)}."
            return msgspec.structs.replace(found, message=message)
        progress.show(_activity(fleet, found))
        await asyncio.sleep(POLL_INTERVAL_S)
        status = await client.status(args.service, change)


def _activity(fleet: Manifest, found: Verification) -> str:
    if not found.changes:
        return f"Waiting for a change of {label_of(fleet, found.service)} to be seen."
    first, more = found.changes[0], len(found.changes) - 1
    named = (
        f"change {first.short_id}{f' and {more} more' if more else ''} ({change_statement(first)})"
    )
    if found.verdict == PENDING:
        return f"Waiting for the verdict on {named}."
    return f"Checking that {named} is the newest."


def _why_no_change(fleet: Manifest, entry: str, status: ChangeStatus) -> str:
    service = label_of(fleet, entry)
    if not status.is_observed:
        return (
            f"Changes of {service} cannot be seen. Record the deployment with: {COMMAND} change "
            f"record {command_name(fleet, entry)} NAME --kind release"
        )
    newest = next((it for it in status.changes if not it.is_undo), None)
    if newest is None:
        return f"No change of {service} was seen."
    age = format_time_span(status.now_ms - newest.live_ms)
    return (
        f"No new change of {service} was seen. The newest is {newest.short_id}, from {age} ago. "
        f"If that is your deployment, add --change {newest.short_id}, or pass the deployment's "
        "start time with --since."
    )


def _report(found: Verification, *, advises_undo: bool) -> list[str]:
    lines = [f"{it.short_id}  {change_statement(it)}" for it in found.changes]
    sentences = found.changes[0].verdict_text.splitlines() if found.changes else []
    lines += sentences if " ".join(sentences) == found.message else [found.message]
    if found.verdict == ChangeVerdict.UNHEALTHY:
        change = found.changes[0]
        if change.reverted_ms and advises_undo:
            lines.append(f"Change {change.short_id} is already undone.")
        elif advises_undo:
            advice = undo_advice(change)
            is_command = change.can_undo or (change.undo_command and change.owner is None)
            lines.append(f"To undo it, {advice}" if is_command else capitalize_first(advice))
    return lines
