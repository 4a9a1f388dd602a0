"""``freeze`` and ``unfreeze``: stop and resume all automation, even without a quorum.

The operator's signed command goes straight to the actuator's socket, which needs neither a quorum
nor the bus. It is then submitted to the log, if that is reachable, so that agents and UI clients
see it. On a node, ``freeze`` is signed with the node's key and needs no engine
(``engine.cli.freeze.on_node``).
"""

import argparse
import asyncio
import sys
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.component import address
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.engine_state import read_state
from engine.cli.freeze.confirmations import Confirmations, newest_epoch_config, print_confirmations
from engine.consensus.clients import submission_in
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.genesis import read as read_genesis
from engine.consensus.cluster.node_status import actuator_keys
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Verifier, KeyFileError
from engine.remediation.actuator.freeze_socket import send_freeze_command
from engine.remediation.actuator.freeze_tcp import send_remote_freeze_command
from engine.remediation.actuator.socket_reply import SocketReply, parse_reply
from engine.server.nodes.directories import local_node_dirs
from engine.stream.commands import Operator
from engine.stream.link import EngineUnavailable
from engine.stream.remote import RemoteEngine
from engine.stream.state import NodeRole, ScreenState

LOG_TIMEOUT_S = 5.0
"""Time limit for submitting to the log. It is short because the actuator has already complied."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_engine_arguments(parser)
    parser.add_argument(
        "--actuator",
        type=address,
        metavar="HOST:PORT",
        help=(
            "bypass the engine, and send the command to the process that executes fixes, at "
            "this address; needs only genesis.json and charters.json in the data directory"
        ),
    )
    parser.add_argument(
        "--key",
        type=Path,
        metavar="FILE",
        help=(
            "sign the command with the private key in FILE (default: the operator key in the "
            "data directory)"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Stop all automatic actions (``freeze``) or allow them again (``unfreeze``)."""
    node = _node_here(args)
    if node is not None and args.data_dir is not None:
        return _freeze_on_node(node, args)
    try:
        paths = select_engine(args)
    except CommandError:
        if node is None:
            raise
        return _freeze_on_node(node, args)
    if isinstance(paths, RemoteEngine):
        return _send_remote(paths, args, node)
    try:
        answer = asyncio.run(
            _send_local(
                paths,
                args.key or paths.operator_key,
                args.actuator,
                freeze=args.command == "freeze",
            )
        )
    except (Malformed, KeyFileError) as error:
        raise CommandError(str(error)) from None
    except OSError, TimeoutError:
        where = ":".join(map(str, args.actuator)) if args.actuator else paths.root
        raise CommandError(
            f"the actuator of {where} does not respond. Check that it is running"
        ) from None
    return 1 if answer.refused else 0


def _node_here(args: argparse.Namespace) -> list[Path] | None:
    """Return the data directories of the swarm nodes on this machine, whose keys can sign a freeze.

    Return None if there are none, or if the options select another target.
    """
    if args.actuator or args.key or args.connect:
        return None
    if args.data_dir is not None:
        return [args.data_dir.resolve()] if (args.data_dir / "place.json").exists() else None
    return local_node_dirs() or None


def _freeze_on_node(directories: list[Path], args: argparse.Namespace) -> int:
    from engine.cli.freeze.on_node import freeze_from_node  # Importable only on a node.
    from engine.server.nodes.membership import NodeCredentials

    if args.command != "freeze":
        raise CommandError(
            "a node's key can freeze but not unfreeze. Run unfreeze on the engine's host "
            "or on an operator's machine while the engine is running."
        )
    if len(directories) > 1:
        choices = " or ".join(f"--data-dir {it}" for it in directories)
        raise CommandError(f"this host is a node of several swarms; add {choices}", exit_code=2)
    try:
        return asyncio.run(freeze_from_node(NodeCredentials(DataPaths(directories[0]))))
    except (Malformed, KeyFileError) as error:
        raise CommandError(str(error)) from None


def _send_remote(remote: RemoteEngine, args: argparse.Namespace, node: list[Path] | None) -> int:
    """Send the freeze or unfreeze to a remote engine, which passes it to the actuator and the agents."""
    if args.actuator or args.key:
        raise CommandError(
            "--actuator and --key need a local data directory. Add --data-dir DIR", exit_code=2
        )
    operator, now_ms = remote.operator(), SystemClock().unix_ms()
    build_command = operator.freeze if args.command == "freeze" else operator.unfreeze
    try:
        reply = asyncio.run(remote.send_command(lambda: build_command(now_ms)))
    except EngineUnavailable as error:
        if args.command != "freeze":
            raise CommandError(str(error)) from None
        if node is None:
            raise CommandError(
                f"{error}. The freeze is not confirmed. If the engine's host is down, run "
                f"`{COMMAND} freeze` on any node."
            ) from None
        print(f"{error}; freezing with this node's key instead.", file=sys.stderr)
        return _freeze_on_node(node, args)
    word = "frozen" if args.command == "freeze" else "unfrozen"
    print(f"{word if reply.accepted else reply.reason} ({remote.known.url})", flush=True)
    if reply.accepted:
        asyncio.run(_confirm_remote(remote, frozen=args.command == "freeze"))
    return int(not reply.accepted)


async def _confirm_remote(remote: RemoteEngine, *, frozen: bool) -> None:
    """Print which nodes have confirmed the freeze or unfreeze, according to the remote engine."""

    def result(state: ScreenState) -> dict[str, bool]:
        nodes = (it for it in state.nodes.values() if it.role is NodeRole.NODE)
        return {it.name: it.reachable and it.frozen == frozen for it in nodes}

    state, why = await read_state(remote, lambda it: all(result(it).values()))
    if state is None:
        print(f"Cannot check which nodes confirmed: {why or 'no reply'}", file=sys.stderr)
    elif nodes := result(state):
        print_confirmations({"engine": True, **nodes}, frozen=frozen)


def _reply_text(reply: SocketReply) -> str:
    """Return the actuator's reply for display. The protocol's word for "unfrozen" is ``thawed``."""
    return "unfrozen" if reply.words == "thawed" else reply.words


async def _send_local(
    paths: DataPaths, key: Path, actuator: tuple[str, int] | None, *, freeze: bool
) -> SocketReply:
    operator = Operator.load(key, paths.genesis)
    now_ms = SystemClock().unix_ms()
    command = operator.freeze(now_ms) if freeze else operator.unfreeze(now_ms)
    if actuator is not None:
        public_key = read_genesis(paths.genesis).actuator
        line = await send_remote_freeze_command(
            actuator, command.payload, public_key, Ed25519Verifier()
        )
        answer = parse_reply(line)
        print(
            f"{_reply_text(answer)} ({':'.join(map(str, actuator))}; not recorded in the ledger)",
            flush=True,
        )
        return answer
    answer = parse_reply(await send_freeze_command(paths.freeze_socket, command.payload))
    # Print at once, so that the operator does not wait for a log that may be unreachable.
    print(f"{_reply_text(answer)} ({paths.root})", flush=True)
    if not answer.refused:
        try:
            await _record(paths, operator, command.payload, frozen=freeze)
        except TimeoutError, OSError, Malformed:
            print(
                "The message bus does not respond. This machine's actuator has applied "
                "the command, but agents, consoles and other nodes may not have received "
                f"it. Run `{'freeze' if freeze else 'unfreeze'}` again when the bus is "
                "back.",
                file=sys.stderr,
            )
    return answer


async def _record(paths: DataPaths, operator: Operator, signed: bytes, *, frozen: bool) -> None:
    """Publish the signed freeze or unfreeze to all nodes and agents, and print which nodes confirm it."""
    # Installed only where an instance runs. The import takes seconds on a busy machine, so it is
    # outside the timeout.
    from engine.consensus.bus.nats import NatsBus

    async with asyncio.timeout(LOG_TIMEOUT_S):
        bus = await NatsBus.connect(paths.bus_credential(operator.name))
    try:
        async with asyncio.timeout(LOG_TIMEOUT_S):
            # Actuators on other nodes also receive it at once, without a quorum.
            await bus.publish(f"freeze.{operator.name}", signed)
            await bus.publish(f"submit.{operator.name}", signed)
            await bus.flush()
        epoch_config = newest_epoch_config(paths)
        if len(actuator_keys(epoch_config)) > 1:
            confirmations = Confirmations(epoch_config)
            await confirmations.listen(bus)
            counter = submission_in(signed).counter
            result = await confirmations.wait(frozen=frozen, counter=counter, known=ACTUATOR)
            print_confirmations(result, frozen=frozen)
    finally:
        await bus.close()
