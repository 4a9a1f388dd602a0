"""Conversion of people's acknowledgements and notes into signed ledger operations. No I/O."""

from collections.abc import Iterable

import msgspec

from engine.core.codec import encode
from engine.core.ledger_texts import redact_operation
from engine.core.signing import Domain, Signer
from engine.core.types import (
    MAX_TEXT,
    AuthorId,
    CommandId,
    Digest,
    ExternalNoteAdded,
    FactsRecorded,
    IncidentAcknowledged,
    IncidentKey,
    RecordedFact,
    Signed,
    Submission,
)
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.message import to_plain_line
from engine.outputs.summary.model import CALLED

NOTIFIER_AUTHOR = AuthorId("teller")
"""Author id under which the notifier submits people's responses.

Operators authorize it with ``notify authorize``.
"""
MAX_PERSON_LENGTH = 80
RESUBMIT_MS = 15_000
"""An operation that is not in the ledger after this long is signed again, since a new epoch may have begun."""
MAX_PENDING = 256
MAX_PENDING_PAGE_RECORDS = 64
"""Maximum number of pending page records.

The limit leaves room for people's responses, which matter more.
"""


class NotificationResponse(msgspec.Struct, frozen=True):
    """A person's response to a notification: an acknowledgement or a note."""

    id: str
    """The channel's id for the response, used to ignore duplicate deliveries."""
    message: str
    """The name of the notification that the person responded to."""
    person: str
    channel: str = msgspec.field(name="way")
    text: str = ""
    """The person's note, or empty for a plain acknowledgement."""


class PendingNotifierOperation(msgspec.Struct, omit_defaults=True):
    """An acknowledgement, note or page record that is not yet in the ledger."""

    id: str
    incident: str
    person: str
    channel: str = msgspec.field(name="way")
    text: str = ""
    until_ms: int = 0
    counter: int = 0
    """The counter of the last submission, or 0 if it has not been submitted."""
    submitted_ms: int = msgspec.field(name="said_ms", default=0)
    called_ms: int = 0
    """For a page record, the time of the page. It is 0 for a person's response."""


class NotifierOutbox(msgspec.Struct, omit_defaults=True):
    """Queue of the notifier's operations that are not yet in the ledger.

    It persists across restarts.
    """

    waiting: list[PendingNotifierOperation] = []
    seen_ids: list[str] = msgspec.field(name="heard", default=[])
    """The ids of recently received responses, for deduplication."""
    counter: int = 0

    def is_new(self, answer: NotificationResponse) -> bool:
        """Record the id of a person's acknowledgement or note, and return whether that id is new."""
        is_new = answer.id not in self.seen_ids
        # Move a repeated id to the end, because a polled channel returns the same response again
        # and again.
        others = [it for it in self.seen_ids if it != answer.id]
        self.seen_ids = [*others[1 - MAX_PENDING :], answer.id]
        return is_new

    def add(self, answer: NotificationResponse, incidents: Iterable[str], until_ms: int) -> None:
        """Queue a person's acknowledgement or note for the ledger, once for each of ``incidents``."""
        person = to_plain_line(answer.person, MAX_PERSON_LENGTH) or "somebody"
        text = to_plain_line(answer.text, MAX_TEXT)
        for key in incidents:
            name = f"{answer.id} {key}"
            self.waiting.append(
                PendingNotifierOperation(name, key, person, answer.channel, text, until_ms)
            )
        del self.waiting[:-MAX_PENDING]

    def call(self, channel: str, incidents: Iterable[str], now_ms: int) -> None:
        """Queue a ledger record, for each incident, that people were paged on the given channel."""
        for key in incidents:
            if sum(bool(it.called_ms) for it in self.waiting) < MAX_PENDING_PAGE_RECORDS:
                name = f"called {channel} {now_ms} {key}"
                self.waiting.append(
                    PendingNotifierOperation(name, key, "", channel, called_ms=now_ms)
                )

    def due_submissions(
        self, situation: EngineStatusReport, signer: Signer, now_ms: int
    ) -> tuple[bytes, ...]:
        """Sign and return the queued ledger operations that must be submitted or resubmitted now.

        Return none if the notifier is not authorized to write to the ledger.
        """
        if situation.speaker != signer.public_key.hex():
            return ()
        # Drop acknowledgements of closed incidents, so that a late one reopens nothing.
        open_keys = {problem.key for problem in situation.problems if not problem.is_own}
        self.waiting = [
            it
            for it in self.waiting
            if it.counter not in situation.ordered
            and (it.text or it.called_ms or it.incident in open_keys)
        ]
        due = [it for it in self.waiting if now_ms - it.submitted_ms >= RESUBMIT_MS]
        return tuple(self._signed(it, situation, signer, now_ms) for it in due)

    def _signed(
        self,
        it: PendingNotifierOperation,
        situation: EngineStatusReport,
        signer: Signer,
        now_ms: int,
    ) -> bytes:
        # Using the wall clock keeps the counter increasing even if the notifier's files are lost.
        self.counter = it.counter = max(self.counter + 1, now_ms)
        it.submitted_ms = now_ms
        submission = Submission(
            Digest(bytes.fromhex(situation.cluster)),
            situation.epoch,
            NOTIFIER_AUTHOR,
            it.counter,
            (redact_operation(operation_of(it)),),
        )
        payload = encode(submission)
        return encode(Signed(payload, signer.sign(Domain.SUBMISSION, payload)))


def operation_of(
    it: PendingNotifierOperation,
) -> IncidentAcknowledged | ExternalNoteAdded | FactsRecorded:
    """Convert a queued acknowledgement, note or paging record to a ledger operation.

    An acknowledgement or note carries a command id, so submitting it twice has no further effect.
    """
    if it.called_ms:
        return FactsRecorded(
            CALLED, it.called_ms, IncidentKey(it.incident), (RecordedFact("way", it.channel),)
        )
    command, incident = CommandId(it.id[-MAX_TEXT:]), IncidentKey(it.incident)
    if it.text:
        return ExternalNoteAdded(command, incident, it.text, it.person, it.channel)
    return IncidentAcknowledged(command, incident, it.until_ms, it.person, it.channel)
