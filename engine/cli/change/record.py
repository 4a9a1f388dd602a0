"""``change record``: adds a change that cannot be observed, such as a feature flag, to the change log."""

import argparse

import msgspec

from engine.cli import CommandError
from engine.cli.common.change_client import SUBMIT_TIMEOUT_S, ChangeClient, Progress
from engine.cli.common.engine_selection import add_engine_arguments
from engine.cli.common.node_selection import select_engine_or_node
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import service_argument
from engine.cli.common.submit import fetch_config_status, resolve_service, submit_and_wait
from engine.consensus.cluster.operator_requests import DescribeChangeRequest
from engine.core.installation import COMMAND
from engine.core.ledger_texts import redact_operation
from engine.core.redaction import redact
from engine.core.types import ChangeDeclared, ChangeKind, CommandId, ServiceName
from engine.outputs.summary.names import labelled_change
from engine.stream.changes import ShownChange

MAX_CHARS = {"NAME": 120, "--description": 300, "--author": 64}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "service", type=service_argument, metavar="SERVICE", help="record a change of this service"
    )
    parser.add_argument(
        "name",
        metavar="NAME",
        help="name what has changed, such as a feature flag; the name stays in the ledger",
    )
    parser.add_argument(
        "--kind",
        choices=[str(it) for it in ChangeKind],
        default=str(ChangeKind.FLAG),
        metavar="KIND",
        help=f"set the kind of change: {', '.join(ChangeKind)} (default: flag)",
    )
    parser.add_argument(
        "--description", metavar="TEXT", default="", help="describe the change in one sentence"
    )
    parser.add_argument(
        "--author", metavar="NAME", default="", help="name who made the change (default: you)"
    )
    parser.add_argument("--json", action="store_true", help="print the recorded change as JSON")
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Record a change in the ledger, and its description in the change log.

    Raises:
        CommandError: An argument is invalid, the engine does not respond, or the agents reject the change.
    """
    texts = (args.name, args.description, args.author)
    for (label, limit), text in zip(MAX_CHARS.items(), texts, strict=True):
        if len(text) > limit or not text.isprintable():
            message = f"{label} must be one line of at most {limit} characters"
            raise CommandError(message, exit_code=2)
    if not args.name.strip():
        raise CommandError("NAME is empty. Name what has changed", exit_code=2)
    if redact(args.name) != args.name:
        message = (
            "NAME seems to contain a secret, and the ledger would keep it. Leave the value out"
        )
        raise CommandError(message, exit_code=2)
    where = select_engine_or_node(args)
    run_engine_request(lambda: _record(OperatorClient(where), args))
    return 0


async def _record(client: OperatorClient, args: argparse.Namespace) -> None:
    args.service = await resolve_service(client, args.service)
    fleet = (await fetch_config_status(client)).fleet
    at_ms = (await ChangeClient(client, Progress()).status(args.service)).now_ms
    signed: list[ChangeDeclared] = []

    def declare(command: CommandId) -> ChangeDeclared:
        kind = ChangeKind(args.kind)
        record = ChangeDeclared(command, ServiceName(args.service), kind, args.name, at_ms)
        signed.extend([redact_operation(record)] if command else [])
        return record

    await submit_and_wait(client, declare, SUBMIT_TIMEOUT_S)
    # A slow submission is signed again, and any of the copies may be the one in the ledger.
    reply, reason = "", ""
    for record in signed:
        request = DescribeChangeRequest(
            *client.request_header(), record, args.description, args.author
        )
        try:
            reply = await client.ask(request)
        except CommandError as error:
            reason = str(error)
    if not reply:
        raise CommandError(f"the change is recorded, but its description is not: {reason}")
    change = msgspec.json.decode(reply, type=ShownChange)
    if args.json:
        print(msgspec.json.format(reply))
    else:
        change = labelled_change(fleet, change)
        print(f"Recorded change {change.short_id} of {change.label}. To wait for its verdict, run:")
        print(f"{COMMAND} change verify {change.command_name} --change {change.short_id}")
