"""The steps of joining a swarm: send this node's key and services, then wait for approval."""

import argparse
import asyncio
import socket
from urllib.parse import urlsplit

import msgspec

from engine.cli import CommandError
from engine.cli.connect import add_to, where_of
from engine.cli.edited_settings import check, put
from engine.cli.join_client import DEFAULT_TIMEOUT_S, Credential, JoinClient, what_runs
from engine.cli.operator_client import run_errand
from engine.cli.prompts import Questions
from engine.core.codec import Malformed
from engine.core.net.access import is_loopback
from engine.core.paths import RunPaths
from engine.core.types import AuthorId
from engine.server.external_monitor.notifier import names_anybody, read_ways
from engine.server.nodes.directories import place_folder
from engine.server.nodes.join_protocol import Found, Welcome
from engine.server.nodes.join_token_text import is_token, node_name_of, read_token
from engine.server.nodes.membership import BUS_NEEDS_PERMISSION, Papers
from engine.server.nodes.monitor_node import Watching, check_watching, watch_there
from engine.server.nodes.names import told_apart
from engine.stream.invitation import read_invitation
from engine.stream.saved_engines import NO_NAME, Known, is_name

__all__ = ["become_place", "finish_joining", "look_again", "what_runs"]


def become_place(word: str, args: argparse.Namespace) -> Papers:
    """Join this machine as a node, with the one-time invitation or the join token in ``word``.

    Raises:
        CommandError: The engine is unreachable or rejects ``word``, or no service runs here.
        Malformed: ``word`` is neither an invitation nor a token.
    """
    timeout_s = getattr(args, "timeout", DEFAULT_TIMEOUT_S)
    name = getattr(args, "name", None)
    if is_token(word):
        if args.outside:
            raise Malformed(
                "a token cannot add an external monitor; on the engine's host: main.py place add NAME"
            )
        invitation = read_token(word)
        args = argparse.Namespace(**{**vars(args), "yes": True})
    else:
        if args.outside:
            _check_outside(args)
        invitation = read_invitation(word, "main.py place add")
        if name not in (None, invitation.person):
            raise Malformed(f"this line is for the node {invitation.person}; leave --name out")
        name = invitation.person
    credential = Credential(invitation, is_token=is_token(word))
    papers = _begun(credential, name, timeout_s)
    if args.bus:
        papers.serve(args.bus)
    client = JoinClient(papers, credential, timeout_s, outside=args.outside)
    run_errand(lambda: _join(papers, client, args))
    return papers


def finish_joining(papers: Papers, args: argparse.Namespace) -> None:
    """Fetch the files that an interrupted ``join`` did not receive.

    Raises:
        CommandError: the engine does not answer, or has not enrolled this node.
    """
    if not papers.paths.settings.exists():
        raise CommandError(
            "this node has not finished joining; repeat the join command with its line or token"
        )
    client = JoinClient(papers, None, args.timeout)
    run_errand(lambda: client.until_joined(what_runs(papers.paths.settings, papers.known.person)))


def _check_outside(args: argparse.Namespace) -> None:
    """Reject options with which the external monitor would not start, before it is enrolled."""
    config = args.config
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
    """Discover the local services again and report them. An operator must add them to the fleet.

    Raises:
        CommandError: The engine does not respond, or no longer knows this node.
    """
    if args.outside:
        _check_outside(args)
    client = JoinClient(
        papers, None, getattr(args, "timeout", DEFAULT_TIMEOUT_S), outside=args.outside
    )
    run_errand(lambda: _join(papers, client, args))


def _say(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)


def _begun(credential: Credential, node: str | None, timeout_s: float) -> Papers:
    """Create this node's data directory and keys. ``node`` is its name, if the user gave one."""
    invitation = credential.invitation
    swarm = invitation.engine if is_name(invitation.engine) else "engine"
    papers = Papers(RunPaths(place_folder(swarm)))
    before = papers.known if papers.is_there() else None
    if before is not None and before.cluster != invitation.cluster:
        raise Malformed(
            f"this machine is a place of another swarm called {swarm}; first, if that has gone: main.py leave {swarm}"
        )
    if before is not None and papers.has_joined and node not in (None, before.person):
        raise Malformed(
            f"this host has joined as {before.person}. To join as {node}, first run: main.py leave {swarm}"
        )
    if node is None:
        # The host name may have changed since the key was sent.
        node = before.person if before is not None else node_name_of(socket.gethostname())
    if not is_name(node):
        raise Malformed(f"--name: {node!r} is not a name: {NO_NAME}")
    certificate = credential.certificate(timeout_s)
    papers.begin(Known(invitation.url, AuthorId(node), invitation.cluster, certificate))
    return papers


async def _join(papers: Papers, client: JoinClient, args: argparse.Namespace) -> None:
    known = papers.known
    welcome = await client.ask(Found())
    found = Found() if args.outside else await _found_here(papers, welcome, args)
    welcome, found = await client.until_joined(found)
    if papers.serves and f"wss://{papers.serves}" not in welcome.far.urls:
        _say(BUS_NEEDS_PERMISSION.format(known.person))
    if args.outside:
        _watch_outside(papers, welcome, args)
        return
    new = [str(it.name) for it in found.service if welcome.taken.get(it.name) != known.person]
    _say(f"this machine is {known.person}, a place of {papers.paths.root.name}")
    if new:
        _say(f"not in the fleet yet: {', '.join(new)}; there: main.py place add {known.person}")


def _watch_outside(papers: Papers, welcome: Welcome, args: argparse.Namespace) -> None:
    """Store the external monitor's configuration."""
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


# --- Service discovery ----------------------------------------------------------------------------


async def _found_here(papers: Papers, welcome: Welcome, args: argparse.Namespace) -> Found:
    """Discover the local services, add new ones to the node's settings file, and return all of them."""
    from engine.config.discovery.scan import look_around
    from engine.config.discovery.settings_text import place_text
    from engine.config.discovery.table import looked_lines, table_lines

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
