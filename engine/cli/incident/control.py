"""``incident declare``, ``severity``, ``note``, ``resolve`` and ``false-alarm``."""

import argparse
import asyncio
from collections.abc import Collection

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import service_argument
from engine.cli.incident.client import IncidentClient, find_open_incident
from engine.core.installation import COMMAND
from engine.core.types import (
    MAX_TEXT,
    SEVERITIES,
    IncidentDeclared,
    ManualResolution,
    NoteAdded,
    SeveritySet,
)
from engine.reports.incidents.postmortem.escaping import plain
from engine.stream.mutes import kind_and_name, subject_of

DEFAULT_SEVERITY = 2
MAX_NAMED = 12
POLL_INTERVAL_S, MAX_POLLS = 1.0, 5
"""An idle agent takes a step every 2 s, in which it mutes the symptoms of a false alarm."""


def add_declare_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("title", type=_text, metavar="TITLE", help="say what is wrong, in one line")
    parser.add_argument(
        "--service",
        type=service_argument,
        metavar="NAME",
        default="",
        help="name the affected service or machine (default: the site as its users see it)",
    )
    parser.add_argument(
        "--severity",
        type=_severity,
        default=DEFAULT_SEVERITY,
        metavar="1-4",
        help="set the severity; 1 is the highest, and 1 and 2 page the person on call (default: 2)",
    )
    add_engine_arguments(parser)
    parser.set_defaults(send=_declare)


def add_severity_arguments(parser: argparse.ArgumentParser) -> None:
    _add_incident(parser)
    parser.add_argument(
        "severity", type=_severity, metavar="1-4", help="set this severity; 1 is the highest"
    )
    parser.set_defaults(send=_set_severity)


def add_note_arguments(parser: argparse.ArgumentParser) -> None:
    _add_incident(parser)
    parser.add_argument("text", type=_text, metavar="TEXT", help="write the note, in one line")
    parser.set_defaults(send=_add_note)


def add_resolve_arguments(parser: argparse.ArgumentParser) -> None:
    _add_closing(parser, ManualResolution.FIXED)


def add_false_alarm_arguments(parser: argparse.ArgumentParser) -> None:
    _add_closing(parser, ManualResolution.FALSE_ALARM)


def _add_closing(parser: argparse.ArgumentParser, how: ManualResolution) -> None:
    _add_incident(parser)
    parser.add_argument(
        "--note", type=_text, metavar="TEXT", help="record why the incident is closed"
    )
    parser.set_defaults(send=_close, how=how)


def _add_incident(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "incident",
        metavar="ID",
        help="select the open incident by ID or number, such as shop/payments#7 or 7",
    )
    add_engine_arguments(parser)


def _severity(text: str) -> int:
    digits = text.upper().removeprefix("SEV")
    if digits not in map(str, SEVERITIES):
        raise argparse.ArgumentTypeError(f"{text!r} is not a severity; use 1 (highest) to 4")
    return int(digits)


def _text(text: str) -> str:
    line = " ".join(text.split())
    if not 0 < len(line) <= MAX_TEXT:
        raise argparse.ArgumentTypeError(
            f"the text has {len(line)} characters, but must have 1 to {MAX_TEXT}"
        )
    return line


def run(args: argparse.Namespace) -> int:
    """Submit the chosen command, and wait until the ledger has recorded it.

    Raises:
        CommandError: The engine does not respond, or the agents ignore the command.
    """
    where = select_engine(args)

    async def send() -> None:
        print(plain(await args.send(IncidentClient(OperatorClient(where)), args)))

    run_engine_request(send)
    return 0


async def _declare(client: IncidentClient, args: argparse.Namespace) -> str:
    status = await client.status()
    subject = args.service or status.subjects[0]
    subject = subject if subject in status.subjects else await client.entry_for(subject)
    if subject not in status.subjects:
        more = ", …" if len(status.subjects) > MAX_NAMED else ""
        raise CommandError(
            f"{subject!r} is not monitored. Use one of: {', '.join(status.subjects[:MAX_NAMED])}{more}",
            exit_code=2,
        )
    await client.submit(lambda it: IncidentDeclared(it, subject, args.severity, args.title))
    keys = (it.key for it in (await client.status()).incidents if it.subject == subject)
    return (
        f"Declared incident {next(keys, subject)} as SEV{args.severity}. The agents look for its "
        "cause, and it stays open until an operator resolves it."
    )


async def _set_severity(client: IncidentClient, args: argparse.Namespace) -> str:
    status = await client.status()
    key = find_open_incident(status, args.incident).key
    await client.submit(lambda it: SeveritySet(it, key, args.severity))
    return f"Incident {key} is now SEV{args.severity}."


async def _add_note(client: IncidentClient, args: argparse.Namespace) -> str:
    key = find_open_incident(await client.status(), args.incident).key
    await client.submit(lambda it: NoteAdded(it, key, args.text))
    return f"Added the note to incident {key}."


async def _close(client: IncidentClient, args: argparse.Namespace) -> str:
    status = await client.status()
    incident = find_open_incident(status, args.incident)
    await client.close(incident, args.how, args.note or "")
    if args.how is not ManualResolution.FALSE_ALARM:
        again = " If the agents still see the failure, they open a new incident."
        return f"Closed incident {incident.key} as resolved.{again * incident.is_confirmed}"
    closed = f"Closed incident {incident.key} as a false alarm."
    muted = await _new_mutes(client, status.false_alarm_mutes)
    if not muted:
        return f"{closed} No symptom has been muted. To list all mutes, run: {COMMAND} mute"
    return (
        f"{closed} Muted until they end: {', '.join(map(_describe_target, muted))}. "
        f"To end one sooner, run: {COMMAND} unmute {kind_and_name(muted[0])[1]}"
    )


async def _new_mutes(client: IncidentClient, before: Collection[str]) -> list[str]:
    """Return the mutes on which the agents agree after a false alarm, once no more are added."""
    muted: list[str] = []
    for _ in range(MAX_POLLS):
        await asyncio.sleep(POLL_INTERVAL_S)
        added = [it for it in (await client.status()).false_alarm_mutes if it not in before]
        if added and added == muted:
            break
        muted = added
    return muted


def _describe_target(target: str) -> str:
    kind, name = kind_and_name(target)
    subject = subject_of(target)
    return f"{subject} (id {name})" if subject else f"{kind} {name}"
