"""``main.py freeze`` and ``main.py thaw``: stop and resume all automation, quorum or not.

The operator's signed word goes straight to the actuator's own socket, which needs neither quorum nor
bus. Then it goes to the log too, as far as that can be reached, so that agents and screens know.
"""

import argparse
import asyncio
import sys
from pathlib import Path

from engine.actuator.answer import Answer, read_answer
from engine.actuator.freeze_socket import knock
from engine.actuator.freeze_tcp import knock_far
from engine.cli import CommandError
from engine.cli.part import address
from engine.cli.which_engine import add_which_engine, engine_named
from engine.clock import SystemClock
from engine.cluster.genesis import read as read_genesis
from engine.codec import Malformed
from engine.paths import RunPaths
from engine.signing import Ed25519Verifier, KeyFileError
from engine.stream.afar import Afar
from engine.stream.commands import Operator
from engine.stream.link import NotFound

LOG_WITHIN_S = 5.0
"""The actuator has obeyed already: a log that cannot be reached shall not keep anybody waiting."""

__all__ = ["add_arguments", "run"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what the command takes."""
    add_which_engine(parser)
    parser.add_argument(
        "--actuator",
        type=address,
        metavar="HOST:PORT",
        help="the address of an actuator on another machine; of the run's folder only genesis.json and "
        "charters.json are needed then",
    )
    parser.add_argument(
        "--key", type=Path, metavar="FILE", help="the operator's key (default: the run's own)"
    )


def run(args: argparse.Namespace) -> int:
    """Freeze or thaw, as the command was called."""
    paths = engine_named(args)
    if isinstance(paths, Afar):
        return _say_afar(paths, args)
    try:
        answer = asyncio.run(
            _say(
                paths,
                args.key or paths.operator_key,
                args.actuator,
                freeze=args.command == "freeze",
            )
        )
    except (Malformed, KeyFileError) as error:
        raise CommandError(str(error)) from None
    except (OSError, TimeoutError):
        where = ":".join(map(str, args.actuator)) if args.actuator else paths.root
        raise CommandError(f"the actuator of {where} does not answer; is it up?") from None
    return 1 if answer.refused else 0


def _say_afar(afar: Afar, args: argparse.Namespace) -> int:
    """Have the engine there pass the word on, to the actuator first and then to the log."""
    if args.actuator or args.key:
        raise CommandError(
            "--actuator and --key need a run's folder here: add --run-dir DIR", exit_code=2
        )
    operator, now_ms = afar.operator(), SystemClock().unix_ms()
    say = operator.freeze if args.command == "freeze" else operator.thaw
    try:
        reply = asyncio.run(afar.say(lambda: say(now_ms)))
    except NotFound as error:
        raise CommandError(str(error)) from None
    word = "frozen" if args.command == "freeze" else "thawed"
    print(f"{word if reply.accepted else reply.reason} ({afar.known.url})", flush=True)
    return int(not reply.accepted)


async def _say(
    paths: RunPaths, key: Path, actuator: tuple[str, int] | None, *, freeze: bool
) -> Answer:
    operator = Operator.load(key, paths.genesis)
    now_ms = SystemClock().unix_ms()
    command = operator.freeze(now_ms) if freeze else operator.thaw(now_ms)
    if actuator is not None:
        public_key = read_genesis(paths.genesis).actuator
        line = await knock_far(actuator, command.payload, public_key, Ed25519Verifier())
        answer = read_answer(line)
        print(f"{answer.words} ({':'.join(map(str, actuator))}; the log is not told)", flush=True)
        return answer
    answer = read_answer(await knock(paths.freeze_socket, command.payload))
    # Said at once: whoever freezes must not wait for a log that may be out of reach.
    print(f"{answer.words} ({paths.root})", flush=True)
    if not answer.refused:
        try:
            await _record(paths, operator, command.payload)
        except (TimeoutError, OSError, Malformed):
            print(
                "The bus does not answer: this machine's actuator obeys, but agents, screens and other places "
                f"may not know. Give `{'freeze' if freeze else 'thaw'}` again when the bus is back.",
                file=sys.stderr,
            )
    return answer


async def _record(paths: RunPaths, operator: Operator, signed: bytes) -> None:
    """Publish the word where hands elsewhere and the agents take it; whoever has it passes it on."""
    # There is one only where the run is. On a busy machine the import takes seconds, which are not the bus's.
    from engine.bus.nats import NatsBus

    async with asyncio.timeout(LOG_WITHIN_S):
        bus = await NatsBus.connect(paths.bus_credential(operator.name))
        try:
            # Hands at other places hear it at once, too, and need no quorum for it either.
            await bus.publish(f"freeze.{operator.name}", signed)
            await bus.publish(f"submit.{operator.name}", signed)
            await bus.flush()
        finally:
            await bus.close()
