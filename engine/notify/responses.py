"""Conversion of people's acknowledgements and notes into signed ledger operations. No I/O."""

from collections.abc import Iterable

import msgspec

from engine.core.codec import encode
from engine.core.signing import Domain, Signer
from engine.core.types import (
    MAX_TEXT,
    Acknowledged,
    AuthorId,
    CommandId,
    Digest,
    Fact,
    IncidentKey,
    Remarked,
    Signed,
    Submission,
    Told,
)
from engine.notify.engine_status import Situation
from engine.notify.message import plain
from engine.notify.summary.model import CALLED

TELLER = AuthorId("teller")
"""Author id under which the notifier submits people's responses.

Operators authorize it with ``main.py tell --appoint``.
"""
MOST_PERSON = 80
SAY_AGAIN_MS = 15_000
"""An operation that is not in the ledger after this long is signed again, since a new epoch may have begun."""
MOST_WAITING = 256
MOST_CALLS = 64
"""Maximum number of pending page records.

The limit leaves room for people's responses, which matter more.
"""


class Answer(msgspec.Struct, frozen=True):
    """A person's response to a notification: an acknowledgement or a note."""

    id: str
    """The channel's id for the response, used to ignore duplicate deliveries."""
    message: str
    """The name of the notification that the person responded to."""
    person: str
    way: str
    text: str = ""
    """The person's note, or empty for a plain acknowledgement."""


class Waiting(msgspec.Struct, omit_defaults=True):
    """An acknowledgement, note or page record that is not yet in the ledger."""

    id: str
    incident: str
    person: str
    way: str
    text: str = ""
    until_ms: int = 0
    counter: int = 0
    """The counter of the last submission, or 0 if it has not been submitted."""
    said_ms: int = 0
    called_ms: int = 0
    """For a page record, the time of the page. It is 0 for a person's response."""


class Speech(msgspec.Struct, omit_defaults=True):
    """Queue of the notifier's operations that are not yet in the ledger.

    It persists across restarts.
    """

    waiting: list[Waiting] = []
    heard: list[str] = []
    """The ids of recently received responses, for deduplication."""
    counter: int = 0

    def is_new(self, answer: Answer) -> bool:
        """Record the id of ``answer``, and return whether it had not been received before."""
        is_new = answer.id not in self.heard
        # Move a repeated id to the end, because a polled channel returns the same response again
        # and again.
        others = [it for it in self.heard if it != answer.id]
        self.heard = [*others[1 - MOST_WAITING :], answer.id]
        return is_new

    def add(self, answer: Answer, incidents: Iterable[str], until_ms: int) -> None:
        """Queue ``answer`` as one operation for each of ``incidents``."""
        person = plain(answer.person, MOST_PERSON) or "somebody"
        text = plain(answer.text, MAX_TEXT)
        for key in incidents:
            name = f"{answer.id} {key}"
            self.waiting.append(Waiting(name, key, person, answer.way, text, until_ms))
        del self.waiting[:-MOST_WAITING]

    def call(self, way: str, incidents: Iterable[str], now_ms: int) -> None:
        """Queue a record for each of ``incidents`` that a page was sent on the channel ``way``."""
        for key in incidents:
            if sum(bool(it.called_ms) for it in self.waiting) < MOST_CALLS:
                name = f"called {way} {now_ms} {key}"
                self.waiting.append(Waiting(name, key, "", way, called_ms=now_ms))

    def say(self, situation: Situation, signer: Signer, now_ms: int) -> tuple[bytes, ...]:
        """Return the signed submissions that are due, or none if the notifier is not authorized."""
        if situation.speaker != signer.public_key.hex():
            return ()
        # Drop acknowledgements of closed incidents, so that a late one reopens nothing.
        open_keys = {trouble.key for trouble in situation.troubles if not trouble.is_own}
        self.waiting = [
            it
            for it in self.waiting
            if it.counter not in situation.ordered
            and (it.text or it.called_ms or it.incident in open_keys)
        ]
        due = [it for it in self.waiting if now_ms - it.said_ms >= SAY_AGAIN_MS]
        return tuple(self._signed(it, situation, signer, now_ms) for it in due)

    def _signed(self, it: Waiting, situation: Situation, signer: Signer, now_ms: int) -> bytes:
        # Using the wall clock keeps the counter increasing even if the notifier's files are lost.
        self.counter = it.counter = max(self.counter + 1, now_ms)
        it.said_ms = now_ms
        submission = Submission(
            Digest(bytes.fromhex(situation.cluster)),
            situation.epoch,
            TELLER,
            it.counter,
            (operation_of(it),),
        )
        payload = encode(submission)
        return encode(Signed(payload, signer.sign(Domain.SUBMISSION, payload)))


def operation_of(it: Waiting) -> Acknowledged | Remarked | Told:
    """Return the ledger operation for a pending item.

    Its command id makes resubmission idempotent.
    """
    if it.called_ms:
        return Told(CALLED, it.called_ms, IncidentKey(it.incident), (Fact("way", it.way),))
    command, incident = CommandId(it.id[-MAX_TEXT:]), IncidentKey(it.incident)
    if it.text:
        return Remarked(command, incident, it.text, it.person, it.way)
    return Acknowledged(command, incident, it.until_ms, it.person, it.way)
