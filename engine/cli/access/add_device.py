"""``access add-device``: enrols a phone or another browser, so that it can approve fixes.

The browser creates the key. This command signs ``DeviceEnrolled`` with the operator's own key, after
the operator has compared a code on both screens.
"""

import argparse
import asyncio
import base64
import contextlib
import hmac
import io
import itertools
import secrets
import sys
import time
from urllib.parse import urlsplit

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.submit import (
    fetch_config_status,
    require_current_format,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.consensus.cluster.epoch_changes import MAX_DEVICES
from engine.consensus.cluster.operator_requests import ClusterConfigStatus, DeviceLinkRequest
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.net.access import MAX_NAME
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, CommandId, DeviceEnrolled, OperatorRole
from engine.stream.devices import (
    LINK_SECRET_BYTES,
    LINK_TTL_MS,
    EnrolmentStage,
    EnrolmentStatus,
    KeyOffer,
    comparison_code,
    link_id,
    link_proof,
)
from engine.stream.remote import RemoteEngine
from engine.stream.saved_engines import NAME_RULE, is_name

TIMEOUT_S = 90.0
POLL_INTERVAL_S = 0.5
CLOSE_TIMEOUT_S = 3.0
MAX_ATTEMPTS = 3
"""How often the enrolment is submitted if other changes end the epoch for which the key was claimed."""
_AGAIN = f"Nothing was enrolled. Run {COMMAND} access add-device again"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "name",
        nargs="?",
        default="",
        help="give the device this name in lists and in the ledger (default: OPERATOR-phone)",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Enrol one device of the calling operator.

    Raises:
        CommandError: No device was enrolled. The message gives the reason and the fix.
    """
    if args.name and not is_name(args.name):
        raise CommandError(f"{args.name!r} is not a valid name: {NAME_RULE}", exit_code=2)
    enrolment = _Enrolment(select_engine(args), args.name)
    try:
        run_engine_request(enrolment.await_key)
        # The prompt runs outside the event loop, so that Ctrl-C interrupts it at once.
        if not _confirm("Does the device show the same code? [yes/NO] "):
            raise CommandError(f"the code was not confirmed. {_AGAIN}")
        run_engine_request(enrolment.submit)
    except KeyboardInterrupt:
        _print(
            f"\nInterrupted, but the device may still be enrolled. To check: {COMMAND} access list"
            if enrolment.is_submitted
            else "\nCancelled. Nothing was enrolled."
        )
        raise
    finally:
        with contextlib.suppress(CommandError, TimeoutError):  # The link also expires by itself.
            run_engine_request(enrolment.close)
    return 0


def choose_device_name(status: ClusterConfigStatus, operator: AuthorId, wanted: str) -> AuthorId:
    """Return the name of the operator's new device, after checking that the ledger can enrol it.

    Raises:
        CommandError: The ledger is too old, the operator has too many devices, or the name is taken.
    """
    require_current_format(status)
    own = sorted(name for name, it in status.devices.items() if it.operator == operator)
    if len(own) >= MAX_DEVICES:
        raise CommandError(
            f"you already have {len(own)} devices, which is the limit: {', '.join(own)}. "
            f"First run: {COMMAND} access revoke NAME"
        )
    taken = {
        *status.people,
        *status.invited,
        *status.posts,
        *status.agents,
        *status.join_tokens,
        *status.devices,
    }
    if wanted in taken:
        hint = f", or first run: {COMMAND} access revoke {wanted}" if wanted in own else ""
        raise CommandError(f"the name {wanted} is in use. Choose another name{hint}", exit_code=2)
    stem = f"{operator[: MAX_NAME - 10]}-phone"
    defaults = itertools.chain([stem], (f"{stem}-{number}" for number in itertools.count(2)))
    return AuthorId(wanted or next(it for it in defaults if it not in taken))


def qr_code(text: str, *, colour: bool) -> str:
    """Draw ``text`` as a QR code in block characters, which stand for the light modules.

    With ``colour``, the code is white on black in any theme. Without it, a light theme shows the
    code inverted.
    """
    import segno

    drawing = io.StringIO()
    segno.make_qr(text, error="L").terminal(drawing, border=2, compact=True)
    lines = drawing.getvalue().splitlines()
    return "\n".join(f"  \x1b[97;40m{it}\x1b[0m" if colour else f"  {it}" for it in lines)


class _Enrolment:
    """The operator's side of one enrolment link."""

    def __init__(self, where: DataPaths | RemoteEngine, name: str) -> None:
        self._where = where
        self._name = AuthorId(name)
        self._secret = secrets.token_bytes(LINK_SECRET_BYTES)
        self._public_key = b""
        """The key whose code the operator was shown."""
        self._is_open = False
        self.is_submitted = False

    async def await_key(self) -> None:
        """Print the link, wait until a browser offers a key, and print the key's code."""
        client = OperatorClient(self._where)
        status = await fetch_config_status(client)
        self._name = choose_device_name(status, client.operator.name, self._name)
        self._is_open = True
        link = await self._ask(client, name=self._name)
        self._print_link(link.web_address)
        while link.stage is EnrolmentStage.WAITING:
            await asyncio.sleep(POLL_INTERVAL_S)
            link = await self._ask(client)
        offer = _offer_of(link)
        if not hmac.compare_digest(offer.proof, link_proof(self._secret, offer.public_key)):
            raise CommandError(
                "a key was offered by somebody who does not have the link. Check the proxy in "
                f"front of the web interface. {_AGAIN}"
            )
        self._public_key = offer.public_key
        code = comparison_code(self._secret, offer.public_key)
        _print(f"A device opened the link. Its code is:\n\n  {code}\n")

    async def submit(self) -> None:
        """Sign the enrolment of the key that the operator has confirmed, and wait until it is active."""
        client = OperatorClient(self._where)
        for attempt in range(1, MAX_ATTEMPTS + 1):
            offer = await self._current_offer(client)

            def enrolled(command: CommandId, claim: bytes = offer.claim) -> DeviceEnrolled:
                return DeviceEnrolled(command, self._name, self._public_key, claim)

            self.is_submitted = True
            try:
                recorded = await submit_and_wait(client, enrolled, TIMEOUT_S)
            except CommandError:
                link = await self._ask(client)
                if link.stage is EnrolmentStage.ENROLLED:
                    break
                if link.epoch == offer.epoch or attempt == MAX_ATTEMPTS:
                    raise
            else:
                await wait_for_next_epoch(client, recorded, _print, TIMEOUT_S)
                break
        operator = client.operator.name
        role = (await fetch_config_status(client)).people.get(operator)
        permissions = (
            "acknowledge"
            if role is OperatorRole.ANSWER
            else "approve, reject, acknowledge and freeze"
        )
        _print(f"{self._name} is enrolled. It can {permissions} as {operator}.")
        _print(f"If you lose the device, run: {COMMAND} access revoke {self._name}")

    async def close(self) -> None:
        """Make the link unusable, which also ends the browser's wait."""
        if self._is_open:
            async with asyncio.timeout(CLOSE_TIMEOUT_S):
                await self._ask(OperatorClient(self._where), close=True)

    async def _current_offer(self, client: OperatorClient) -> KeyOffer:
        """Wait for the browser's claim for the current epoch. The browser renews its claim by itself."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            link = await self._ask(client)
            if (offer := _offer_of(link)).epoch == link.epoch:
                return offer
            if time.monotonic() >= deadline:
                raise CommandError(f"the device no longer responds; keep its page open. {_AGAIN}")
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _ask(
        self, client: OperatorClient, *, name: str = "", close: bool = False
    ) -> EnrolmentStatus:
        request = DeviceLinkRequest(
            *client.request_header(), link_id(self._secret), AuthorId(name), close
        )
        try:
            return msgspec.json.decode(await client.ask(request), type=EnrolmentStatus)
        except msgspec.DecodeError as error:
            raise Malformed(f"the engine's reply is invalid: {error}") from None

    def _print_link(self, address: str) -> None:
        if not address:
            raise CommandError(
                "this instance does not serve the web interface. Set public_url in [notify]; "
                "see docs/how-to/phone.md"
            )
        url = f"{address}enrol#{base64.urlsafe_b64encode(self._secret).rstrip(b'=').decode()}"
        if urlsplit(address).hostname in ("127.0.0.1", "::1", "localhost"):
            _print(
                "Open this link in a browser on the engine's machine, or through an SSH tunnel.\n"
                "A phone needs an HTTPS address: set public_url in [notify]; see "
                "docs/how-to/phone.md."
            )
        else:
            _print("Scan this code with the phone, or open the link in the device's browser.\n")
            with contextlib.suppress(UnicodeEncodeError):  # The link alone is enough.
                _print(qr_code(url, colour=sys.stdout.isatty()))
        _print(f"\n  {url}\n")
        _print(
            f"The link works once, for {LINK_TTL_MS // 60_000} minutes. "
            f"Waiting for {self._name} (Ctrl-C cancels)."
        )


def _offer_of(link: EnrolmentStatus) -> KeyOffer:
    if link.offer is None or link.stage is not EnrolmentStage.OFFERED:
        raise CommandError(f"the link has expired, or the engine was restarted. {_AGAIN}")
    return link.offer


def _confirm(question: str) -> bool:
    try:
        return input(question).strip().lower() in ("y", "yes")
    except EOFError:
        _print("")
        return False


def _print(line: str) -> None:
    print(line, flush=True)
