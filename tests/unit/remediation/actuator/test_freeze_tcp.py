"""The actuator's TCP freeze endpoint signs its responses, so remote clients can authenticate them."""

import asyncio
from collections.abc import AsyncGenerator, Callable

import pytest

from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier
from engine.remediation.actuator.freeze_tcp import (
    MAX_CONNECTIONS_PER_HOST,
    send_remote_freeze_command,
    serve_freeze_port,
)

ACTUATOR, UNKNOWN_SIGNER = (
    Ed25519Signer.from_seed(bytes(32)),
    Ed25519Signer.from_seed(bytes([1]) * 32),
)
VERIFIER = Ed25519Verifier()
Address = tuple[str, int]


def execute(signed: bytes) -> str:
    return "frozen" if signed == b"freeze" else "refused: the signature is invalid"


@pytest.fixture
async def at(unused_tcp_port: int) -> AsyncGenerator[Address]:
    address = ("127.0.0.1", unused_tcp_port)
    async with serve_freeze_port(address, execute, ACTUATOR):
        yield address


async def send_request(at: Address, line: bytes) -> str:
    reader, writer = await asyncio.open_connection(*at)
    writer.write(line)
    answer = (await reader.readline()).decode().strip()
    writer.close()
    return answer


async def test_a_command_is_executed_and_the_response_is_signed(at: Address) -> None:
    assert (
        await send_remote_freeze_command(at, b"freeze", ACTUATOR.public_key, VERIFIER) == "frozen"
    )
    refused = await send_remote_freeze_command(at, b"anything", ACTUATOR.public_key, VERIFIER)
    assert refused.startswith("refused")


async def test_a_response_signed_with_another_key_is_rejected(at: Address) -> None:
    with pytest.raises(ConnectionError, match="not signed with the actuator's key"):
        await send_remote_freeze_command(at, b"freeze", UNKNOWN_SIGNER.public_key, VERIFIER)


async def test_a_response_to_another_command_is_rejected(
    at: Address, unused_tcp_port_factory: Callable[[], int]
) -> None:
    recorded = await send_request(at, b"freeze".hex().encode() + b"\n")
    other = ("127.0.0.1", unused_tcp_port_factory())

    async def replay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readline()
        writer.write(recorded.encode() + b"\n")
        writer.close()

    async with await asyncio.start_server(replay, *other):
        with pytest.raises(ConnectionError, match="not signed with the actuator's key"):
            await send_remote_freeze_command(other, b"freeze again", ACTUATOR.public_key, VERIFIER)


async def test_a_malformed_request_gets_a_signed_refusal_and_unfreezes_nothing(at: Address) -> None:
    proof, _, answer = (await send_request(at, b"no hexadecimal\n")).partition(" ")

    assert answer == "refused: the request is not a line of hexadecimal digits"
    assert len(bytes.fromhex(proof)) == 64
    assert not VERIFIER.verify(
        ACTUATOR.public_key, Domain.SUBMISSION, b"frozen", bytes.fromhex(proof)
    )


async def test_a_machine_that_uses_all_its_connection_slots_does_not_block_others(
    at: Address,
) -> None:
    idle = [await asyncio.open_connection(*at) for _ in range(MAX_CONNECTIONS_PER_HOST)]

    full = await send_remote_freeze_command(at, b"freeze", ACTUATOR.public_key, VERIFIER)
    other = await asyncio.open_connection(*at, local_addr=("127.0.0.2", 0))
    other[1].write(b"freeze".hex().encode() + b"\n")
    answer = (await other[0].readline()).decode().split()[1]

    assert full == "refused: too many connections; try again"
    assert answer == "frozen"
    for _, writer in (*idle, other):
        writer.close()


async def test_an_unreachable_actuator_is_an_error(unused_tcp_port: int) -> None:
    with pytest.raises(OSError, match=r"Connect call failed"):
        await send_remote_freeze_command(
            ("127.0.0.1", unused_tcp_port), b"freeze", ACTUATOR.public_key, VERIFIER
        )
