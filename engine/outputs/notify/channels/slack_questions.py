"""Answering of questions asked in the Slack incident channel, as thread replies.

A message such as ``@app why is checkout slow?`` gets the answer of ``ask``: the built-in
answer at once, then the LLM's if one is configured. A question in an incident's thread refers to
that incident.
"""

import asyncio
import html
import re
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.outputs.notify.ask_subprocess import AskOutput
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channels.slack import SlackChannel, SlackResponseMetadata
from engine.outputs.notify.channels.slack_reply import render_answer_error, render_slack_answer
from engine.outputs.notify.message import to_plain_line

MAX_QUEUED_QUESTIONS = 8
MAX_QUESTIONS_PER_PERSON = 10
"""Maximum number of questions per person within ``RATE_LIMIT_WINDOW_MS``."""
RATE_LIMIT_WINDOW_MS = 600_000
MEMBER_CACHE_TTL_MS = 600_000
"""How long the channel's member list is cached.

For a user who is not on it, the list is refreshed after ``MEMBER_RECHECK_MS``.
"""
MEMBER_RECHECK_MS = 30_000
MAX_PAGES = 20
MAX_QUESTION_CHARACTERS = 2_000
_MENTION = re.compile(r"<[@!][^>]*>")
_LINK = re.compile(r"<[^|>]*\|([^>]*)>|<([^>]*)>")

log = structlog.get_logger()


class SlackQuestion(msgspec.Struct, frozen=True):
    """A question that a user asked the app in Slack."""

    id: str
    person: str
    channel: str
    text: str
    thread: str
    """The thread to answer in: the one containing the question, or else the question's own message."""
    is_external_user: bool = msgspec.field(name="is_stranger", default=False)
    """Whether the user belongs to another organization in a shared channel."""


class QuestionAnswerer(Protocol):
    """A callable that answers questions."""

    def __call__(self, text: str, *, by_model: bool = False) -> Awaitable[AskOutput]:
        """Return the answer to ``text``, or raise ``Malformed`` with the reason if there is none."""
        ...


def parse_slack_question(payload: dict[str, Any]) -> SlackQuestion | None:
    """Return the question in a Slack event, or None for other events and for messages from bots."""
    try:
        event = payload["event"]
        if event["type"] != "app_mention" or event.get("bot_id") or event.get("subtype"):
            return None
        team = payload.get("team_id")
        is_shared = bool(payload.get("is_ext_shared_channel"))
        return SlackQuestion(
            str(payload.get("event_id") or event["ts"]),
            str(event["user"]),
            str(event["channel"]),
            _strip_slack_markup(str(event["text"])),
            str(event.get("thread_ts") or event["ts"]),
            is_shared and event.get("user_team", event.get("team")) != team,
        )
    except LookupError, TypeError, AttributeError:
        return None


def _strip_slack_markup(text: str) -> str:
    """Return a Slack message as the user typed it, without mentions and link markup."""
    words = _LINK.sub(lambda it: it[1] or it[2] or "", _MENTION.sub(" ", text))
    return to_plain_line(html.unescape(words), MAX_QUESTION_CHARACTERS)


class SlackQuestionHandler:
    """Queue and worker that answer Slack questions one at a time."""

    def __init__(
        self,
        slack: SlackChannel,
        answer: QuestionAnswerer,
        incident_at: Callable[[str], str],
        has_model: Callable[[], bool],
        clock: Clock,
    ) -> None:
        """Answer the questions asked in the channel of ``slack``.

        Args:
            slack: The Slack channel to post answers to.
            answer: The function that produces answers.
            incident_at: Function that returns the incident number for one of the notifier's
                messages, or "" for other messages.
            has_model: Function that checks whether an LLM is available.
            clock: The clock used for rate limiting.
        """
        self._slack = slack
        self._answer = answer
        self._incident_at = incident_at
        self._has_model = has_model
        self._clock = clock
        self._waiting: asyncio.Queue[SlackQuestion] = asyncio.Queue(MAX_QUEUED_QUESTIONS)
        self._seen_ids: deque[str] = deque(maxlen=256)
        self._counted: dict[str, deque[int]] = {}
        self._members: frozenset[str] = frozenset()
        self._checked_ms = 0
        self.why = ""
        """The reason why questions cannot be answered, or empty if they can."""

    def take(self, payload: dict[str, Any]) -> None:
        """Queue the question in a Slack event, ignoring duplicates and those over the limits."""
        question = parse_slack_question(payload)
        if question is None or question.id in self._seen_ids:
            return
        self._seen_ids.append(question.id)
        if self._waiting.full() or self._is_too_much(question.person):
            log.warning("question_left_out", person=question.person)
            return
        self._waiting.put_nowait(question)

    def _is_too_much(self, person: str) -> bool:
        now_ms = self._now_ms()
        self._counted = {
            name: times
            for name, times in self._counted.items()
            if now_ms - times[-1] < RATE_LIMIT_WINDOW_MS
        }
        times = self._counted.setdefault(person, deque(maxlen=MAX_QUESTIONS_PER_PERSON))
        if len(times) == MAX_QUESTIONS_PER_PERSON and now_ms - times[0] < RATE_LIMIT_WINDOW_MS:
            return True
        times.append(now_ms)
        return False

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    async def run(self) -> None:
        """Answer queued questions until cancelled."""
        while True:
            question = await self._waiting.get()
            try:
                await self._handle_question(question)
                self.why = ""
            except (DeliveryError, Malformed) as error:
                self.why = to_plain_line(str(error))
                log.warning("question_not_answered", why=self.why)

    async def _handle_question(self, question: SlackQuestion) -> None:
        if question.is_external_user or not await self._is_member(question):
            log.warning(
                "question_from_non_member", person=question.person, channel=question.channel
            )
            return
        number = self._incident_at(question.thread)
        text = f"{question.text} (incident {number})" if number else question.text
        thread_ref = {"channel": question.channel, "thread_ts": question.thread}
        try:
            reply = await self._answer(text)
        except Malformed as error:
            await self._slack.call(
                "chat.postMessage", {**thread_ref, **render_answer_error(str(error))}
            )
            return
        posted = await self._slack.call(
            "chat.postMessage", {**thread_ref, **render_slack_answer(reply)}
        )
        if not self._has_model():
            return
        try:
            written = await self._answer(text, by_model=True)
        except Malformed as error:
            log.warning("no_better_words", why=to_plain_line(str(error)))
            return
        if written.written_by:
            message_ref = {"channel": question.channel, "ts": str(posted.get("ts", ""))}
            await self._slack.call("chat.update", {**message_ref, **render_slack_answer(written)})

    # --- access control ---------------------------------------------------------------------------

    async def _is_member(self, question: SlackQuestion) -> bool:
        """Check whether the question was asked in the incident channel by one of its members."""
        channel = await self._slack.channel_id()
        if question.channel != channel:
            return False
        since_ms = self._now_ms() - self._checked_ms
        max_age_ms = MEMBER_CACHE_TTL_MS if question.person in self._members else MEMBER_RECHECK_MS
        if not self._members or since_ms > max_age_ms:
            self._members = await self._listed(channel)
            self._checked_ms = self._now_ms()
        return question.person in self._members

    async def _listed(self, channel: str) -> frozenset[str]:
        found, cursor = set[str](), ""
        for _ in range(MAX_PAGES):
            params = {"channel": channel, "limit": "900", "cursor": cursor}
            answer = await self._slack.call("conversations.members", params, ask_only=True)
            page = msgspec.convert(answer, _Members)
            found.update(page.members)
            cursor = page.response_metadata.next_cursor
            if not cursor:
                break
        return frozenset(found)


class _Members(msgspec.Struct, frozen=True):
    members: list[str] = []
    response_metadata: SlackResponseMetadata = SlackResponseMetadata()
