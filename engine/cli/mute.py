"""``mute``, ``unmute`` and ``accept``: silence a site, a service or a warning, or accept its change."""

import argparse
import json
from collections.abc import Callable, Mapping
from difflib import get_close_matches

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.engine_state import read_state
from engine.cli.common.external_names import externals_named
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import print_selection, service_argument
from engine.cli.common.submit import submit_and_wait
from engine.cli.maintenance.externals import TIMEOUT_S
from engine.cli.maintenance.start import parse_duration_argument
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.redaction import printable
from engine.core.types import MAX_TEXT, MuteEnded, MuteKind, MuteOrigin, MuteStarted
from engine.core.types.mutes import MAX_MUTE_MS
from engine.observe.checks.acceptance import ACCEPTANCE_S, ACCEPTED
from engine.stream.local_instances import EngineLocator
from engine.stream.mutes import IF_MUTED, IF_UNMUTED, NEVER_WORKED, describe_mute, labelled_mute
from engine.stream.remote import RemoteEngine
from engine.stream.service_names import row_named
from engine.stream.state import MuteRow, MuteTargetRow, ScreenState


def _duration_s(text: str) -> int:
    found = parse_duration_argument(text)
    if not 0 < 1_000 * found <= MAX_MUTE_MS:
        raise argparse.ArgumentTypeError(f"{text}: a mute must last between 1 second and 30 days")
    return found


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "target",
        nargs="?",
        metavar="TARGET",
        help="mute this site, service, external dependency or warning id (default: list the mutes and known problems)",
    )
    parser.add_argument(
        "--for",
        dest="duration_s",
        type=_duration_s,
        default=0,
        metavar="DURATION",
        help="end the mute after this time, such as 2h or 7d (default: when the target recovers)",
    )
    parser.add_argument("--reason", default="", metavar="TEXT", help="record why you mute it")
    parser.add_argument("--json", action="store_true", help="print the mutes as one JSON object")
    add_engine_arguments(parser)
    parser.set_defaults(send=None)


def add_unmute_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``unmute``."""
    parser.add_argument(
        "target", metavar="TARGET", help="unmute this site, service, external dependency or id"
    )
    add_engine_arguments(parser)
    parser.set_defaults(send=_unmute, duration_s=0, reason="")


def add_accept_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``accept``."""
    parser.add_argument(
        "target", metavar="TARGET", help="accept the pages and durations of this site or service"
    )
    add_engine_arguments(parser)
    parser.set_defaults(send=_accept, duration_s=0, reason="")


def run(args: argparse.Namespace) -> int:
    """Start or end a mute, or list the mutes.

    Raises:
        CommandError: The target is unknown, the engine does not respond, or the agents reject the command.
    """
    if len(args.reason) > MAX_TEXT:
        raise CommandError(
            f"--reason has {len(args.reason)} characters; the limit is {MAX_TEXT}", exit_code=2
        )
    if args.target is None and (args.duration_s or args.reason):
        raise CommandError("name the site, service or warning to mute", exit_code=2)
    where = select_engine(args)
    command = args.send or (_list if args.target is None else _mute)
    run_engine_request(lambda: command(where, args))
    return 0


def find_target[Row: (MuteRow, MuteTargetRow)](
    typed: str, rows: Mapping[str, Row], what: str
) -> Row:
    """Return the row that ``typed`` names, with or without its kind.

    Raises:
        CommandError: No row or several rows have that name.
    """
    word = typed.lower()
    found = [
        it
        for it in rows.values()
        if word in map(str.lower, (it.name, it.target, f"{it.kind}:{it.name}"))
    ]
    service = f"service:{service_argument(typed.removeprefix('service:'))}"
    found = found or [it for it in rows.values() if f"{it.kind}:{it.name}" == service]
    found = found or externals_named(word, rows)
    if len(found) == 1:
        return found[0]
    if found:
        choices = " or ".join(f"{it.kind}:{it.name}" for it in found)
        raise CommandError(printable(f"{typed!r} is ambiguous. Use {choices}"), exit_code=2)
    names = {it.name: it for it in rows.values()}
    close = get_close_matches(word, names)
    texts = {name: f"{it.target} {it.problem}".lower() for name, it in names.items()}
    close += [name for name, text in texts.items() if word in text and name not in close]
    shown = [f"{it} ({names[it].problem or names[it].kind})" for it in (close or list(names))[:5]]
    hint = (
        f". {'Close matches' if close else 'Choices include'}: {', '.join(shown)}" if shown else ""
    )
    raise CommandError(printable(f"{typed!r} is not {what}{hint}"), exit_code=2)


def _entry(typed: str, state: ScreenState) -> str:
    """Return the target that ``SERVICE-NODE`` or ``SERVICE@NODE`` stands for, and any other unchanged."""
    name = typed.removeprefix("service:")
    row = row_named(state.services, name)
    if row is None and "@" in name:
        row = row_named(state.services, service_argument(name))
    return typed if row is None or row.name == name else f"service:{row.name}"


def _select[Row: (MuteRow, MuteTargetRow)](
    typed: str, state: ScreenState, rows: Mapping[str, Row], what: str
) -> Row:
    """Return the result of ``find_target``, and print a note if a plain name selects one of several instances."""
    row = find_target(_entry(typed, state), rows, what)
    own = state.services.get(row.name) if row.kind == MuteKind.SERVICE else None
    if own is not None and own.service == service_argument(typed.removeprefix("service:")):
        others = (it for it in state.services.values() if it.service == own.service and it != own)
        print_selection(own.service, own.label, (f"{it.service}-{it.node}" for it in others))
    return row


async def _state(
    where: DataPaths | RemoteEngine,
    until: Callable[[ScreenState], bool] = lambda it: bool(it.mute_targets),
) -> ScreenState:
    engine = where if isinstance(where, RemoteEngine) else EngineLocator(where.root)
    state, why = await read_state(engine, until)
    if state is None:
        raise CommandError(
            f"the engine does not respond ({why or 'timeout'}). Run: {COMMAND} doctor"
        )
    return state


async def _list(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    state = await _state(where)
    _print(list(state.mutes.values()), state, as_json=args.json)


def _print(rows: list[MuteRow], state: ScreenState, *, as_json: bool) -> None:
    if as_json:
        print(json.dumps({"mutes": [msgspec.structs.asdict(it) for it in rows]}, indent=2))
        return
    lines = (f"{labelled_mute(it, state).statement}\n  {describe_mute(it)}" for it in rows)
    print(printable("\n".join(lines)) or "Nothing is muted, and there are no known problems.")


async def _accept(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    client, state = OperatorClient(where), await _state(where)
    kinds = (MuteKind.SITE, MuteKind.SERVICE)
    targets = {key: it for key, it in state.mute_targets.items() if it.kind in kinds}
    row = _select(args.target, state, targets, "a site or a service")
    until_ms = client.now_ms + 1_000 * ACCEPTANCE_S
    await submit_and_wait(
        client, lambda it: MuteStarted(it, row.target, until_ms, ACCEPTED), TIMEOUT_S
    )
    print(
        printable(
            f"The changed pages and slow responses of {labelled_mute(row, state).name} now count as "
            f"normal, but its errors do not. It is muted for {ACCEPTANCE_S // 60} minutes, while "
            "the checks learn that."
        )
    )


async def _mute(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    client, state = OperatorClient(where), await _state(where)
    row = _select(
        args.target,
        state,
        state.mute_targets,
        "a site, a service, an external dependency or a warning id",
    )
    if row.needs_duration and not args.duration_s:
        raise CommandError("this warning can only be muted for a time. Add --for", exit_code=2)
    until_ms = args.duration_s and client.now_ms + 1_000 * args.duration_s
    reason = " ".join(args.reason.split())
    await submit_and_wait(
        client, lambda it: MuteStarted(it, row.target, until_ms, reason), TIMEOUT_S
    )
    mute = MuteRow(
        row.target,
        row.kind,
        row.name,
        row.problem,
        MuteOrigin.OPERATOR,
        client.operator.name,
        reason,
        until_ms,
    )
    state = await _state(where, lambda it: row.target in it.mutes)
    mute = msgspec.structs.replace(mute, incidents=state.mutes.get(row.target, mute).incidents)
    _print([mute], state, as_json=args.json)
    if args.json:
        return
    print(IF_MUTED)
    muted = {key for it in state.mutes.values() for key in it.incidents}
    for it in (state.incident, *state.beside.values()):
        if it is not None and not it.closed_ms:
            effect = "stays open, but no longer pages" if it.key in muted else "is not muted"
            print(f"Incident {it.key} {effect}.")
    if not (row.problem or until_ms):
        print("It seems healthy, so the mute may end in a minute. To keep it longer, add --for.")


async def _unmute(where: DataPaths | RemoteEngine, args: argparse.Namespace) -> None:
    state = await _state(where)
    row = _select(args.target, state, state.mutes, "muted")
    if row.origin == NEVER_WORKED:
        raise CommandError("this site has never worked. It can page once a probe has succeeded")
    await submit_and_wait(OperatorClient(where), lambda it: MuteEnded(it, row.target), TIMEOUT_S)
    print(printable(f"Unmuted {row.kind} {labelled_mute(row, state).name}. {IF_UNMUTED}"))
