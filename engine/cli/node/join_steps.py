"""The steps of joining a swarm: send this node's key and services, then wait for approval."""

import argparse
import asyncio
import socket
from collections.abc import Mapping
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import msgspec

from engine.cli import CommandError
from engine.cli.common.edited_settings import validate_settings_text, write_settings_text
from engine.cli.common.operator_client import run_engine_request
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.connect.command import add_to_settings, discovery_scope
from engine.cli.connect.monitoring_accounts import offer_monitoring_accounts
from engine.cli.node.join_client import (
    DEFAULT_TIMEOUT_S,
    JoinClient,
    JoinCredential,
    services_in_file,
)
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.net.access import is_loopback
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, ServiceName
from engine.server.external_monitor.notifier import has_channel, read_notify_settings
from engine.server.nodes.directories import node_data_dir
from engine.server.nodes.join_protocol import NodeInventory, NodeResponse
from engine.server.nodes.join_token_text import is_token, node_name_of, read_token
from engine.server.nodes.membership import BUS_NEEDS_PERMISSION, NodeCredentials
from engine.server.nodes.monitor_node import (
    MonitorSettings,
    check_monitor_settings,
    save_monitor_settings,
)
from engine.server.nodes.names import unique_service_name
from engine.stream.invitation import read_invitation
from engine.stream.saved_engines import NAME_RULE, SavedEngine, is_name

if TYPE_CHECKING:
    from engine.config.discovery.scan import ScanResult


def join_swarm(word: str, args: argparse.Namespace) -> NodeCredentials:
    """Join this machine to a swarm as a node. ``word`` is the pasted invitation or join token.

    Raises:
        CommandError: The engine is unreachable or rejects ``word``, or no service runs here.
        Malformed: ``word`` is neither an invitation nor a token.
    """
    timeout_s = getattr(args, "timeout", DEFAULT_TIMEOUT_S)
    name = getattr(args, "name", None)
    if is_token(word):
        if args.external_monitor:
            raise Malformed(
                "a reusable token cannot add an external monitor. On the engine's host, "
                f"run: {COMMAND} node add NAME"
            )
        invitation = read_token(word)
        # A token join asks no questions, but only the user's own --yes may change a database.
        declined = getattr(args, "no_accounts", False) or not getattr(args, "yes", False)
        args = argparse.Namespace(**{**vars(args), "yes": True, "no_accounts": declined})
    else:
        if args.external_monitor:
            _check_monitor_options(args)
        invitation = read_invitation(word, f"{COMMAND} node add")
        if name not in (None, invitation.person):
            raise Malformed(f"this join command is for the node {invitation.person}; omit --name")
        name = invitation.person
    credential = JoinCredential(invitation, is_token=is_token(word))
    credentials = _init_node_files(credential, name, timeout_s)
    if args.bus:
        credentials.serve(args.bus)
    client = JoinClient(
        credentials, credential, timeout_s, is_external_monitor=args.external_monitor
    )
    run_engine_request(lambda: _join(credentials, client, args))
    return credentials


def finish_joining(credentials: NodeCredentials, args: argparse.Namespace) -> None:
    """Fetch from the engine the configuration files that an interrupted ``node join`` did not receive.

    Raises:
        CommandError: the engine does not answer, or has not enrolled this node.
    """
    if not credentials.paths.settings.exists():
        raise CommandError(
            "this node has not finished joining; repeat the join command with its token"
        )
    client = JoinClient(credentials, None, args.timeout)
    run_engine_request(
        lambda: client.until_joined(
            services_in_file(credentials.paths.settings, credentials.known.person)
        )
    )


def _check_monitor_options(args: argparse.Namespace) -> None:
    """Check, before joining, that the command-line options are enough to start an external monitor."""
    config = args.config
    if config is None:
        raise CommandError(
            "an external monitor needs its own notification channel. Write a [notify] or "
            "[handover] section to a file, and pass it with --config monitor.toml "
            "(docs/how-to/external-monitor.md)",
            exit_code=2,
        )
    if not has_channel(read_notify_settings(config)):
        raise CommandError(
            f"{config} has no notification channel. Add a [notify] or [handover] section",
            exit_code=2,
        )
    check_monitor_settings(MonitorSettings(args.url or "", str(config), also=tuple(args.also)))


def rescan_services(credentials: NodeCredentials, args: argparse.Namespace) -> None:
    """Discover this node's services again and report them to the engine.

    New services are monitored only after an operator adds them to the fleet.

    Raises:
        CommandError: The engine does not respond, or no longer knows this node.
    """
    if args.external_monitor:
        _check_monitor_options(args)
    client = JoinClient(
        credentials,
        None,
        getattr(args, "timeout", DEFAULT_TIMEOUT_S),
        is_external_monitor=args.external_monitor,
    )
    run_engine_request(lambda: _join(credentials, client, args))


def _print_lines(*lines: str) -> None:
    print(*lines, sep="\n", flush=True)


def _init_node_files(
    credential: JoinCredential, node: str | None, timeout_s: float
) -> NodeCredentials:
    """Create this node's data directory and keys. ``node`` is its name, if the user gave one."""
    invitation = credential.invitation
    swarm = invitation.engine if is_name(invitation.engine) else "engine"
    credentials = NodeCredentials(DataPaths(node_data_dir(swarm)))
    before = credentials.known if credentials.is_there() else None
    if before is not None and before.cluster != invitation.cluster:
        raise Malformed(
            f"this machine is already a node of another swarm named {swarm}. If that "
            f"swarm no longer exists, first run: {COMMAND} node leave {swarm}"
        )
    if before is not None and credentials.has_joined and node not in (None, before.person):
        raise Malformed(
            f"this host has joined as {before.person}. To join as {node}, first run: "
            f"{COMMAND} node leave {swarm}"
        )
    if node is None:
        # The host name may have changed since the key was sent.
        node = before.person if before is not None else node_name_of(socket.gethostname())
    if not is_name(node):
        raise Malformed(f"--name: {node!r} is not a valid name: {NAME_RULE}")
    certificate = credential.certificate(timeout_s)
    credentials.begin(SavedEngine(invitation.url, AuthorId(node), invitation.cluster, certificate))
    return credentials


async def _join(credentials: NodeCredentials, client: JoinClient, args: argparse.Namespace) -> None:
    known = credentials.known
    welcome = await client.ask(NodeInventory())
    found = (
        NodeInventory()
        if args.external_monitor
        else await _discover_services(credentials, welcome, args)
    )
    welcome, found = await client.until_joined(found)
    if credentials.serves and f"wss://{credentials.serves}" not in welcome.far.urls:
        _print_lines(BUS_NEEDS_PERMISSION.format(known.person))
    if args.external_monitor:
        _configure_monitor(credentials, welcome, args)
        return
    new = [str(it.name) for it in found.service if welcome.taken.get(it.name) != known.person]
    _print_lines(f"this machine has joined {credentials.paths.root.name} as node {known.person}")
    if new:
        _print_lines(
            f"not monitored yet: {', '.join(new)}. On the engine's host, run: {COMMAND} "
            f"node add {known.person}"
        )


def _configure_monitor(
    credentials: NodeCredentials, welcome: NodeResponse, args: argparse.Namespace
) -> None:
    """Store the external monitor's configuration."""
    probe_address = welcome.probe
    host = urlsplit(probe_address.url).hostname or ""
    url = args.url or (probe_address.url if probe_address.url and not is_loopback(host) else "")
    if not url:
        raise CommandError(
            "the engine has no public probe URL. Give the URL that your users open: "
            f"{COMMAND} node join --external-monitor --url https://…"
        )
    watching = MonitorSettings(
        url,
        str(args.config.resolve()),
        "" if args.url else probe_address.host,
        tuple(args.also),
    )
    check_monitor_settings(watching)
    save_monitor_settings(credentials.paths, watching)
    _print_lines(
        f"this machine has joined as the external monitor {credentials.known.person} and probes {url}"
    )


# --- Service discovery ----------------------------------------------------------------------------


async def _discover_services(
    credentials: NodeCredentials, welcome: NodeResponse, args: argparse.Namespace
) -> NodeInventory:
    """Discover the local services, add new ones to the node's settings file, and return all of them."""
    from engine.config.discovery.scan import discover_services
    from engine.config.discovery.settings_text import node_settings_text
    from engine.config.discovery.table import table_lines, tool_status_lines

    _print_lines("discovering services (read-only)")
    questions = TerminalPrompter(take_defaults=args.yes)
    where = await discovery_scope(args, questions)
    seen = await discover_services(
        where, lambda discovery: _print_lines(*tool_status_lines(discovery))
    )
    file, name = credentials.paths.settings, credentials.known.person
    seen = _with_unique_names(seen, name, welcome.taken)
    services = seen.services
    if not services and not file.exists():
        raise CommandError(
            "no services were found on this machine. Run this command where your services run"
        )
    _print_lines("", *table_lines(services, seen.metrics), "")
    if file.exists():
        wanted = argparse.Namespace(file=file, mode=None, yes=True)
        await asyncio.to_thread(add_to_settings, wanted, seen, questions)
    else:
        text = node_settings_text(name, services, seen.calls, seen.metrics)
        validate_settings_text(text, file)
        write_settings_text(file, text)
    await asyncio.to_thread(
        offer_monitoring_accounts, services, file, credentials.paths, args, is_node=True
    )
    return services_in_file(file, name)


def _with_unique_names(seen: ScanResult, node: str, taken: Mapping[ServiceName, str]) -> ScanResult:
    """Rename the services whose names another node uses, also in the calls between them."""
    names = {it.name: unique_service_name(it.name, node, taken) for it in seen.services}
    return msgspec.structs.replace(seen.renamed(names), probe=None)
