"""The engine forwards a UI command only if an operator signed it for the state shown."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.consensus.ledger.replay import Replay
from engine.core.clock import SystemClock
from engine.core.codec import decode, encode
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, InvitationAccepted, OperatorInvited, OperatorRole, Signed
from engine.server.operators.operator_commands import OperatorCommandRouter
from engine.stream.commands import DisplayedPlan, Operator
from engine.stream.drill_commands import DrillCommand
from engine.stream.wire import ABOUT_REQUEST, CommandReply, SignedCommand
from tests.cluster_harness import (
    CHECKOUT,
    OPERATOR,
    UNKNOWN_AUTHOR,
    VERIFIER,
    ClusterHarness,
    signer_of,
)
from tests.memory_bus import MemoryBus

SHOWN = DisplayedPlan(CHECKOUT, 3, "ab" * 32, 1_000_000)


def _operator(
    harness: ClusterHarness, name: AuthorId = OPERATOR, key: AuthorId = OPERATOR
) -> Operator:
    return Operator(name, signer_of(key), harness.genesis.cluster, harness.genesis.epoch)


def _channel(harness: ClusterHarness, bus: MemoryBus, directory: Path) -> OperatorCommandRouter:
    return OperatorCommandRouter(
        DataPaths(directory),
        Replay(harness.state_machine),
        VERIFIER,
        bus,
        SystemClock(),
        None,
        None,
    )


async def test_what_an_operator_signed_goes_to_the_agents_as_it_is(tmp_path: Path) -> None:
    harness, bus = ClusterHarness(), MemoryBus()
    command = _operator(harness).approve(SHOWN, 1)
    received: asyncio.Queue[tuple[str, bytes]] = asyncio.Queue()

    def on_message(subject: str, payload: bytes) -> None:
        received.put_nowait((subject, payload))

    await bus.subscribe("submit.*", on_message)
    channel = _channel(harness, bus, tmp_path)
    reply = await channel.take(command)
    async with asyncio.timeout(5):
        passed_on = await received.get()
    channel.close()
    await bus.close()

    assert (reply.id, reply.accepted) == (command.id, True)
    assert passed_on == (f"submit.{OPERATOR}", command.payload)


def _forged(harness: ClusterHarness) -> SignedCommand:
    return _operator(harness, key=UNKNOWN_AUTHOR).note(CHECKOUT, "in alice's name", 1)


def _altered(harness: ClusterHarness) -> SignedCommand:
    command = _operator(harness).note(CHECKOUT, "as it was signed", 1)
    signed = decode(command.payload, Signed)
    payload = signed.payload.replace(b"as it was", b"as it is.")
    return replace(command, payload=encode(Signed(payload, signed.signature)))


def _signed_by_unknown_key(harness: ClusterHarness) -> SignedCommand:
    return _operator(harness, UNKNOWN_AUTHOR, UNKNOWN_AUTHOR).note(CHECKOUT, "hello", 1)


def _about_another_plan(harness: ClusterHarness) -> SignedCommand:
    return replace(_operator(harness).approve(SHOWN, 1), seen="cd" * 32)


def _without_what_was_seen(harness: ClusterHarness) -> SignedCommand:
    return replace(_operator(harness).undo(SHOWN, 1), seen="")


@pytest.mark.parametrize(
    ("wrong", "why"),
    [
        (_forged, "not signed by an operator"),
        (_altered, "not signed by an operator"),
        (_signed_by_unknown_key, "not signed by an operator"),
        (_about_another_plan, "different plan than the one shown"),
        (_without_what_was_seen, "different plan than the one shown"),
        (lambda _: SignedCommand("c-1", b"nonsense"), ""),
    ],
)
async def test_nothing_else_is_passed_on(
    wrong: Callable[[ClusterHarness], SignedCommand], why: str, tmp_path: Path
) -> None:
    harness, bus = ClusterHarness(), MemoryBus()
    channel = _channel(harness, bus, tmp_path)
    command = wrong(harness)

    reply = await channel.take(command)

    assert (reply.id, reply.accepted) == (command.id, False)
    assert why in reply.reason
    assert not channel._relays


@pytest.mark.parametrize(
    ("line", "accepted", "reason"),
    [
        ("frozen", True, ""),
        ("stopped, whatever that is called", True, ""),
        (
            "refused: the command is older than the latest freeze or unfreeze",
            False,
            "refused: the command is older than the latest freeze or unfreeze",
        ),
        ("", False, "refused: the actuator is not responding; the freeze was sent to the agents"),
    ],
)
async def test_the_reply_to_a_freeze_follows_the_actuator_response(
    tmp_path: Path, line: str, accepted: bool, reason: str
) -> None:
    harness, bus = ClusterHarness(), MemoryBus()

    async def send_freeze(_: bytes) -> str:
        return line

    channel = OperatorCommandRouter(
        DataPaths(tmp_path),
        Replay(harness.state_machine),
        VERIFIER,
        bus,
        SystemClock(),
        None,
        None,
        send_freeze,
    )
    reply = await channel.take(_operator(harness).freeze(1))

    assert (reply.accepted, reply.reason) == (accepted, reason)
    channel.close()
    await bus.close()


@pytest.mark.parametrize("stops", [True, False])
async def test_a_freeze_that_cannot_reach_the_actuator_still_stops_the_agents(
    tmp_path: Path, *, stops: bool
) -> None:
    harness, bus = ClusterHarness(), MemoryBus()
    channel = _channel(harness, bus, tmp_path)
    operator = _operator(harness)
    command = operator.freeze(1) if stops else operator.unfreeze(1)

    reply = await channel.take(command)

    assert (reply.accepted, len(channel._relays)) == (False, int(stops))
    assert reply.reason.startswith("refused: the actuator is not responding")
    assert ("the freeze was sent to the agents" in reply.reason) == stops
    channel.close()
    await bus.close()


# --- operators with their own keys ----------------------------------------------------------------

ANA = AuthorId("ana")


def _invited() -> ClusterHarness:
    harness = ClusterHarness()
    harness.submit(
        OPERATOR,
        OperatorInvited(harness.command(), ANA, *harness.key_of(ANA), OperatorRole.RESPOND, 9),
    )
    harness.begin_epoch()
    return harness


def _accepted(harness: ClusterHarness, claimed_by: str = "ana herself") -> SignedCommand:
    guest = _operator(harness, ANA, ANA)
    return guest.sign_command(
        lambda _: InvitationAccepted(ANA, *harness.key_of(ANA, claimed_by)), 1
    )


async def test_an_invitee_may_register_a_key_and_submit_nothing_else(tmp_path: Path) -> None:
    harness, bus = _invited(), MemoryBus()
    channel = _channel(harness, bus, tmp_path)

    freeze = await channel.take(_operator(harness, ANA, ANA).freeze(1))
    again = await channel.take(_accepted(harness, "ana"))
    mine = await channel.take(_accepted(harness))

    assert freeze.reason == "not signed by an operator"
    assert again.reason == "the key is not an Ed25519 key, or was used before"
    assert (mine.accepted, mine.reason) == (True, "")
    channel.close()
    await bus.close()


async def test_an_enrolled_operator_may_send_the_commands_of_their_role(tmp_path: Path) -> None:
    harness, bus = _invited(), MemoryBus()
    harness.submit(ANA, InvitationAccepted(ANA, *harness.key_of(ANA, "ana herself")))
    harness.begin_epoch()
    channel = _channel(harness, bus, tmp_path)
    drills = channel._drills = Drilling()
    ana = _operator(harness, ANA, AuthorId("ana herself"))
    now_ms = SystemClock().unix_ms()

    assert (await channel.take(ana.note(CHECKOUT, "looking", now_ms))).accepted
    assert "role does not allow" in (await channel.take(ana.drill("quiet", 1, now_ms))).reason
    assert (await channel.take(_operator(harness).drill("quiet", 1, now_ms))).accepted
    assert drills.ordered == [OPERATOR]
    channel.close()
    await bus.close()


class Drilling:
    """A fake drill runner that runs nothing."""

    row = None

    def __init__(self) -> None:
        self.ordered: list[AuthorId] = []

    async def order(self, order: DrillCommand) -> str:
        self.ordered.append(order.author)
        return ""

    async def close(self) -> None:
        """Do nothing."""


async def test_a_remote_request_is_answered_as_at_the_local_endpoint(tmp_path: Path) -> None:
    harness, bus = ClusterHarness(), MemoryBus()
    channel = _channel(harness, bus, tmp_path)
    command = SignedCommand("w-1", b"signed", about=ABOUT_REQUEST)

    assert not (await channel.take(command)).accepted
    channel.grant = lambda raw: f"heard {raw.decode()}"
    assert await channel.take(command) == CommandReply("w-1", True, "heard signed")
    channel.grant = lambda _: "refused: too old"
    assert await channel.take(command) == CommandReply("w-1", False, "refused: too old")
    await bus.close()
