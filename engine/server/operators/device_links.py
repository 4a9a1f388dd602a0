"""The open enrolment links, through which a browser passes its public key to an operator. No I/O.

Nothing here grants access. Only ``DeviceEnrolled``, which the operator signs, enrols a device.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, cast

import msgspec

from engine.consensus.cluster.epoch_config import KeyClaim, amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.operator_requests import DeviceLinkRequest
from engine.core.codec import Malformed, decode, encode
from engine.core.signing import Domain, Verifier
from engine.core.types import AgentId, AuthorId, CommandId
from engine.remediation.actuator.socket_reply import SocketReply, format_refusal
from engine.server.operators.command_outcomes import OperatorCommandOutcome
from engine.stream.devices import (
    LINK_TTL_MS,
    CommandOutcome,
    DeviceMessage,
    EnrolmentStage,
    EnrolmentStatus,
    KeyOffer,
    LinkLookup,
    OutcomeLookup,
)

MAX_LINKS_PER_OPERATOR = 8
"""An operator's further link replaces that operator's oldest one."""


@dataclass
class _Link:
    operator: AuthorId
    name: AuthorId
    until_ms: int
    offer: KeyOffer | None = None
    is_closed: bool = False


class DeviceLinks:
    """The engine's side of enrolment, and of the web server's questions about devices' commands."""

    def __init__(
        self,
        config: Callable[[], Genesis],
        verifier: Verifier,
        now_ms: Callable[[], int],
        outcome_of: Callable[[CommandId], OperatorCommandOutcome | None],
        web_address: Callable[[], str],
    ) -> None:
        """Keep links for the cluster whose current epoch configuration ``config`` returns."""
        self._config = config
        self._verifier = verifier
        self._now_ms = now_ms
        self._outcome_of = outcome_of
        self._web_address = web_address
        self._links: dict[bytes, _Link] = {}

    def answer_operator(self, request: DeviceLinkRequest) -> str:
        """Open, read or close a link for an authenticated operator. Return its status as JSON."""
        link = self._links.get(request.link)
        if link is None and request.name:
            own = [key for key, it in self._links.items() if it.operator == request.operator]
            if len(own) >= MAX_LINKS_PER_OPERATOR:
                del self._links[own[0]]
            link = _Link(request.operator, request.name, self._now_ms() + LINK_TTL_MS)
            self._links[request.link] = link
        if link is not None:
            if link.operator != request.operator:
                return format_refusal("another operator created this link")
            link.is_closed |= request.close
        status = msgspec.structs.replace(self._status(link), web_address=self._web_address())
        return msgspec.json.encode(status).decode()

    def answer_browser(self, payload: bytes) -> SocketReply:
        """Handle an encoded ``DeviceMessage`` that the web server relays. The reply is JSON."""
        try:
            message = decode(payload, cast("type[DeviceMessage]", cast("Any", DeviceMessage)))
        except Malformed as error:
            return SocketReply(format_refusal(str(error)), refused=True)
        reply: EnrolmentStatus | CommandOutcome
        match message:
            case OutcomeLookup():
                outcome = self._outcome_of(message.command)
                reply = CommandOutcome(outcome is not None, outcome.objection if outcome else "")
            case LinkLookup():
                reply = self._status(self._links.get(message.link))
            case KeyOffer():
                link = self._links.get(message.link)
                if link is not None and self._accepts(link, message):
                    if link.offer is None:
                        link.until_ms = self._now_ms() + LINK_TTL_MS
                    link.offer = message
                reply = self._status(link)
        return SocketReply(msgspec.json.encode(reply).decode(), refused=False)

    def _accepts(self, link: _Link, offer: KeyOffer) -> bool:
        """Check whether ``offer`` is the link's first key, or that key with a claim for a new epoch."""
        if self._stage(link) not in (EnrolmentStage.WAITING, EnrolmentStage.OFFERED):
            return False
        first, config = link.offer or offer, self._config()
        if (offer.public_key, offer.proof) != (first.public_key, first.proof):
            return False
        claimed = KeyClaim(config.cluster, config.epoch, AgentId(link.name), offer.public_key)
        return offer.epoch == config.epoch and self._verifier.verify(
            offer.public_key, Domain.CLAIM, encode(claimed), offer.claim
        )

    def _stage(self, link: _Link) -> EnrolmentStage:
        enrolled_key = amendments_of(self._config()).devices.get(link.name)
        if link.offer is not None and enrolled_key == link.offer.public_key:
            return EnrolmentStage.ENROLLED
        if link.is_closed:
            return EnrolmentStage.CANCELLED
        if self._now_ms() >= link.until_ms:
            return EnrolmentStage.EXPIRED
        return EnrolmentStage.WAITING if link.offer is None else EnrolmentStage.OFFERED

    def _status(self, link: _Link | None) -> EnrolmentStatus:
        if link is None:
            return EnrolmentStatus(EnrolmentStage.EXPIRED)
        config = self._config()
        return EnrolmentStatus(
            self._stage(link), link.name, link.operator, config.cluster, config.epoch, link.offer
        )
