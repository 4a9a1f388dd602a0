"""``main.py tell``: shows open notifications, tests channels and authorizes the notifier."""

import argparse
import asyncio
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import aiohttp
import msgspec

from engine.cli import CommandError
from engine.cli.component import run_named
from engine.cli.operator_client import Asking, run_errand
from engine.cli.submit import have_ordered, standing_of, until_next_epoch
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.epoch_config import amendments_of, claim
from engine.consensus.cluster.policy import Handover
from engine.consensus.ledger.epoch_file import read_charters
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.io.toml_files import tables_in
from engine.core.paths import RunPaths
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import AgentId, Appointed, CommandId
from engine.incidents.postmortem.escaping import plain
from engine.notify.channel_check import check_reach, try_way
from engine.notify.channel_setup import crew_of
from engine.notify.channels.handover import ABOUT, COMMAND, WEBHOOK
from engine.notify.dispatcher import Memory
from engine.notify.journal import Journal
from engine.notify.message import clock
from engine.notify.message import plain as message_plain
from engine.notify.process import read_orders
from engine.notify.responses import TELLER
from engine.notify.secrets import Secrets
from engine.notify.settings import HANDOVER, WAYS, Orders, Tell, read_tell
from engine.notify.web.key import key_at
from engine.notify.web.links import ALL, MOST_PERSON, Links
from engine.server.external_monitor.notifier import read_ways
from engine.stream.local_instances import live_runs

__all__ = ["add_arguments", "run"]

WITHIN_S = 30.0
DAY_MS = 86_400_000


def add_arguments(parser: argparse.ArgumentParser) -> None:
    what = parser.add_mutually_exclusive_group()
    what.add_argument(
        "--test",
        nargs="?",
        const="",
        metavar="WAY",
        help=f"send one marked message, change it and end it; by every way, or by one: {', '.join((*WAYS, HANDOVER))}",
    )
    what.add_argument(
        "--appoint",
        action="store_true",
        help="let the teller say in the log who acknowledged or noted elsewhere",
    )
    what.add_argument(
        "--link",
        metavar="NAME",
        help="an address for somebody's telephone: all that is open, which he can acknowledge by his name",
    )
    parser.add_argument(
        "--days",
        type=int,
        default=30,
        choices=range(1, 366),
        metavar="N",
        help="with --link: how long he can (default: 30)",
    )
    parser.add_argument(
        "--config", type=Path, metavar="FILE", help="with --test: settings with [tell]"
    )
    parser.add_argument(
        "--run-dir", type=Path, metavar="DIR", help="which run (default: the newest live one)"
    )


def run(args: argparse.Namespace) -> int:
    """Run the selected action. Return 1 if a test notification was not delivered.

    Raises:
        CommandError: No channel is configured, or a file is invalid.
    """
    try:
        if args.test is not None:
            return asyncio.run(_test(_settings(args), args.test))
        paths = run_named(args.run_dir)
        if args.link is not None:
            print(personal_link(paths, args.link, SystemClock().unix_ms() + args.days * DAY_MS))
            return 0
        if args.appoint:
            run_errand(lambda: _appoint(paths))
            return 0
        print("\n".join(map(plain, standing(paths))))
    except Malformed as error:
        raise CommandError(str(error)) from None
    return 0


def _settings(args: argparse.Namespace) -> Orders:
    """Return the ``[tell]`` and ``[handover]`` settings from ``--config``, or else from the instance."""
    files = [args.config] if args.config is not None else []
    if args.config is not None and not args.config.exists():
        raise CommandError(f"{args.config}: no such file", exit_code=2)
    policy = args.config
    if not files:
        runs = [RunPaths(args.run_dir)] if args.run_dir else [it.paths for it in live_runs()]
        files = [file for paths in runs[:1] for file in (paths.settings, paths.tell)]
        policy = runs[0].policy if runs and runs[0].policy.exists() else None
    tell = next(filter(None, map(read_tell, files)), None)
    orders = Orders(tell, _handover_in(policy) if policy is not None else Handover())
    if tell is not None or orders.ways:
        return orders
    where = str(args.config) if args.config else "--config FILE names none, and no live run has any"
    raise CommandError(f'{where}: no [tell]; add for instance: [tell] slack = "#incidents"')


def _handover_in(file: Path) -> Handover:
    """Return the ``[handover]`` section of ``file``, or of the policy file that it refers to."""
    named = tables_in(file).get("policy")
    return read_ways(file.parent / named if named and isinstance(named, str) else file).handover


# --- Channel tests --------------------------------------------------------------------------------


async def _test(orders: Orders, only: str) -> int:
    tell = orders.tell or Tell()
    # A [handover] alert is never resolved, so it is tested only on explicit request.
    handover = orders.handover if only == HANDOVER else Handover()
    system, good, tried = SystemClock(), True, False
    async with aiohttp.ClientSession() as session:
        for crew in crew_of(tell, Secrets(tell.secrets), session, system, handover=handover):
            if only and crew.member.name.split()[0] != only:
                continue
            tried = True
            is_delivered = True
            async for result in try_way(crew, "test", system.unix_ms()):
                print(f"{result.way:<12} {plain(result.said)}", flush=True)
                is_delivered = is_delivered and result.is_good
            reach = await check_reach(crew) if is_delivered else None
            if reach is not None:
                print(f"{reach.way:<12} {plain(reach.said)}", flush=True)
            good = good and is_delivered and (reach is None or reach.is_good)
    if not tried:
        instead = (
            f"; try [handover]: main.py tell --test {HANDOVER}" if HANDOVER in orders.ways else ""
        )
        raise CommandError(f"[tell] names no {only or 'way'}{instead}", exit_code=2)
    return int(not good)


# --- Open notifications ---------------------------------------------------------------------------


def standing(paths: RunPaths) -> Iterator[str]:
    """Yield one line for each open notification, with its channels and who acknowledged it.

    Raises:
        Malformed: The notifier's journal cannot be read.
    """
    if not paths.teller_journal.exists():
        yield "nobody is told of anything: the settings have no [tell] (docs/telling.md)"
        return
    with closing(Journal(paths.teller_journal)) as journal:
        memory = msgspec.json.decode(journal.state or b"{}", type=Memory)
        open_ones = [case for case in memory.board.cases if case.open]
        for name in dict.fromkeys(case.home for case in open_ones):
            cases = [case for case in open_ones if case.home == name]
            keys = {key for case in cases for key in case.open}
            has = journal.who_has(name) + [
                way
                for way in (COMMAND, WEBHOOK)
                if any(it.get(ABOUT) in keys for it in journal.standing_at(way).values())
            ]
            titles = ", ".join(case.last.title for case in cases)
            since = clock(min(case.since_ms for case in cases), None)
            told = memory.board.acknowledged
            said = [told[key].person for case in cases for key in case.open if key in told]
            said += [it.acknowledged for case in cases for it in case.open.values()]
            people = ", ".join(dict.fromkeys(filter(None, said)))
            answered = f"; {people} answered" if people else ""
            yield f"{titles}, since {since}: {', '.join(has) or 'nobody has been told'}{answered}"
        if not open_ones:
            yield "nothing is open"


# --- Personal links -------------------------------------------------------------------------------


def personal_link(paths: RunPaths, person: str, until_ms: int) -> str:
    """Return a URL at which ``person`` can see and acknowledge all open incidents.

    Raises:
        Malformed: The name is empty, or ``public_url`` is not configured.
    """
    name = message_plain(person, MOST_PERSON)
    if not name:
        raise Malformed("--link: say whose it is: --link ana")
    tell = read_orders(paths).tell if paths.teller_orders.exists() else None
    if tell is None or not tell.public_url:
        raise Malformed(
            'messages have no pages: [tell] needs public_url = "https://…" (docs/telling.md); then start '
            "the engine anew"
        )
    link = Links(tell.public_url, lambda: key_at(paths.links_key)).personal(ALL, name, until_ms)
    if not link:
        raise Malformed(f"{paths.links_key}: cannot be read; ask as the engine's user")
    return link


# --- Authorizing the notifier ---------------------------------------------------------------------


async def _appoint(paths: RunPaths) -> None:
    """Register the notifier's key, so that it can record acknowledgements and notes in the log."""
    genesis = genesis_file.read(paths.genesis)
    now = read_charters(paths.charters, genesis, Ed25519Verifier())[-1]
    if not (paths.teller / "key").exists():
        raise CommandError(f"{paths.root}: no teller was ever started: the settings have no [tell]")
    signer = Ed25519Signer.load(paths.teller / "key")
    if amendments_of(now).speakers.get(TELLER) == signer.public_key:
        print("it speaks for people already")
        return
    asking = Asking(paths)
    await standing_of(asking)

    def order(command: CommandId) -> Appointed:
        return Appointed(command, TELLER, signer.public_key, claim(AgentId(TELLER), now, signer))

    ordered = await have_ordered(asking, order, WITHIN_S)
    await until_next_epoch(asking, ordered, lambda line: print(line, flush=True), WITHIN_S)
    print(
        "who acknowledges or notes in Slack or PagerDuty stands in the log now, by his name there"
    )
