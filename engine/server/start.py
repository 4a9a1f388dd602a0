"""Starts an instance: launches the child processes, bootstraps the cluster and runs the engine."""

import asyncio
import os
import pwd
import signal
import sys
from collections.abc import AsyncGenerator, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from functools import partial
from types import MappingProxyType
from typing import NamedTuple

import structlog

from engine.config.loader import settings_of
from engine.consensus.bus import server
from engine.consensus.bus.nats import connect_to_bus, create_and_publish_bus_key
from engine.consensus.cluster import bootstrap
from engine.consensus.cluster.agent_generations import active_key_version
from engine.consensus.cluster.genesis import ACTUATOR, Genesis
from engine.consensus.ledger.integrity import move_aside_if_damaged
from engine.consensus.ledger.sqlite import open_ledger
from engine.core.clock import SystemClock
from engine.core.installation import COMMAND
from engine.core.net.access import ListenConfig
from engine.core.paths import DataPaths
from engine.core.process.exit_record import KILLED, record_exit
from engine.core.process.fork_server import ForkServer
from engine.core.process.instance_lock import acquire_instance_lock
from engine.core.process.logging_setup import log_to_stderr
from engine.core.process.privileges import become_user
from engine.core.process.supervisor import (
    Child,
    ProcessState,
    Supervisor,
    write_states,
)
from engine.core.signing import Ed25519Verifier
from engine.core.types import AuthorId
from engine.llm.credentials import withhold_api_key
from engine.llm.settings import (
    LlmConfig,
    read_llm_config,
    with_deployment_defaults,
    write_worker_config,
)
from engine.observe.fleet.manifest import read_manifest
from engine.outputs.notify.secrets import withhold_notifier_secrets
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig
from engine.outputs.web.hosting import serve_web_in_engine
from engine.remediation.actuator.freeze_tcp import send_remote_freeze_command
from engine.server.agent.agent_replacement import MAIN, agent_children
from engine.server.engine import Engine
from engine.server.format_upgrade import upgrading
from engine.server.isolation.accounts import WEB
from engine.server.isolation.processes import IsolatedProcesses
from engine.server.isolation.web_process import write_web_config
from engine.server.nodes.bus_access import BUS, bus_operators
from engine.server.nodes.enrolment import hosted_anywhere
from engine.server.notifier.notifier_process import write_notifier_config
from engine.server.views.notifier_client import notify_settings_of
from engine.stream.deploy_commands import Deployer
from engine.stream.drill_commands import DrillController

OPERATOR = AuthorId("operator")
log = structlog.get_logger()

ENGINE = "engine"
"""The engine's user name on the bus."""
MAX_ERROR_BYTES = 4 << 10
NOTIFIER = AuthorId("notifier")
"""The notifier's name among the processes that are started externally."""


class DistributedSetup(NamedTuple):
    """The addresses and operator keys for a swarm whose message bus and actuator run on other machines."""

    servers: tuple[str, ...]
    """The URLs of the bus servers."""
    actuator: tuple[str, int]
    """The actuator's host and port."""
    operators: Mapping[AuthorId, bytes] = MappingProxyType({})
    """The public keys of the bootstrap operators. If it is empty, the engine creates an operator key.

    In that case, operators named at a later start can enrol (``engine.server.operators.first_operator``).
    """


def _bus_child(paths: DataPaths, size: int, operators: Collection[AuthorId]) -> Child:
    """Return the child process definition for the engine's own bus server."""
    if taken := server.disable_remote_if_port_taken(paths):
        log.warning("bus_port_in_use", at=taken, fix="stop the process that uses the port")
    agents = [agent for agent, _ in bootstrap.agent_roster(size)]
    prepared = server.prepare(paths, agents, operators=bus_operators(paths, operators))
    return Child(BUS, list(prepared.argv), paths.bus / "nats.err")


def swarm_children(
    paths: DataPaths, size: int, elsewhere: Collection[AuthorId] = ()
) -> Sequence[Child]:
    """Return the agent processes that the engine must start.

    Agents that are started externally (``elsewhere``) or that run on another node are left out.
    """
    agents, now = [agent for agent, _ in bootstrap.agent_roster(size)], _last_epoch_config(paths)
    # A node may have been assigned an agent that it never started.
    hosted = hosted_anywhere(paths) if now is not None else ()
    away = [
        it
        for it, which in hosted
        if now is not None and active_key_version(paths, it, now) == which
    ]
    return agent_children(paths, agents, now, {*elsewhere, *away})


def actuator_child(paths: DataPaths) -> Child:
    """Return the child process definition for the actuator."""
    argv = [sys.executable, str(MAIN), "serve", "actuator", "--data-dir", str(paths.root)]
    return Child("actuator", argv, paths.actuator / "actuator.err")


def notifier_child(paths: DataPaths, environment: Mapping[str, str] | None) -> Child:
    """Return the child process definition for the notifier. ``environment`` holds its secrets, if any."""
    argv = [sys.executable, str(MAIN), "serve", "notifier", "--data-dir", str(paths.root)]
    if paths.apart is not None:
        argv += ["--private-dir", str(paths.apart)]
    # The notifier outlives the engine, so that it can report that the engine was killed.
    return Child("teller", argv, paths.notifier_dir / "teller.err", environment, outlives=True)


def _configure_notifier(paths: DataPaths, orders: NotifierProcessConfig | None) -> None:
    if orders is None:
        paths.notifier_config.unlink(missing_ok=True)  # The standby notifier follows this file.
    else:
        write_notifier_config(paths, orders)


def llm_worker_child(paths: DataPaths, key: Mapping[str, str]) -> Child:
    """Return the child process definition for the LLM worker.

    ``key`` holds the environment variables with the LLM API key, which no other process receives.
    """
    argv = [sys.executable, str(MAIN), "serve", "llm", "--data-dir", str(paths.root)]
    if paths.apart is not None:
        argv += ["--private-dir", str(paths.apart)]
    environment = {**os.environ, **key} if key else None
    return Child("scribe", argv, paths.llm_worker / "scribe.err", environment)


def llm_settings_of(paths: DataPaths) -> LlmConfig | None:
    """Return the LLM settings of the instance at ``paths``, or None if no LLM is configured.

    Raises:
        Malformed: The settings are invalid.
    """
    settings = settings_of(paths)
    return settings.llm if settings is not None else read_llm_config(paths.llm)


def _last_epoch_config(paths: DataPaths) -> Genesis | None:
    """Return the newest cluster configuration in the engine's ledger, or None if there is no ledger."""
    move_aside_if_damaged(paths.engine_ledger)
    if not paths.engine_ledger.exists():
        return None
    # This is the ledger's first use at startup. With a gap, it ends before the gap until the
    # follower fills it.
    store = open_ledger(paths.engine_ledger, detach_after_gap=True)
    try:
        return store.epochs.epoch_config
    finally:
        store.close()


def _record_crash(paths: DataPaths, child: Child, code: int) -> None:
    """Record the crash of a process that consensus needs. The actuator records its own."""
    if child.name in (ACTUATOR, WEB, "teller", "scribe"):
        return
    error = KILLED if code == -signal.SIGKILL else f"exit code {code}, see {child.log_file}"
    # A command that fails prints one last line, which begins with the command's name.
    last_line = b""
    with suppress(OSError), child.log_file.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - MAX_ERROR_BYTES))
        last_line = file.read().strip().rpartition(b"\n")[2]
    if code > 0 and last_line.startswith(COMMAND.encode()):
        error = last_line.decode(errors="replace").partition(": ")[2]
    record_exit(paths.notifier_dir, child.name, error)


def _shared_modules(paths: DataPaths) -> Iterator[str]:
    """Yield the modules for the fork server. A module that each agent imports later is not shared."""
    yield from (
        "engine.cli.serve.agent",
        "engine.server.agent.agent_process",
        "engine.cli.serve.actuator",
    )
    if (settings := settings_of(paths)) is not None:
        yield "engine.server.telemetry.live_telemetry"
        if settings.ingest is not None:
            yield from (
                "engine.observe.telemetry.adapters.listener",
                "engine.observe.telemetry.relay",
            )


def start_launcher(paths: DataPaths) -> IsolatedProcesses:
    """Start the launcher as root, and then turn this process into one of the engine's user."""
    isolated = IsolatedProcesses(paths, *_shared_modules(paths))
    account = pwd.getpwuid(paths.engine.stat().st_uid)
    with withhold_api_key(llm_settings_of(paths)), withhold_notifier_secrets():
        isolated.launch()
    groups = [*os.getgroups(), *os.getgrouplist(account.pw_name, account.pw_gid)]
    become_user(account.pw_uid, account.pw_gid, groups)
    os.environ.update(HOME=account.pw_dir, USER=account.pw_name, LOGNAME=account.pw_name)
    os.umask(0o022)  # The other users must be able to read their inboxes.
    return isolated


@asynccontextmanager
async def _serve_web(
    paths: DataPaths,
    config: NotifyConfig | None,
    supervisor: Supervisor,
    isolated: IsolatedProcesses | None,
) -> AsyncGenerator[None]:
    """Serve the web interface here, or start its process and keep all inboxes up to date."""
    if isolated is None:
        async with serve_web_in_engine(paths, config, SystemClock()):
            yield
        return
    write_web_config(paths, config or NotifyConfig())
    supervisor.add(Child(WEB, [sys.executable], paths.engine / "web.err", isolated_name=WEB))
    async with asyncio.TaskGroup() as tasks:
        exchanging = tasks.create_task(isolated.run())
        yield
        exchanging.cancel()


async def run_engine(
    paths: DataPaths,
    size: int,
    elsewhere: Collection[AuthorId] = (),
    listen: ListenConfig | None = None,
    deployer: Deployer | None = None,
    drills: DrillController | None = None,
    distributed: DistributedSetup | None = None,
    isolated: IsolatedProcesses | None = None,
    operators: Mapping[AuthorId, bytes] = MappingProxyType({}),
) -> None:
    """Start the child processes and run the engine for a data directory, until cancelled.

    ``size`` is the number of agents. Some agents, the actuator and the notifier may be started
    externally (``elsewhere``). The addresses of an external message bus and actuator are optional
    (``distributed``). ``isolated`` comes from ``start_launcher``. ``operators`` are the first
    operators of a swarm on one machine.

    Raises:
        Malformed: A file in the data directory is invalid or does not match the hash recorded at bootstrap.
    """
    log_to_stderr("engine")
    clock = SystemClock()

    def changed(states: list[ProcessState]) -> None:
        try:
            write_states(states, paths.processes)
        except OSError as error:
            # This file is only for users and drills, so a full disk must not block any process.
            log.warning("states_not_written", why=str(error))

    forks = isolated or ForkServer(*_shared_modules(paths))
    supervisor = (
        Supervisor(clock, changed, None, isolated.start_isolated)
        if isolated
        else Supervisor(clock, changed, forks)
    )
    supervisor.shares_stderr = "IC_ENVIRONMENT" in os.environ  # On AWS, nobody can open a log file.
    supervisor.on_crash = partial(_record_crash, paths)
    operators = distributed.operators if distributed is not None else operators
    orders, llm = notify_settings_of(paths), llm_settings_of(paths)
    hidden = ExitStack()
    if distributed is not None:
        await acquire_instance_lock(paths.engine, "engine", bootstrap.wait_s(paths))
        create_and_publish_bus_key(paths, ENGINE)
    try:
        models_key = hidden.enter_context(withhold_api_key(llm))
        environment = hidden.enter_context(withhold_notifier_secrets())
        # The notifier comes first, so that it can report a failure of any later step.
        _configure_notifier(paths, orders)
        if orders is not None and NOTIFIER not in elsewhere:
            supervisor.add(notifier_child(paths, environment))
        if distributed is None:
            supervisor.add(_bus_child(paths, size, operators))
            if ACTUATOR not in elsewhere:
                supervisor.add(actuator_child(paths))
        for child in swarm_children(paths, size, elsewhere):
            supervisor.add(child)
        # A socket left by a killed LLM worker would make clients wait for it.
        paths.llm_worker_socket.unlink(missing_ok=True)
        if llm is not None:
            write_worker_config(paths, with_deployment_defaults(llm, os.environ))
            supervisor.add(llm_worker_child(paths, models_key))
        if not paths.genesis.exists():
            manifest = read_manifest(paths.manifest)
            for name, key in operators.items():
                bootstrap.publish_public_key(paths, name, key)
            await bootstrap.bootstrap_cluster(
                paths,
                manifest.name,
                size,
                [*operators] or [OPERATOR],
                with_probe=not paths.settings.exists(),
                is_starting=supervisor.is_on_first_run,
            )
        epoch_config = await bootstrap.wait_for_genesis(paths)
        send_freeze = None
        if distributed is not None:
            key, verifier = epoch_config[0].actuator, Ed25519Verifier()
            send_freeze = partial(
                send_remote_freeze_command, distributed.actuator, public_key=key, verifier=verifier
            )
        bus = await connect_to_bus(
            paths, ENGINE, distributed.servers if distributed is not None else ()
        )
        listen = listen or ListenConfig()
        try:
            async with (
                _serve_web(paths, orders.notify if orders else None, supervisor, isolated),
                upgrading(paths, is_actuator=False),
            ):
                await Engine(
                    paths,
                    epoch_config,
                    bus,
                    supervisor,
                    clock,
                    listen,
                    deployer,
                    drills,
                    send_freeze,
                    has_notifier=orders is not None,
                    named_operators=operators,
                ).run()
        finally:
            await bus.close()
    finally:
        await supervisor.stop(after_failure=isinstance(sys.exception(), Exception))
        forks.close()
        hidden.close()
