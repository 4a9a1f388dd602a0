"""How this machine becomes a place: it shows its key, tells what runs here, and waits for an operator's word."""

import argparse
import asyncio
import time
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from engine.cli import CommandError
from engine.cli.accepting import certificate_of
from engine.cli.asking import LOOK_EVERY_S, run_errand
from engine.cli.connect import add_to, where_of
from engine.cli.edited_settings import check, put
from engine.cli.questions import Questions
from engine.clock import SystemClock
from engine.codec import Malformed
from engine.outside.telling import names_anybody, read_ways
from engine.paths import RunPaths
from engine.places.folders import place_folder
from engine.places.joining import Found, Welcome
from engine.places.membership import Papers
from engine.places.names import told_apart
from engine.places.outside_watcher import Watching, check_watching, watch_there
from engine.settings import read_settings, with_bindings
from engine.signing import Ed25519Signer
from engine.stream.access import is_loopback
from engine.stream.afar import NotAdmitted
from engine.stream.invitation import Invitation, read_invitation
from engine.stream.link import NotFound
from engine.stream.remembered import Known, is_name

__all__ = ["become_place", "look_again"]

TELL_EVERY_S = 30.0


def become_place(word: str, args: argparse.Namespace) -> Papers:
    """Have this machine ordered in as the place that ``word`` is for.

    Raises:
        CommandError: the engine does not answer or does not know the word, or nothing runs here.
        Malformed: it is no such word.
    """
    if args.outside:
        _check_outside(args)
    invitation = read_invitation(word, "main.py place add")
    papers, once = _begun(invitation, args), Ed25519Signer.from_seed(invitation.seed)
    run_errand(lambda: _join(papers, once, args))
    return papers


def _check_outside(args: argparse.Namespace) -> None:
    """Reject options with which the external monitor would not start, before it is enrolled."""
    config: Path | None = args.config
    if config is None:
        raise CommandError(
            "who is told from here? write [tell] or [handover] into a file, and name it: --config outside.toml "
            "(docs/outside.md)",
            exit_code=2,
        )
    if not names_anybody(read_ways(config)):
        raise CommandError(f"{config}: nobody is told: write [tell] or [handover]", exit_code=2)
    check_watching(Watching(args.url or "", str(config), also=tuple(args.also)))


def look_again(papers: Papers, args: argparse.Namespace) -> None:
    """Look what runs here now, and tell the swarm; an operator's word takes it into the fleet.

    Raises:
        CommandError: the engine does not answer, or does not know this place any more.
    """
    if args.outside:
        _check_outside(args)
    run_errand(lambda: _join(papers, None, args))


def _say(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)


def _begun(invitation: Invitation, args: argparse.Namespace) -> Papers:
    """The papers of the place that ``invitation`` is for, with keys of its own."""
    name = invitation.engine if is_name(invitation.engine) else "engine"
    papers = Papers(RunPaths(place_folder(name)))
    known = Known(invitation.url, invitation.person, invitation.cluster, certificate_of(invitation))
    if papers.is_there() and papers.known.cluster != known.cluster:
        raise Malformed(
            f"this machine is a place of another swarm called {name}; first, if that has gone: main.py leave {name}"
        )
    papers.begin(known)
    if args.bus:
        papers.serve(args.bus)
    return papers


async def _join(papers: Papers, once: Ed25519Signer | None, args: argparse.Namespace) -> None:
    known = papers.known
    welcome = await _asked(papers, once, Found(), outside=args.outside)
    found = Found() if args.outside else await _found_here(papers, welcome, args)
    told_s, began_s = 0.0, time.monotonic()
    while True:
        welcome = await _asked(papers, once, found, outside=args.outside)
        if found.service and papers.follow_names(welcome):
            found = what_runs(papers.paths.settings, known.person)  # Another one came first.
            continue
        if welcome.enrolled and welcome.far.servers:
            break
        now_s = time.monotonic()
        if not welcome.enrolled and now_s - told_s > TELL_EVERY_S:
            told_s = now_s
            _say(
                f"{known.person} waits for the word of an operator there: main.py place add {known.person}"
            )
        if welcome.enrolled and now_s - began_s > TELL_EVERY_S:
            raise CommandError(
                f"{known.url}: the bus of that swarm is not open; see the engine's log"
            )
        await asyncio.sleep(4 * LOOK_EVERY_S)
    papers.take(welcome)
    if args.outside:
        _watch_outside(papers, welcome, args)
        return
    new = [str(it.name) for it in found.service if welcome.taken.get(it.name) != known.person]
    _say(f"this machine is {known.person}, a place of {papers.paths.root.name}")
    if new:
        _say(f"not in the fleet yet: {', '.join(new)}; there: main.py place add {known.person}")


def _watch_outside(papers: Papers, welcome: Welcome, args: argparse.Namespace) -> None:
    """Note what this machine is to watch."""
    promise = welcome.promise
    host = urlsplit(promise.url).hostname or ""
    url = args.url or (promise.url if promise.url and not is_loopback(host) else "")
    if not url:
        raise CommandError(
            "the engine asks no page that others reach; name it as customers do: main.py join --outside --url https://…"
        )
    watching = Watching(
        url,
        str(args.config.resolve()),
        "" if args.url else promise.host,
        tuple(args.also),
    )
    check_watching(watching)
    watch_there(papers.paths, watching)
    _say(f"this machine is {papers.known.person}; it watches {url} as customers do")


async def _asked(
    papers: Papers, once: Ed25519Signer | None, found: Found, *, outside: bool
) -> Welcome:
    """What the engine says: to this place's own key, or to the one-time one while that does not count."""
    now_ms = SystemClock().unix_ms()
    try:
        return await papers.ask(found, now_ms, outside=outside)
    except NotAdmitted:
        if once is None:
            raise CommandError(
                "the swarm does not know this machine, or no more; on the engine's machine: main.py place add "
                f"{papers.known.person}"
            ) from None
    try:
        return await papers.ask(found, now_ms, once, outside=outside)
    except NotAdmitted:
        raise CommandError(
            f"this line was used, or is over; for another one, on the engine's machine: main.py place add "
            f"{papers.known.person}"
        ) from None
    except NotFound as error:
        raise CommandError(str(error)) from None


# --- what runs here ---------------------------------------------------------------------------------


async def _found_here(papers: Papers, welcome: Welcome, args: argparse.Namespace) -> Found:
    """What runs here, by the place's own file, which gets what is new."""
    from engine.discovery.file_text import place_text
    from engine.discovery.look_around import look_around
    from engine.discovery.table import looked_lines, table_lines

    _say("looking around; nothing is changed")
    questions = Questions(take_defaults=args.yes)
    where = await where_of(args, questions)
    seen = await look_around(where, lambda looked: _say(*looked_lines(looked)))
    file, name = papers.paths.settings, papers.known.person
    services = tuple(
        msgspec.structs.replace(it, name=told_apart(it.name, name, welcome.taken))
        for it in seen.services
    )
    seen = msgspec.structs.replace(seen, services=services, promise=None)
    if not services and not file.exists():
        raise CommandError("no service was found here; run it where your services run")
    _say("", *table_lines(services, seen.metrics), "")
    if file.exists():
        wanted = argparse.Namespace(file=file, may=None, yes=True)
        await asyncio.to_thread(add_to, wanted, seen, questions)
    else:
        text = place_text(name, services, seen.calls, seen.metrics)
        check(text, file)
        put(file, text)
    return what_runs(file, name)


def what_runs(file: Path, place: str) -> Found:
    """What ``file`` says that runs at ``place``.

    Raises:
        Malformed: it is wrong.
    """
    settings, manifest, _ = read_settings(file)
    manifest = with_bindings(manifest, settings)
    services = tuple(msgspec.structs.replace(it, place=place, may={}) for it in manifest.service)
    names = {str(it.name) for it in services}
    return Found(services, tuple(it for it in manifest.call if {it.caller, it.callee} <= names))
