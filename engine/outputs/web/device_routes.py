"""The routes with which a device enrols, logs in and sends its signed commands.

``static/device.js`` is the only client. Requests and responses are JSON, with bytes in hexadecimal.
"""

import secrets
from collections.abc import Awaitable, Callable, Mapping
from typing import Annotated

import msgspec

from engine.core.codec import Malformed, encode
from engine.core.installation import COMMAND
from engine.core.rejections import Rejection, is_rejection
from engine.core.signing import Ed25519Verifier
from engine.core.types import AttemptApproved, AuthorId, CommandId
from engine.outputs.web.app import WebApp
from engine.outputs.web.device_commands import (
    PLAN_CHANGED,
    is_plan_outdated,
    read_device_command,
    role_objection,
)
from engine.outputs.web.device_logins import DeviceLogin, LoginChallenges
from engine.outputs.web.enrolled_devices import EnrolledDevices
from engine.outputs.web.exchange import Route, Session, WebRequest, WebResponse
from engine.outputs.web.layout import page
from engine.outputs.web.sessions import describe_store_error
from engine.stream import devices
from engine.stream.commands import ACKNOWLEDGEMENT_TTL_MS
from engine.stream.devices import (
    CommandOutcome,
    DeviceMessage,
    EnrolmentStatus,
    KeyOffer,
    LinkLookup,
    OutcomeLookup,
)
from engine.stream.wire import SignedCommand

Hex32 = Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{64}\Z")]
Hex64 = Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{128}\Z")]

_ENROL_PAGE = page(
    "Enrol this device",
    '<h1>Enrol this device</h1><div id="enrolment" class="card" aria-live="polite">'
    "<noscript>Enrolment needs JavaScript, because the browser creates the key.</noscript></div>"
    f'<p class="hint">The command <code>{COMMAND} access add-device</code> prints a new link.</p>',
    "enrol",
)


class _OfferBody(msgspec.Struct, frozen=True):
    public_key: Hex32
    epoch: Annotated[int, msgspec.Meta(ge=0, le=1 << 53)]
    claim: Hex64
    proof: Hex32


class _EnrolBody(msgspec.Struct, frozen=True):
    link: Hex32
    offer: _OfferBody | None = None


class _LoginBody(msgspec.Struct, frozen=True):
    name: str
    challenge: Hex32
    signature: Hex64


class _CommandBody(msgspec.Struct, frozen=True):
    payload: Annotated[str, msgspec.Meta(pattern=r"^(?:[0-9a-f]{2})+\Z")]


class _RequestError(Exception):
    """A request failed. The browser shows the message to the operator."""

    def __init__(self, status: int, message: str, *, may_sign_again: bool = False) -> None:
        super().__init__(message)
        self.response = _json({"error": message, "sign_again": may_sign_again}, status)


def install(app: WebApp) -> None:
    """Add the devices' routes to ``app``, and make it end the sessions of revoked devices."""
    routes = _DeviceRoutes(app)
    app.accepts_session = routes.enrolled.accepts
    for name, handler in {
        "enrol": routes.enrol,
        "device": routes.log_in,
        "command": routes.command,
    }.items():
        app.routes[name] = Route(_reporting(handler), ("GET", "POST"), needs_session=False)


class _DeviceRoutes:
    def __init__(self, app: WebApp) -> None:
        self._app = app
        self._verifier = Ed25519Verifier()
        self._challenges = LoginChallenges(secrets.token_bytes, self._verifier)
        self.enrolled = EnrolledDevices(app.paths, self._verifier)
        self._counters: dict[str, int] = {}
        """The number of each enrolled device's newest command, by public key."""

    async def enrol(self, request: WebRequest) -> WebResponse:
        """Serve the enrolment page. For a POST, pass on the offered key and report the link's stage."""
        if request.method != "POST":
            return WebResponse(200, _ENROL_PAGE)
        body = _body(request, _EnrolBody)
        link = bytes.fromhex(body.link)
        message: DeviceMessage = LinkLookup(link)
        if (it := body.offer) is not None:
            key, claim, proof = map(bytes.fromhex, (it.public_key, it.claim, it.proof))
            message = KeyOffer(link, key, it.epoch, claim, proof)
        status = await self._ask_engine(message, EnrolmentStatus)
        return _json(
            {
                "stage": status.stage,
                "name": status.name,
                "operator": status.operator,
                "cluster": status.cluster.hex(),
                "epoch": status.epoch,
                "public_key": status.offer.public_key.hex() if status.offer else "",
            }
        )

    async def log_in(self, request: WebRequest) -> WebResponse:
        """Issue a challenge. For a POST, open a session for the device that has signed one."""
        if request.method != "POST":
            return _json(
                {
                    "challenge": self._challenges.issue(request.now_ms).hex(),
                    "is_signed_in": bool(request.session and request.session.device),
                }
            )
        body = _body(request, _LoginBody)
        config, session = self.enrolled.config(), self.enrolled.session_for(body.name)
        if config is not None and session is not None:
            challenge, signature = bytes.fromhex(body.challenge), bytes.fromhex(body.signature)
            login = DeviceLogin(config.cluster, AuthorId(body.name), request.origin, challenge)
            key = bytes.fromhex(session.public_key)
            if self._challenges.redeem(login, key, signature, request.now_ms):
                try:
                    home, cookie = self._app.open_session(request, session)
                    return _json({"home": home}, headers=cookie)
                except OSError as error:
                    raise _RequestError(507, describe_store_error(error)) from None
        raise _RequestError(
            401,
            "This device was revoked or is not enrolled. To enrol it, run: "
            f"{COMMAND} access add-device",
        )

    async def command(self, request: WebRequest) -> WebResponse:
        """Relay a signed command. For a GET, report a command's outcome or the values to sign with."""
        session = request.session
        if session is None or not session.device:
            raise _RequestError(401, "Only an enrolled device that is signed in can send commands.")
        if request.method == "POST":
            return await self._relay(bytes.fromhex(_body(request, _CommandBody).payload), session)
        if command := request.query.get("id"):
            lookup = OutcomeLookup(CommandId(command[:128]))
            outcome = await self._ask_engine(lookup, CommandOutcome)
            if outcome.objection:
                raise _failure(409, "The ledger rejected the command", outcome.objection)
            return _json({"recorded": outcome.is_in_ledger})
        state = await self._app.feed.state()
        if state is None or state.swarm is None:
            raise _RequestError(503, "The engine does not respond.")
        return _json(
            {
                "epoch": state.swarm.epoch,
                "now_ms": request.now_ms,
                "acknowledge_until_ms": request.now_ms + ACKNOWLEDGEMENT_TTL_MS,
            }
        )

    async def _relay(self, payload: bytes, session: Session) -> WebResponse:
        try:
            submission, command = read_device_command(payload, session, self._verifier)
        except Malformed as error:
            raise _RequestError(400, f"The command is invalid: {error}.") from None
        if submission.counter <= self._counters.get(session.public_key, 0):
            raise _RequestError(409, "This command was sent before, and is not sent again.")
        self._counters[session.public_key] = submission.counter
        config, state = self.enrolled.config(), await self._app.feed.state()
        if config is not None and (why := role_objection(command, submission, config)):
            raise _RequestError(403, why)
        if state is not None and is_plan_outdated(command, state):
            raise _RequestError(409, PLAN_CHANGED)
        seen = command.plan.hex() if isinstance(command, AttemptApproved) else ""
        reply = await self._app.feed.send(
            SignedCommand(command.command, payload, key=command.command, seen=seen)
        )
        if not reply.accepted:
            # The command may still reach the ledger, for example a freeze without an actuator.
            raise _failure(502, "The engine did not confirm the command", reply.reason)
        return _json({"id": command.command}, 202)

    async def _ask_engine[T](self, message: DeviceMessage, kind: type[T]) -> T:
        reply = await self._app.feed.send(
            SignedCommand(secrets.token_hex(8), encode(message), about=devices.ABOUT)
        )
        if not reply.accepted:
            raise _RequestError(503, f"The engine does not respond: {reply.reason}.")
        return msgspec.json.decode(reply.reason, type=kind)


def _failure(status: int, start: str, reason: str) -> _RequestError:
    is_epoch = is_rejection(reason, Rejection.SIGN_AGAIN, Rejection.WRONG_EPOCH)
    return _RequestError(
        409 if is_epoch else status, f"{start}: {reason}.", may_sign_again=is_epoch
    )


def _reporting(
    handler: Callable[[WebRequest], Awaitable[WebResponse]],
) -> Callable[[WebRequest], Awaitable[WebResponse]]:
    """Wrap ``handler`` so that a ``_RequestError`` becomes the response."""

    async def respond(request: WebRequest) -> WebResponse:
        try:
            return await handler(request)
        except _RequestError as error:
            return error.response

    return respond


def _body[T](request: WebRequest, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(request.body, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise _RequestError(400, f"The request is invalid: {error}.") from None


def _json(
    fields: Mapping[str, object], status: int = 200, headers: Mapping[str, str] | None = None
) -> WebResponse:
    body = msgspec.json.encode(fields).decode()
    return WebResponse(status, body, "application/json", headers or {})
