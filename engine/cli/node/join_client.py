"""The client with which a machine joins a swarm as a node.

It retries its requests across configuration changes and engine restarts.
"""

import asyncio
import secrets
import time
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.cli import CommandError
from engine.cli.access.accept_invitation import EngineUnreachable, certificate_of
from engine.cli.common.operator_client import RESUBMIT_AFTER_S
from engine.cli.common.submit import is_postponed
from engine.config.loader import read_settings, with_bindings
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.consensus.cluster.join_tokens import NodeServices
from engine.core.clock import SystemClock
from engine.core.codec import Malformed, encode
from engine.core.installation import COMMAND
from engine.core.rejections import Rejection, is_rejection
from engine.core.signing import Ed25519Signer
from engine.core.types import CommandId, NodeJoined
from engine.server.nodes.join_protocol import (
    NOT_AWAITED,
    NodeInventory,
    NodeResponse,
    token_refusal,
)
from engine.server.nodes.membership import NodeCredentials
from engine.stream.invitation import OperatorInvitation
from engine.stream.link import ANOTHER_ENGINE, EngineUnavailable
from engine.stream.remote import NotAdmitted, RemoteEngine
from engine.stream.wire import MAX_COMMAND_BYTES, SignedCommand

DEFAULT_TIMEOUT_S = 600
RETRY_S = 1.0
MAX_REFUSALS = 5
"""Number of consecutive rejections that rules out a race with an epoch change or another node."""
MAX_SERVICES_BYTES = MAX_COMMAND_BYTES * 3 // 4 - 1_024
"""Maximum size of the service list: what fits in one command as base64, with keys, names and signatures."""


class JoinCredential(NamedTuple):
    """The one-time invitation or join token that authenticates a node until its own key takes effect."""

    invitation: OperatorInvitation
    is_token: bool

    @property
    def signer(self) -> Ed25519Signer:
        """The key in the invitation or token."""
        return Ed25519Signer.from_seed(self.invitation.seed)

    @property
    def refusal(self) -> str:
        """The error message to show if the engine rejects this credential."""
        if self.is_token:
            return token_refusal(self.invitation.person)
        return f"this join command was already used or has expired; {self._advice}"

    @property
    def _advice(self) -> str:
        command = "token create" if self.is_token else f"add {self.invitation.person}"
        return f"get a new one on the engine's host: {COMMAND} node {command}"

    def certificate(self, timeout_s: float) -> str:
        """Fetch the engine's TLS certificate and check it against the invitation or join token.

        With a join token, retry for up to ``timeout_s``, since this host may boot before the engine.

        Raises:
            CommandError: The engine does not respond, or has a different certificate.
        """
        deadline, notes = time.monotonic() + timeout_s, _RetryStatusPrinter()
        while True:
            try:
                return certificate_of(self.invitation, self._advice)
            except EngineUnreachable as error:
                if not self.is_token or time.monotonic() >= deadline:
                    raise
                notes.show(f"retrying: {error}")
            time.sleep(RETRY_S)


class _RetryStatusPrinter:
    """A printer for the status messages of a retry loop that skips consecutive duplicates."""

    def __init__(self) -> None:
        self._last = ""

    def show(self, note: str) -> None:
        if note != self._last:
            self._last = note
            print(note, flush=True)


class JoinClient:
    """A joining node's client, which polls the engine until the swarm accepts its key and services."""

    def __init__(
        self,
        credentials: NodeCredentials,
        credential: JoinCredential | None,
        timeout_s: float,
        *,
        is_external_monitor: bool = False,
    ) -> None:
        """Authenticate with the given invitation or join token until the node's own key is accepted.

        Pass None for a node that has already joined.
        """
        self._credentials = credentials
        self._credential = credential
        self._token = credential if credential is not None and credential.is_token else None
        self._timeout_s = timeout_s
        self._deadline = time.monotonic() + timeout_s
        self._is_external_monitor = is_external_monitor
        self._notes = _RetryStatusPrinter()
        # A person at a terminal should see a wrong address at once.
        self._retries_connection = self._token is not None
        self._submitted_s = -RESUBMIT_AFTER_S
        self._refusals = 0

    async def until_joined(self, found: NodeInventory) -> tuple[NodeResponse, NodeInventory]:
        """Wait until the node has joined, and store what the engine sends.

        Returns:
            The engine's last answer, and the services under their final names.

        Raises:
            CommandError: the engine refuses the node, or the timeout has passed.
        """
        credentials, name = self._credentials, self._credentials.known.person
        self._deadline = time.monotonic() + self._timeout_s
        while True:
            welcome = await self.ask(found)
            if welcome.key_retired:
                credentials.renew_key()
                state = "replacing the key that was revoked when this node was removed"
            elif found.service and credentials.follow_names(welcome):
                found = services_in_file(credentials.paths.settings, name)
                state = "renaming services whose names are in use on another node"
            elif not welcome.enrolled:
                state = await self._enrol(welcome, found)
            elif not welcome.far.servers:
                state = "waiting for the engine to open the bus to other hosts"
            elif welcome.awaited and any(
                welcome.taken.get(it.name) != name for it in found.service
            ):
                state = f"waiting for {COMMAND} node add {name} to add the services"
            else:
                credentials.take(welcome)
                return welcome, found
            await self._wait_before_retry(state)

    async def ask(self, found: NodeInventory) -> NodeResponse:
        """Send the engine a join request that lists this node's services, and return the response.

        The request is signed with the node's own key or, if that is not accepted yet, the
        invitation's or token's key.

        Raises:
            CommandError: The engine accepts neither key, or does not respond in time.
            Malformed: The engine rejects the request.
        """
        refusals = 0
        while True:
            try:
                welcome = await self._ask_once(found)
            except EngineUnavailable as error:
                is_final = not self._retries_connection or ANOTHER_ENGINE in str(error)
                if is_final:
                    raise CommandError(str(error)) from None
                await self._wait_before_retry(f"retrying: {error}")
                continue
            if welcome is not None:
                self._retries_connection = True
                return welcome
            # The node's own key may have taken effect between the two attempts.
            refusals += 1
            if self._credential is None:
                raise CommandError(
                    "this node is not registered in the swarm. Repeat the join command "
                    "with its token, or get a new command on the engine's host: "
                    f"{COMMAND} node add {self._credentials.known.person}"
                )
            if refusals >= MAX_REFUSALS:
                raise CommandError(self._credential.refusal)
            await asyncio.sleep(RETRY_S)

    async def _ask_once(self, found: NodeInventory) -> NodeResponse | None:
        """Send one join request, signed with the node's own key or else the invitation's or token's.

        Return the engine's response, or None if it accepts neither key.
        """
        keys = [None] if self._credential is None else [None, self._credential.signer]
        for key in keys:
            token = self._token.invitation.person if key and self._token else None
            try:
                return await self._credentials.ask(
                    found,
                    SystemClock().unix_ms(),
                    key,
                    is_external_monitor=self._is_external_monitor,
                    token=token,
                )
            except NotAdmitted:
                continue
            except Malformed as error:
                if NOT_AWAITED not in str(error):
                    raise
        return None

    async def _enrol(self, welcome: NodeResponse, found: NodeInventory) -> str:
        """Ask the swarm to register this node's key, if the node is joining with a token.

        Return a status message that says what the node is waiting for.
        """
        if self._token is None and not welcome.pending:
            return f"waiting for {COMMAND} node add {self._credentials.known.person} on the engine's host"
        is_due = time.monotonic() >= self._submitted_s + RESUBMIT_AFTER_S
        if self._token is not None and not welcome.pending and is_due:
            try:
                refusal = await self._submit(self._token, found)
            except EngineUnavailable as error:
                return f"retrying: {error}"  # The next request detects a revoked token.
            if not refusal:
                self._submitted_s = time.monotonic()
            is_busy = is_postponed(refusal) or is_rejection(refusal, Rejection.BUSY)
            self._refusals = self._refusals + 1 if refusal and not is_busy else 0
            if self._refusals >= MAX_REFUSALS:
                raise CommandError(f"the swarm rejected this node: {refusal}")
        return "waiting for the agents to add this node"

    async def _submit(self, token: JoinCredential, found: NodeInventory) -> str:
        """Ask the swarm to register this node's key and services, signing with the join ``token``.

        Return the reason if the request is refused, otherwise "".
        """
        known, own = self._credentials.known, self._credentials.signer
        services = encode(NodeServices(found.service, found.call))
        if len(services) > MAX_SERVICES_BYTES:
            raise CommandError(
                f"{len(found.service)} services are too many to join with a token. On the "
                f"engine's host, run: {COMMAND} node add {known.person}"
            )
        remote = RemoteEngine(
            msgspec.structs.replace(known, person=token.invitation.person), token.signer
        )
        author = remote.operator()

        def joined(_: CommandId) -> NodeJoined:
            claim = sign_key_claim(known.person, known.cluster, author.epoch, own)
            return NodeJoined(author.name, known.person, own.public_key, claim, services)

        def command() -> SignedCommand:
            # All holders of a token are one author, whose submissions need different counters.
            return author.sign_command(
                joined, SystemClock().unix_ms() * 1_000 + secrets.randbelow(1_000)
            )

        reply = await remote.send_command(command)
        return "" if reply.accepted else reply.reason

    async def _wait_before_retry(self, state: str) -> None:
        if time.monotonic() >= self._deadline:
            raise CommandError(
                f"not joined after {self._timeout_s:.0f} s ({state}). Run {COMMAND} "
                "doctor on the engine's host, then repeat this command"
            )
        self._notes.show(state)
        await asyncio.sleep(RETRY_S)


def services_in_file(file: Path, node: str) -> NodeInventory:
    """Return the services and calls in a settings file, assigned to the given node.

    Raises:
        Malformed: The file is invalid.
    """
    settings, manifest, _ = read_settings(file)
    manifest = with_bindings(manifest, settings)
    services = tuple(msgspec.structs.replace(it, node=node, modes={}) for it in manifest.service)
    names = {str(it.name) for it in services}
    return NodeInventory(
        services, tuple(it for it in manifest.call if {it.caller, it.callee} <= names)
    )
