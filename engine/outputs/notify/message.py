"""The channel-independent content of a notification. No I/O."""

import unicodedata
from datetime import datetime, tzinfo

import msgspec

from engine.core.codec import digest_of, encode
from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.core.truncate import CUT, shorten_statement, truncate_middle
from engine.outputs.notify.engine_status import (
    TRACE,
    EscalationAlarm,
    FieldLabel,
    NotificationField,
    NotificationStage,
    PageOutline,
    StatedCause,
)
from engine.outputs.summary.formatting import capitalize_first
from engine.stream.briefs import SEVERITY_NAMES
from engine.stream.changes import WhatChanged
from engine.stream.findings import ShownFinding

MAX_TEXT_CHARACTERS = 300
"""Maximum length of one piece of external text."""
MIN_TITLE_CHARACTERS = 80
"""Room for the title in a headline, however long the next step is."""
RUN_PREFIX = "Run: "
"""The start of a next step that consists of a shell command."""
MAX_TRACE_LINE = 160
MAX_NUMBERS = 3
"""Maximum number of incident numbers in a headline. The rest are only counted."""


class NotificationMessage(msgspec.Struct, frozen=True, omit_defaults=True):
    """The current content of a notification about one incident or a group of incidents."""

    name: str
    """The notification's id. It never changes and is never reused."""
    fleet: str
    stage: NotificationStage
    title: str
    facts: tuple[NotificationField, ...] = ()
    keys: tuple[str, ...] = ()
    """The keys of the open incidents and alarms in the notification."""
    since_ms: int = 0
    ended_ms: int = 0
    """The resolution time in Unix milliseconds, or 0 while the notification is open."""
    settled: bool = False
    """Whether the resolution has lasted long enough to be sent on channels that alert people."""
    acknowledged: str = ""
    """The people who acknowledged the notification."""
    is_test: bool = False
    approval_requests: int = msgspec.field(name="asked", default=0)
    """Number of new approval requests since the notification was opened."""
    do: str = ""
    """The recipient's next step, or the remaining follow-up after the resolution."""
    url: str = ""
    """The URL of the incident's web page, or empty if no page is reachable from other machines."""
    healthy_since_ms: int = msgspec.field(name="well_since_ms", default=0)
    """Time since which user requests succeed again while the incident is still open, otherwise 0."""
    waits_until_ms: int = 0
    """The deadline for approving the plan, or 0 if no plan is waiting."""
    alarm: EscalationAlarm | None = None
    """The alarm to send, for channels that receive each alarm only once."""
    cluster: str = ""
    """The id of the cluster that raised ``alarm``."""
    revision: int = 0
    """Counter that increases with each new incident or new cause, but not with a repeat."""
    is_storm: bool = False
    """Whether the message covers so many incidents that its updates are rate-limited."""
    ongoing: str = ""
    """What else is failing when the end is announced. A change of it alone is never sent."""
    numbers: tuple[int, ...] = ()
    """The numbers of the open incidents, or of the last ones once all are resolved."""
    cause_status: str = ""
    """``confirmed``, ``suspected`` or ``unknown`` for the most urgent incident, otherwise empty."""
    finding: ShownFinding | None = None
    """The finding that confirms the cause of that incident, or else its first other finding."""
    warnings: tuple[ShownFinding, ...] = ()
    """The findings of a notification about warnings. Empty if it is about incidents."""
    what_changed: WhatChanged | None = None
    """The changes of the most urgent incident, each with at most a few lines of its diff."""
    severity: int = 0
    """The highest severity of the incidents, from 1 to 4, or 0 if it is unknown."""
    note: str = ""
    """The newest note on the incidents, with its author."""
    note_entry: int = 0
    """The number of the ledger entry with ``note``, or 0."""
    announces_note: bool = False
    """Whether this delivery is made only for ``note``, which is then the headline."""
    awaits_operator: bool = False
    """Whether ``do`` is the next step, although nobody is paged."""
    is_unverified: bool = False
    """Whether an incident was closed without evidence of a recovery."""
    cause: StatedCause | None = None
    """The cause of the most urgent incident."""
    is_notice: bool = False
    """Whether the message is sent once, with nothing to resolve."""
    served_ms: int = 0
    """When users were served again, if that is known to precede ``ended_ms``."""
    page: PageOutline | None = None
    """What a phone shows of ``facts``. None if it shows all of them."""
    ends_with_command: bool = False
    """Whether ``do`` ends with a command, of which a full stop would become a part."""

    @property
    def is_over(self) -> bool:
        """Whether all incidents in the notification are resolved."""
        return self.stage is NotificationStage.OVER

    @property
    def is_open_page(self) -> bool:
        """Whether the notification is urgent and unacknowledged, so someone should be paged."""
        return self.stage.is_urgent and not self.acknowledged

    @property
    def digest(self) -> str:
        """A hash of the content, which changes whenever the text does."""
        lasting = msgspec.structs.replace(
            self,
            settled=False,
            ongoing="",
            what_changed=None,
            announces_note=False,
            cause=None,
            ends_with_command=False,
        )
        return digest_of("message", encode(lasting)).hex()[:16]

    @property
    def reference(self) -> str:
        """The fleet's name and the incident numbers, such as ``shop #12`` or ``shop #1 #2 #3 +4``."""
        more = len(self.numbers) - MAX_NUMBERS
        shown = (f"#{it}" for it in self.numbers[:MAX_NUMBERS])
        return " ".join([self.fleet, *shown, *([f"+{more}"] if more > 0 else [])])

    def subject(self) -> str:
        """Return the subject line without the state, such as ``[shop #12] payments crashed``."""
        subject = f"{self._prefix} {'Warning: ' if self.warnings else ''}{self.title}"
        return to_plain_line(shorten_statement(subject, MAX_TEXT_CHARACTERS))

    def headline(self) -> str:
        """Return the state, the title and the next step in one line.

        Example: ``[shop #12] Escalated. payments crashed. Restart it.``
        """
        if not self.is_headline_cut or self.announces_note:
            return to_plain_line(self._whole_headline)
        if self.stage is NotificationStage.ASKS:
            # The plan has a field of its own, but the cause and the request have none.
            ending = f". {_DEFAULT_ADVICE[self.stage]}."
        elif self.advice == _DEFAULT_ADVICE[NotificationStage.FIXING]:
            ending = "."
        else:
            ending = self._whole_headline.removeprefix(_sentences(self.heading, self.title))
        room = MAX_TEXT_CHARACTERS - len(f"{self.heading}. {ending}")
        title = shorten_statement(self.title, max(room, MIN_TITLE_CHARACTERS))
        ending = ending.removeprefix(".") if title.endswith(CUT) else ending
        return to_plain_line(_sentences(self.heading, title) + ending)

    @property
    def heading(self) -> str:
        """The start of the headline, up to the state, such as ``[shop #12] SEV1 Escalated``."""
        parts = (self._prefix, SEVERITY_NAMES.get(self.severity), self.state)
        return to_plain_line(" ".join(filter(None, parts)))

    @property
    def is_headline_cut(self) -> bool:
        """Whether the headline has lost its plan or a part of its cause."""
        return len(self._whole_headline) > MAX_TEXT_CHARACTERS

    @property
    def _whole_headline(self) -> str:
        if self.announces_note:
            return f"{self._prefix} Note from {self.note}"
        advice = self.advice
        if self.ends_with_command and self._is_step_due:
            return f"{_sentences(self.heading, self.title)}. {advice}"
        return f"{_sentences(self.heading, self.title, advice)}."

    @property
    def state(self) -> str:
        """The incident's state: Triggered, Acknowledged, Escalated or Resolved."""
        if self.is_notice:
            return "Notice"
        if self.warnings:
            return "Warning cleared" if self.is_over else "Warning"
        if self.is_over:
            return "Closed, recovery not verified" if self.is_unverified else "Resolved"
        if self.acknowledged:
            return f"Acknowledged by {self.acknowledged}"
        return "Escalated" if self.stage is NotificationStage.PEOPLE else "Triggered"

    @property
    def status(self) -> str:
        """The incident's state, followed by the recipient's next step if there is one."""
        return _sentences(self.state, self.advice)

    @property
    def _prefix(self) -> str:
        return f"{'TEST, ignore this: ' if self.is_test else ''}[{self.reference}]"

    @property
    def _is_step_due(self) -> bool:
        return bool(self.do) and not self.is_over and (self.stage.is_urgent or self.awaits_operator)

    @property
    def advice(self) -> str:
        """The recipient's next step, or else what the incident is waiting for."""
        unless_done = self.do and f"If not done yet: {self.do[:1].lower()}{self.do[1:]}"
        if self.is_over:
            return _sentences(unless_done, self.ongoing and f"Note: {self.ongoing}")
        if self._is_step_due:
            # Users have recovered, so somebody may already have taken this step.
            is_likely_done = self.healthy_since_ms and self.stage is NotificationStage.PEOPLE
            return unless_done if is_likely_done else capitalize_first(self.do)
        return "" if self.acknowledged else _DEFAULT_ADVICE[self.stage]


_DEFAULT_ADVICE = {
    NotificationStage.WARNING: "",
    NotificationStage.FIXING: "Incident Commander is working on it",
    NotificationStage.ASKS: "Approval required",
    NotificationStage.PEOPLE: "A responder is needed",
}


def _sentences(*parts: str) -> str:
    """Join the non-empty ``parts`` as sentences, without a final full stop."""
    return ". ".join(it.rstrip(".") for it in parts if it)


def message_of(alarm: EscalationAlarm, fleet: str, cluster: str) -> NotificationMessage:
    """Convert ``alarm`` to a message for channels that receive each alarm only once."""
    name = f"{cluster[:12]} {alarm.id}"
    return NotificationMessage(
        name, fleet, NotificationStage.PEOPLE, alarm.why, alarm=alarm, cluster=cluster
    )


def to_plain_line(text: str, max_characters: int = MAX_TEXT_CHARACTERS) -> str:
    """Return ``text`` as one line without invisible characters, at most ``max_characters`` characters long."""
    seen = "".join(" " if unicodedata.category(it)[0] in "CZ" else it for it in text)
    return truncate_middle(" ".join(seen.split()), max_characters)


def shortened_field(label: str, text: str, max_characters: int) -> str:
    """Return the text of the field ``label`` as one line of at most ``max_characters`` characters.

    A list of changes loses its end, because a cut in the middle would join two changes into one.
    """
    if label not in (FieldLabel.BLAMED, FieldLabel.CHANGES):
        return to_plain_line(text, max_characters)
    line = to_plain_line(text, len(text))
    return line if len(line) <= max_characters else f"{line[: max_characters - 1]}…"


def uncut_command(command: str) -> str:
    """Return a finding's ``command`` or, if a channel would cut it off, a command that prints it."""
    return command if len(command) <= MAX_TEXT_CHARACTERS else f"{COMMAND} inspect"


def text_lines(fact: NotificationField, max_characters: int = MAX_TEXT_CHARACTERS) -> list[str]:
    """Return a notification field's value as printable lines of at most ``max_characters`` characters each.

    Only a stack trace, a diff and the path of a request have more than one line.
    """
    if not fact.has_lines:
        return [shortened_field(fact.label, fact.words, max_characters)]
    limit = (
        max_characters
        if fact.label == FieldLabel.REQUEST_PATH
        else min(max_characters, MAX_TRACE_LINE)
    )
    return [to_plain_line(it, limit) for it in fact.words.splitlines()]


def as_text(fact: NotificationField) -> str:
    """Format a notification field as ``label: value``. Several lines are indented below the label."""
    if not fact.has_lines:
        return f"{fact.label}: {fact.words}"
    return "\n    ".join([f"{fact.label}:", *text_lines(fact)])


def format_time_of_day(at_ms: int, zone: tzinfo | None) -> str:
    """Format a time of day with its time zone, such as ``02:14 CET``."""
    return f"{datetime.fromtimestamp(at_ms / 1_000, zone).astimezone(zone):%H:%M %Z}"


def lines_of(message: NotificationMessage, zone: tzinfo | None) -> list[NotificationField]:
    """Return all the labeled lines shown below the headline, including the times."""
    began = (
        [NotificationField("Started", format_time_of_day(message.since_ms, zone))]
        if message.since_ms
        else []
    )
    ended_ms = message.served_ms if message.served_ms > message.since_ms else message.ended_ms
    lasted = format_time_span(ended_ms - message.since_ms)
    ended = f"{format_time_of_day(ended_ms, zone)}, after {lasted}" if message.ended_ms else ""
    # Put the link first, because a long message is truncated at the end.
    page = [NotificationField("Incident page", message.url)] if message.url else []
    deadline = format_time_of_day(message.waits_until_ms, zone) if message.waits_until_ms else ""
    return [
        *page,
        *recovery_facts(message, zone),
        *(it for it in message.facts if it.label != TRACE),
        *([NotificationField("Approve by", deadline)] if deadline else []),
        *began,
        *(
            [NotificationField("Closed" if message.is_unverified else FieldLabel.RESOLVED, ended)]
            if ended
            else []
        ),
        *(it for it in message.facts if it.label == TRACE),
    ]


def recovery_facts(message: NotificationMessage, zone: tzinfo | None) -> list[NotificationField]:
    """Return a line saying that users have recovered, if they have and the incident is still open."""
    if not message.healthy_since_ms or message.is_over:
        return []
    since = (
        f"requests have succeeded again since {format_time_of_day(message.healthy_since_ms, zone)}"
    )
    return [
        NotificationField(
            "Users", f"{since}; the incident stays open until all agents confirm the recovery"
        )
    ]
