"""How a run is started: what the engine keeps running, the founding, and then the engine itself."""

import os
import sys
from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from types import MappingProxyType
from typing import NamedTuple

import structlog

from engine.actuator.freeze_tcp import knock_far
from engine.bus import server
from engine.bus.nats import reach_bus, show_bus_key
from engine.clock import SystemClock
from engine.cluster import founding
from engine.cluster.agent_generations import in_office
from engine.cluster.fleet_manifest import read_manifest
from engine.cluster.genesis import ACTUATOR, Genesis
from engine.ledger.sqlite import open_ledger
from engine.paths import RunPaths
from engine.places.bus_access import BUS
from engine.places.enrolment import hosted_anywhere
from engine.process.fork_server import ForkServer
from engine.process.instance_lock import stay_alone
from engine.process.logging_setup import log_to_stderr
from engine.process.supervisor import (
    Child,
    ProcessState,
    Supervisor,
    write_states,
)
from engine.scribe.credentials import key_kept_from_others
from engine.scribe.settings import Models, read_models, with_deployed, write_models
from engine.service.agent_replacement import MAIN, agent_children
from engine.service.engine import Engine
from engine.service.teller_client import orders_of
from engine.settings import settings_of
from engine.signing import Ed25519Verifier
from engine.stream.access import Listen
from engine.stream.deploying import Deployer
from engine.stream.drilling import Drills
from engine.teller.process import write_orders
from engine.teller.secrets import kept_from_others
from engine.vocabulary import AuthorId

__all__ = ["OPERATOR", "Abroad", "run_engine"]

OPERATOR = AuthorId("operator")
log = structlog.get_logger()

ENGINE = "engine"
"""Its user on the bus."""


class Abroad(NamedTuple):
    """What belongs to a swarm over several machines and is not on the engine's."""

    servers: tuple[str, ...]
    """Where the bus is."""
    actuator: tuple[str, int]
    """Where the actuator's port is."""
    operators: Mapping[AuthorId, bytes] = MappingProxyType({})
    """Who gives commands from the founding on, by their public keys; none: the engine makes a key.

    If it has made one, those who are named at a later start can enrol (``engine.service.first_operator``).
    """


def _bus_child(paths: RunPaths, size: int) -> Child:
    """The server of the engine's own bus."""
    if taken := server.leave_taken_port(paths):
        log.warning("bus_door_is_taken", at=taken, mend="end what listens there")
    prepared = server.prepare(paths, [agent for agent, _ in founding.swarm_of(size)])
    return Child(BUS, list(prepared.argv), paths.bus / "nats.err")


def swarm_children(
    paths: RunPaths, size: int, elsewhere: Collection[AuthorId] = ()
) -> Sequence[Child]:
    """The agents of a swarm but those ``elsewhere``, and those whose key in force is held at a place."""
    agents, now = [agent for agent, _ in founding.swarm_of(size)], _last_constitution(paths)
    # A place may have been asked to take an agent, and never have come to it.
    hosted = hosted_anywhere(paths) if now is not None else ()
    away = [it for it, which in hosted if now is not None and in_office(paths, it, now) == which]
    return agent_children(paths, agents, now, {*elsewhere, *away})


def actuator_child(paths: RunPaths) -> Child:
    """The actuator's process."""
    argv = [sys.executable, str(MAIN), "actuator", "--run-dir", str(paths.root)]
    return Child("actuator", argv, paths.actuator / "actuator.err")


def teller_child(paths: RunPaths, environment: Mapping[str, str] | None) -> Child:
    """The process that tells people; ``environment`` has its secrets, where any stand there."""
    argv = [sys.executable, str(MAIN), "teller", "--run-dir", str(paths.root)]
    if paths.apart is not None:
        argv += ["--private-dir", str(paths.apart)]
    # Somebody has to tell that the engine was killed.
    return Child("teller", argv, paths.teller / "teller.err", environment, outlives=True)


def scribe_child(paths: RunPaths, key: Mapping[str, str]) -> Child:
    """The process that has language models write; ``key`` is what it alone may have in its environment."""
    argv = [sys.executable, str(MAIN), "scribe", "--run-dir", str(paths.root)]
    if paths.apart is not None:
        argv += ["--private-dir", str(paths.apart)]
    environment = {**os.environ, **key} if key else None
    return Child("scribe", argv, paths.scribe / "scribe.err", environment)


def models_of(paths: RunPaths) -> Models | None:
    """Whom the scribe of the run at ``paths`` may ask; None where there is to be none.

    Raises:
        Malformed: the settings are wrong.
    """
    settings = settings_of(paths)
    return settings.models if settings is not None else read_models(paths.models)


def _last_constitution(paths: RunPaths) -> Genesis | None:
    """By which constitution the log went on when the engine was last here; None before the first."""
    if not paths.engine_ledger.exists():
        return None
    # The first use at a start. A ledger with a gap ends before the gap until the follower has filled it.
    store = open_ledger(paths.engine_ledger, detach_after_gap=True)
    try:
        return store.epochs.constitution
    finally:
        store.close()


async def run_engine(
    paths: RunPaths,
    size: int,
    elsewhere: Collection[AuthorId] = (),
    listen: Listen | None = None,
    deployer: Deployer | None = None,
    drills: Drills | None = None,
    abroad: Abroad | None = None,
) -> None:
    """Be the engine of the run at ``paths`` until cancelled.

    Agents ``elsewhere`` belong to the swarm, and somebody else keeps their processes running; so does he
    with the actuator where it is among them, and with it and the bus where they are ``abroad``.

    Raises:
        Malformed: a file of the run is wrong, or not what genesis pins.
    """
    log_to_stderr("engine")
    clock = SystemClock()

    def changed(states: list[ProcessState]) -> None:
        try:
            write_states(states, paths.processes)
        except OSError as error:
            # For people and drills only: no process is to wait for a disk to have room again.
            log.warning("states_not_written", why=str(error))

    forks = ForkServer("engine.cli.agent", "engine.agents.process", "engine.cli.actuator")
    supervisor = Supervisor(clock, changed, forks)
    orders, models = orders_of(paths), models_of(paths)
    hidden = ExitStack()
    if abroad is not None:
        await stay_alone(paths.engine, "engine", founding.wait_s(paths))
        show_bus_key(paths, ENGINE)
    try:
        models_key = hidden.enter_context(key_kept_from_others(models))
        environment = hidden.enter_context(kept_from_others())
        if abroad is None:
            supervisor.add(_bus_child(paths, size))
            if ACTUATOR not in elsewhere:
                supervisor.add(actuator_child(paths))
        for child in swarm_children(paths, size, elsewhere):
            supervisor.add(child)
        if orders is not None:
            write_orders(paths, orders)
            supervisor.add(teller_child(paths, environment))
        # What a scribe left that was killed would have people wait for it.
        paths.scribe_socket.unlink(missing_ok=True)
        if models is not None:
            write_models(paths, with_deployed(models, os.environ))
            supervisor.add(scribe_child(paths, models_key))
        if not paths.genesis.exists():
            manifest = read_manifest(paths.manifest)
            operators = abroad.operators if abroad is not None else {}
            for name, key in operators.items():
                founding.publish_half(paths, name, key)
            await founding.found(
                paths,
                manifest.name,
                size,
                [*operators] or [OPERATOR],
                with_probe=not paths.settings.exists(),
            )
        constitution = await founding.constitution(paths)
        knock = None
        if abroad is not None:
            key, verifier = constitution[0].actuator, Ed25519Verifier()
            knock = partial(knock_far, abroad.actuator, public_key=key, verifier=verifier)
        bus = await reach_bus(paths, ENGINE, abroad.servers if abroad is not None else ())
        listen = listen or Listen()
        try:
            await Engine(
                paths,
                constitution,
                bus,
                supervisor,
                clock,
                listen,
                deployer,
                drills,
                knock,
                has_teller=orders is not None,
                named_operators=abroad.operators if abroad is not None else None,
            ).run()
        finally:
            await bus.close()
    finally:
        await supervisor.stop()
        forks.close()
        hidden.close()
