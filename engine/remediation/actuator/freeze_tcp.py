"""The actuator's TCP port for freeze and unfreeze commands from other machines.

The protocol is that of the Unix socket, with signatures in place of file mode 0600. Only commands
signed by an operator are applied. The actuator signs each reply together with its request, so the
client can verify who replied ``frozen``. The journal (``engine.remediation.actuator.journal``) prevents a
freeze from the ledger from being replayed after an unfreeze. No quorum, bus or engine is needed.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager

from engine.core.codec import digest_of
from engine.core.signing import Domain, Signer, Verifier
from engine.remediation.actuator.freeze_socket import (
    MAX_LINE_BYTES,
    REQUEST_TIMEOUT_S,
    make_freeze_handler,
)
from engine.remediation.actuator.socket_reply import parse_reply

Address = tuple[str, int]
MAX_CONNECTIONS_PER_HOST = 4
"""Concurrent connections per machine, so that an agent cannot lock out an operator."""


@asynccontextmanager
async def serve_freeze_port(
    at: Address, execute: Callable[[bytes], str], signer: Signer
) -> AsyncGenerator[None]:
    """Accept freeze and unfreeze commands on the given TCP address, and sign each reply.

    The given callback applies each command and returns the reply text.
    """

    def encode_reply(request: bytes, answer: str) -> bytes:
        signature = signer.sign(Domain.ANSWER, _reply_digest(request, answer))
        return f"{signature.hex()} {answer}".encode()

    server = await asyncio.start_server(
        make_freeze_handler(execute, encode_reply, MAX_CONNECTIONS_PER_HOST),
        *at,
        limit=MAX_LINE_BYTES,
    )
    try:
        yield
    finally:
        server.close()
        server.abort_clients()


async def send_remote_freeze_command(
    at: Address, signed: bytes, public_key: bytes, verifier: Verifier
) -> str:
    """Send a signed freeze or unfreeze command to a remote actuator, and return the reply.

    Raises:
        OSError: The connection failed, or the reply is not signed with ``public_key``.
        TimeoutError: No reply arrived.
    """
    async with asyncio.timeout(REQUEST_TIMEOUT_S):
        reader, writer = await asyncio.open_connection(*at, limit=MAX_LINE_BYTES)
        try:
            writer.write(signed.hex().encode() + b"\n")
            await writer.drain()
            line = (await reader.readline()).decode(errors="replace").strip()
        except ValueError:
            line = ""
        finally:
            writer.close()
    signature, _, answer = line.partition(" ")
    try:
        proof = bytes.fromhex(signature)
    except ValueError:
        proof = b""
    # A refusal that was sent before the request was read is signed over an empty request.
    for request in (signed, b""):
        proven = verifier.verify(public_key, Domain.ANSWER, _reply_digest(request, answer), proof)
        if proven and (request or parse_reply(answer).refused):
            return answer
    raise ConnectionError(
        "the reply from the actuator's address is not signed with the actuator's key"
    )


def _reply_digest(request: bytes, answer: str) -> bytes:
    return digest_of("answer", request, answer.encode())
