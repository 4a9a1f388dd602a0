"""``main.py place add``: invites a node, registers its key and adds its services to the fleet."""

import argparse
import asyncio
import secrets
import shlex
import time
from collections.abc import Callable

import msgspec

from engine.cli import CommandError
from engine.cli.bus_servers import allow_bus_server
from engine.cli.operator_client import LOOK_EVERY_S, Asking
from engine.cli.program import PACKAGE
from engine.cli.remote_address import way_in
from engine.cli.submit import fleet_order, have_ordered, require_duty, standing_of, until_next_epoch
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.operator_requests import LawStanding
from engine.core.codec import Malformed
from engine.core.paths import RunPaths
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import AuthorId, CommandId, Duty, Enrolled, Policy, Post
from engine.server.nodes.enrolment import await_machine, forget_machine, request_of
from engine.server.nodes.join_protocol import (
    Awaited,
    Found,
    Request,
    is_signed_by,
    read_request,
    unchecked,
)
from engine.stream.invitation import Invitation

__all__ = ["add_place", "describe_mode"]

HOLDS_MS = 3_600_000
WITHIN_S = 90.0
RENAMED_WITHIN_S = 30.0
MAX_ATTEMPTS = 16
"""Maximum retries of a command that loses a race with another node's. Each loss costs at most one epoch."""


def _say(line: str) -> None:
    print(line, flush=True)


async def add_place(paths: RunPaths, args: argparse.Namespace) -> None:
    """Print the join command for a new node, wait for the node, and register it and its services.

    Raises:
        CommandError: The node cannot be added, or does not join in time.
    """
    name, asking = AuthorId(args.name), Asking(paths)
    standing = await standing_of(asking)
    if standing.fold < Enrolled.SINCE:
        raise CommandError("this run is of an older release; first: main.py upgrade")
    if name in standing.posts:
        await _take_new(paths, asking, standing, name, args.may)
        if getattr(args, "bus", False):
            await allow_bus_server(paths, name)
        return
    if name in {*standing.people, *standing.invited, *standing.join_tokens, *standing.agents}:
        raise CommandError(
            f"{name} is the name of an operator, an agent or a join token; choose another name",
            exit_code=2,
        )
    require_duty(standing, asking.operator.name, Duty.GOVERN)
    at, fingerprint = await way_in(paths, args.listen, args.at, name, f"main.py place add {name}")
    seed = secrets.token_bytes(32)
    once, until_ms = Ed25519Signer.from_seed(seed), asking.now_ms + HOLDS_MS
    await_machine(paths, name, Awaited(once.public_key, until_ms, asking.operator.name))
    cluster = asking.operator.cluster
    word = Invitation(name, at, cluster, standing.fleet.name, seed, until_ms, fingerprint).word
    _say(f"On {name}, within an hour:\n\n  {PACKAGE} join {shlex.quote(word)}\n")
    _say(f"waiting for {name}; Ctrl-C gives it up")
    verifier = Ed25519Verifier()

    def said(key: bytes = once.public_key) -> Request | None:
        raw = request_of(paths, name)
        if not raw or not is_signed_by(raw, key, verifier):
            return None
        try:
            return read_request(raw, key, cluster, verifier, asking.now_ms)
        except Malformed:
            return None  # The engine checked it on arrival, so it is only stale.

    try:
        request = await _heard(said, until_ms, asking)
        found = _here(request, name)
        _say(f"{name} is there: {_names(found, outside=request.outside)}")
        await _enrol(asking, name, said, request.public_key)
        if getattr(args, "bus", False):
            await allow_bus_server(paths, name)
        await _add_services(paths, asking, name, found, args.may)
    finally:
        forget_machine(paths, name)


async def _heard(said: Callable[[], Request | None], until_ms: int, asking: Asking) -> Request:
    while (request := said()) is None:
        if asking.now_ms > until_ms:
            raise CommandError("nobody has come within an hour; give the command again")
        await asyncio.sleep(LOOK_EVERY_S)
    return request


async def _enrol(
    asking: Asking, name: AuthorId, said: Callable[[], Request | None], public_key: bytes
) -> None:
    """Register the joining node's ``public_key``. The node signs a new claim in each epoch.

    Raises:
        CommandError: Another machine uses the same invitation, or the registration times out.
    """
    deadline, attempts = time.monotonic() + WITHIN_S, 0
    while True:
        standing = await standing_of(asking)
        if name in standing.posts:
            if standing.node_keys.get(name, public_key) != public_key:
                raise CommandError(f"another node has joined as {name}; choose another name")
            return
        request = said()
        if request is not None and request.public_key != public_key:
            raise CommandError(
                f"two machines have come with this line, and {name} is none of them yet: find out who else "
                "has it, and give the command again for a new one"
            )
        if request is not None and request.epoch == standing.epoch:
            key, claim = request.public_key, request.claim
            post = Post.WATCHER if request.outside else Post.HANDS

            def enrolled(
                command: CommandId, key: bytes = key, claim: bytes = claim, post: Post = post
            ) -> Enrolled:
                return Enrolled(command, name, post, key, claim, str(name))

            try:
                ordered = await have_ordered(asking, enrolled, WITHIN_S)
            except CommandError as error:
                # The node signs its claim for one epoch, and other commands may have ended that
                # epoch.
                attempts += 1
                if "hold this key" not in str(error) or attempts > MAX_ATTEMPTS:
                    raise
            else:
                await until_next_epoch(asking, ordered, _say, WITHIN_S)
            deadline = time.monotonic() + WITHIN_S
        if time.monotonic() > deadline:
            raise CommandError(f"{name} has gone again; give the command again")
        await asyncio.sleep(LOOK_EVERY_S)


def _here(request: Request, name: AuthorId) -> Found:
    """Return the services in the request, all assigned to node ``name`` whatever the request claims."""
    found = request.what_runs()
    services = tuple(msgspec.structs.replace(it, place=str(name)) for it in found.service)
    return Found(services, found.call)


def _names(found: Found, *, outside: bool) -> str:
    if outside:
        return "an external monitor; check with main.py doctor that it runs"
    return ", ".join(str(it.name) for it in found.service) or "nothing runs there"


async def _take_new(
    paths: RunPaths, asking: Asking, standing: LawStanding, name: AuthorId, may: Policy
) -> None:
    """Add the services that an existing node has discovered since it joined."""
    raw = request_of(paths, name)
    known = {str(it.name) for it in standing.fleet.service if it.place == standing.posts[name]}
    found = Found()
    if raw:
        found = _here(unchecked(raw), name)
    new = Found(tuple(it for it in found.service if str(it.name) not in known), found.call)
    if not new.service:
        _say(
            f"{name} is a place already, with {', '.join(sorted(known)) or 'nothing'}. What runs there since is "
            "found by that machine: main.py join --look. If it has lost its keys, first: main.py place remove "
            f"{name}"
        )
        return
    await _order_services(asking, standing, name, new, may)


async def _add_services(
    paths: RunPaths, asking: Asking, name: AuthorId, found: Found, may: Policy
) -> None:
    """Add a joining node's services to the fleet, and retry if another node takes the same names."""
    for attempt in range(MAX_ATTEMPTS + 1):
        standing, found = await _named_apart(paths, asking, name, found)
        try:
            await _order_services(asking, standing, name, found, may)
        except CommandError as error:
            if "by now" not in str(error) or attempt == MAX_ATTEMPTS:
                raise
            # Another node's change took the name. This node renames its service once that takes
            # effect.
            standing = await standing_of(asking)
            if standing.boundary:
                await until_next_epoch(asking, standing, _say, WITHIN_S)
        else:
            return


async def _named_apart(
    paths: RunPaths, asking: Asking, name: AuthorId, found: Found
) -> tuple[LawStanding, Found]:
    """Wait until the node has renamed services whose names other nodes use.

    Return the configuration that the names were compared with, and the node's services.
    """
    deadline = time.monotonic() + RENAMED_WITHIN_S
    while True:
        if raw := request_of(paths, name):
            found = _here(unchecked(raw), name)
        standing = await standing_of(asking)
        if not _on_other_nodes(standing.fleet, name, found) or time.monotonic() > deadline:
            return standing, found
        await asyncio.sleep(LOOK_EVERY_S)


def _on_other_nodes(fleet: Manifest, name: AuthorId, found: Found) -> list[str]:
    """Return the services in ``found`` whose names the fleet has on other nodes."""
    elsewhere = {it.name for it in fleet.service if it.place != name}
    return [str(it.name) for it in found.service if it.name in elsewhere]


async def _order_services(
    asking: Asking, standing: LawStanding, name: AuthorId, found: Found, may: Policy
) -> None:
    fleet = standing.fleet
    added = tuple(
        msgspec.structs.replace(it, may={"*": may})
        for it in found.service
        if _is_new(fleet, it.name)
    )
    if added:
        names = {str(it.name) for it in (*fleet.service, *added) if it.place == name}
        calls = tuple(
            it for it in found.call if {it.caller, it.callee} <= names and it not in fleet.call
        )
        wanted = msgspec.structs.replace(
            fleet, service=(*fleet.service, *added), call=(*fleet.call, *calls)
        )
        ordered = await have_ordered(asking, fleet_order(standing, wanted), WITHIN_S)
        after = await until_next_epoch(asking, ordered, _say, WITHIN_S)
        here = {it.name for it in after.fleet.service if it.place == name}
        if any(it.name not in here for it in added):
            raise CommandError(
                f"another change has replaced the services of {name} by now; repeat: main.py place add {name}"
            )
        _say(
            f"{', '.join(str(it.name) for it in added)}: monitored from now on; "
            f"{describe_mode(may, fleet)} (main.py trust changes that)"
        )
    if others := _on_other_nodes(fleet, name, found):
        _say(
            f"left out, because another node has a service of that name: {', '.join(others)}. Run on {name}: "
            f"main.py join --look; then here: main.py place add {name}"
        )


def describe_mode(mode: Policy, fleet: Manifest) -> str:
    """Return what the swarm does about a failure of a new service in ``mode``."""
    if mode is Policy.OBSERVE:
        return "the swarm reports what it would do, and does nothing"
    if mode is Policy.ASK:
        return "each fix needs an approval"
    if fleet.earns_trust:
        return "a fix needs an approval until it has helped that service, and then runs unattended"
    return "fixes run unattended where the policy allows that"


def _is_new(fleet: Manifest, name: str) -> bool:
    return all(str(it.name) != name for it in fleet.service)
