"""``node join``: joins this machine to a remote swarm as a node, and runs the node."""

import argparse
import os
import sys
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.component import run_component
from engine.cli.common.unit_paths import SYSTEM, node_unit_path
from engine.cli.connect.command import add_discovery_arguments
from engine.cli.maintenance.start import parse_duration_argument
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.bounded_files import read_bounded_text
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import is_locked
from engine.core.process.logging_setup import log_plain_text
from engine.core.process.priority import raise_priority
from engine.server.agent.agent_replacement import MAIN
from engine.server.data_dir.ownership import isolate
from engine.server.isolation.accounts import ENGINE_USER, ensure_user
from engine.server.nodes.directories import local_node_dirs
from engine.server.nodes.join_token_text import is_token
from engine.server.nodes.membership import BUS_NEEDS_PERMISSION, NodeCredentials
from engine.stream.invitation import MAX_LENGTH, address_of


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "word",
        nargs="*",
        metavar="TOKEN",
        help=(
            "connect this machine to Incident Commander with this join token, printed by "
            "'node add' or 'node token create' (default: resume monitoring if this machine "
            "has already joined)"
        ),
    )
    parser.add_argument(
        "--token-file",
        type=Path,
        metavar="FILE",
        help="read the join token from FILE, which keeps it out of the process list",
    )
    parser.add_argument(
        "--name",
        help=(
            "set this machine's node name when it joins with a reusable token (default: the "
            "host name)"
        ),
    )
    parser.add_argument(
        "--timeout",
        type=parse_duration_argument,
        default="10m",
        metavar="TIME",
        help="give up if this machine has not joined after this time (default: 10m)",
    )
    parser.add_argument(
        "--rescan",
        action="store_true",
        help=(
            "discover the services on this machine again and report them to the engine (the "
            "central server)"
        ),
    )
    parser.add_argument("--yes", action="store_true", help="accept all defaults without asking")
    parser.add_argument(
        "--no-accounts",
        action="store_true",
        help="do not offer to create read-only monitoring accounts in databases and brokers",
    )
    parser.add_argument(
        "--install",
        dest="keep",
        action="store_true",
        help="install the node as a systemd service that starts now and at every boot",
    )
    parser.add_argument(
        "--bus",
        type=_server_address,
        metavar="HOST:PORT",
        help=(
            "also run a redundant message bus server on this machine, using the given port and the one after it; "
            "an admin must first allow this by running 'node bus'"
        ),
    )
    parser.add_argument(
        "--address",
        dest="at",
        type=address_of,
        metavar="HOST:PORT",
        help=(
            "connect to the engine (the central server) at this new address; its TLS "
            "certificate must be unchanged"
        ),
    )
    monitor_group = parser.add_argument_group("external monitor")
    monitor_group.add_argument(
        "--external-monitor",
        action="store_true",
        help=(
            "run as an external monitor: only probe your site and Incident Commander itself, "
            "and notify you if either is down (see docs/how-to/external-monitor.md)"
        ),
    )
    monitor_group.add_argument(
        "--url",
        metavar="URL",
        help=(
            "let the external monitor probe this public URL (default: the URL in the "
            "engine's [probe] section)"
        ),
    )
    monitor_group.add_argument(
        "--also",
        action="append",
        default=[],
        metavar="URL",
        help=(
            "request this unrelated URL to check that the external monitor's own network "
            "works; can be repeated"
        ),
    )
    monitor_group.add_argument(
        "--config",
        type=Path,
        metavar="FILE",
        help=(
            "read the external monitor's notification channels from [notify] or [handover] "
            "in this settings file"
        ),
    )
    parser.add_argument(
        "--no-start",
        action="store_true",
        help="register this machine as a node, but do not start monitoring",
    )
    add_discovery_arguments(parser)


def _server_address(text: str) -> str:
    """Parse a bus server address. The server also uses the next port, for other servers.

    Raises:
        ArgumentTypeError: The address is invalid, or its port is 65535.
    """
    try:
        address = address_of(text)
    except Malformed as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    if address.endswith(":65535"):
        raise argparse.ArgumentTypeError(
            f"{text}: a bus server also needs the next port. Choose a lower port"
        )
    return address


def run(args: argparse.Namespace) -> int:
    """Join the swarm and run the node until Ctrl-C.

    Raises:
        CommandError: The invitation or token is invalid, the engine does not respond, or no service
            runs here.
    """
    try:
        word = _read_invitation_text(args)
        if (args.at or args.bus) and not word and _update_addresses(_only_node(), args):
            return 0
        if (
            not (word or args.rescan or args.keep or args.external_monitor)
            and _only_node().has_joined
        ):
            return _run_node(_only_node())
        from engine.cli.node import join_steps

        credentials = join_steps.join_swarm(word, args) if word else _only_node()
        if not word and (args.rescan or args.external_monitor):
            join_steps.rescan_services(credentials, args)
            if not args.external_monitor:
                return 0
        elif not credentials.has_joined:
            join_steps.finish_joining(credentials, args)
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None
    if args.keep:
        from engine.cli.common.prompts import TerminalPrompter
        from engine.cli.install import systemd as install_systemd

        questions = TerminalPrompter(take_defaults=args.yes or is_token(word))
        return install_systemd.install_node(credentials.paths.root, questions)
    if is_locked(credentials.paths.actuator):
        print("the node is already running", flush=True)
        return 0
    if not args.no_start:
        # Re-execute to free the modules that only joining needed.
        argv = [sys.executable, str(MAIN), "node", "join"]
        os.execv(argv[0], argv)  # noqa: S606
    print(f"start the node with: {COMMAND} node join", flush=True)
    return 0


def _read_invitation_text(args: argparse.Namespace) -> str:
    """Return the invitation or token that was given, or "" if there is none."""
    if args.token_file is None:
        word = " ".join(args.word)
    elif args.word:
        raise Malformed("give the token as an argument or with --token-file, not both")
    else:
        try:
            word = read_bounded_text(
                args.token_file, 4 * MAX_LENGTH, "the file must contain only the token"
            ).strip()
        except OSError as error:
            raise Malformed(f"--token-file: {args.token_file}: {error.strerror}") from None
        if not word:
            raise Malformed(f"--token-file: {args.token_file} is empty; put the token into it")
    if args.name is not None and not word:
        raise Malformed("--name needs a token; a node that has joined keeps its name")
    return word


def _update_addresses(credentials: NodeCredentials, args: argparse.Namespace) -> bool:
    """Store the new addresses given with ``--address`` (the engine) or ``--bus`` (this node's bus server).

    Return True if nothing else needs doing, because the running node process will read them.
    """
    if args.at:
        credentials.find_engine(args.at)
    if args.bus:
        credentials.serve(args.bus)
        print(BUS_NEEDS_PERMISSION.format(credentials.known.person), flush=True)
    if (
        args.rescan
        or args.keep
        or args.external_monitor
        or not is_locked(credentials.paths.actuator)
    ):
        return False
    print("saved; the running node uses the new address within a minute", flush=True)
    return True


def _run_node(credentials: NodeCredentials) -> int:
    from engine.server.nodes.monitor_node import read_monitor_settings, run_monitor_node

    raise_priority()
    if "JOURNAL_STREAM" not in os.environ:  # Under systemd, keep machine-readable logs.
        log_plain_text()
    watching = read_monitor_settings(credentials.paths)
    if watching is not None:
        print(f"monitoring {watching.url} as an external monitor; press Ctrl-C to stop", flush=True)
        return run_component(run_monitor_node(credentials.paths, watching))
    from engine.server.nodes.process import run_node

    if os.geteuid() == 0 and node_unit_path(credentials.paths.root, SYSTEM).exists():
        isolate(credentials.paths, 0, ensure_user(ENGINE_USER).pw_gid)
    print(
        f"running as node {credentials.known.person} of {credentials.paths.root.name}. Ctrl-C stops "
        "the node, and the services on this machine are then not monitored",
        flush=True,
    )
    return run_component(run_node(credentials.paths))


def _only_node() -> NodeCredentials:
    found = local_node_dirs()
    if not found:
        raise Malformed(
            "this machine has not joined a swarm yet. On the engine's host, run: "
            f"{COMMAND} node add NAME"
        )
    if len(found) > 1:
        names = ", ".join(it.name for it in found)
        raise Malformed(f"this machine is a node of several swarms ({names}). Leave all but one")
    return NodeCredentials(DataPaths(found[0]))
