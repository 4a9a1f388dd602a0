"""Paging escalation: pages one on-call contact after another until someone acknowledges. No I/O."""

from collections.abc import Callable, Collection, Sequence
from enum import Enum, auto

import msgspec

from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.settings import PagingStep

DELIVERY_TIMEOUT_MS = 30_000
"""If a channel has not delivered a page within this time, the next step is paged."""
UNCONFIRMED_CHANNELS = frozenset({"teams"})
"""These accept a page before they try to post it. The next step follows as if they had failed."""
MAX_FAST_ROUNDS = 6
"""Number of unacknowledged paging rounds at the normal pace, after which paging slows down."""
SLOW_ROUND_INTERVAL_MS = 3_600_000
"""Time between paging rounds after ``MAX_FAST_ROUNDS``, for as long as the incident is open."""


class PageState(Enum):
    """How far a channel has got with a page."""

    UNDELIVERED = auto()
    UNCONFIRMED = auto()
    """The channel has accepted the page, but cannot show that it has a recipient."""
    DELIVERED = auto()


class PagingProgress(msgspec.Struct, omit_defaults=True):
    """The progress of the paging escalation for one notification."""

    since_ms: int
    """Start time of the current step."""
    step: int = 0
    """Index of the step that was paged last."""
    passed: list[int] = []
    """Steps skipped because their channel failed.

    They are not paged, but still get updates to earlier notifications.
    """
    round: int = 0
    answered: bool = False
    """Whether someone has acknowledged the page."""
    off: list[int] = []
    """Steps that were off duty when their turn came."""
    unacknowledged_rounds: int = msgspec.field(name="vain", default=0)
    """Number of paging rounds since the last acknowledgement."""
    lapses: int = 0
    """How often paging had to restart after an acknowledgement."""

    def advance(self, step: int, on_call_steps: Collection[int], now_ms: int) -> bool:
        """Move the escalation to the first step, from the given index on, whose contact is on call.

        Return False if there is none.
        """
        due = min((it for it in on_call_steps if it >= step), default=None)
        if due is None:
            return False
        self.off = [*(it for it in self.off if it < step), *range(step, due)]
        self.step, self.since_ms = due, now_ms
        return True


class PagingEscalations(msgspec.Struct, omit_defaults=True):
    """All paging escalations in progress. They persist across notifier restarts."""

    by_message: dict[str, PagingProgress] = {}

    def forget(self, names: Collection[str]) -> None:
        """Drop the escalations of all notifications except those in ``names``."""
        self.by_message = {name: it for name, it in self.by_message.items() if name in names}

    def step(
        self,
        message: NotificationMessage,
        steps: Sequence[PagingStep],
        state_of: Callable[[int], PageState],
        now_ms: int,
        on_call_steps: Collection[int] | None = None,
    ) -> None:
        """Advance the escalation of ``message`` to the next step if that is due.

        Args:
            message: The notification to page for.
            steps: The paging steps, in order.
            state_of: Function that returns the state of the page in a step's channel.
            now_ms: The current time in Unix milliseconds.
            on_call_steps: The indexes of the steps that may be paged now. Defaults to all.
        """
        on_call_steps = range(len(steps)) if on_call_steps is None else on_call_steps
        if message.is_over:
            self.by_message.pop(message.name, None)
            return
        call = self.by_message.get(message.name)
        if call is not None:
            call.since_ms = min(call.since_ms, now_ms)  # The clock may have been set back.
            if steps and call.step >= len(steps):
                # The settings now have fewer steps. Restart without paging anyone twice.
                call.passed = []
                call.advance(0, on_call_steps, now_ms)
        if not message.is_open_page:
            if call is not None:
                call.answered = bool(message.acknowledged)
                call.since_ms = now_ms
            return
        if call is None:
            call = self.by_message[message.name] = PagingProgress(now_ms, passed=[], off=[])
            call.advance(0, on_call_steps, now_ms)
        elif call.answered:
            # The acknowledgement expired before the incident was resolved, or there is a new
            # problem.
            call.lapses, call.unacknowledged_rounds = call.lapses + 1, 0
            _start_new_round(call, on_call_steps, now_ms)
        elif steps:
            _advance_escalation(call, steps, on_call_steps, now_ms, state_of(call.step))

    def is_called(self, message: NotificationMessage, step: int) -> bool:
        """Check whether the recipient at ``step`` should be paged for ``message``."""
        call = self.by_message.get(message.name)
        return call is not None and step <= call.step and step not in (*call.passed, *call.off)

    def round(self, message: NotificationMessage, *, is_listed: bool = True) -> int:
        """Return how often the paging escalation for ``message`` has restarted from its first step.

        For a channel that is not one of the escalation steps, only restarts that followed an
        acknowledgement are counted.
        """
        call = self.by_message.get(message.name)
        if call is None:
            return 0
        return call.round if is_listed else call.lapses

    @property
    def passed_over(self) -> set[int]:
        """The indexes of the escalation steps that were skipped because their channel failed to deliver."""
        return {step for call in self.by_message.values() for step in call.passed}


def _advance_escalation(
    call: PagingProgress,
    steps: Sequence[PagingStep],
    on_call_steps: Collection[int],
    now_ms: int,
    state: PageState,
) -> None:
    waited_ms = now_ms - call.since_ms
    if state is not PageState.UNDELIVERED:
        is_unconfirmed = (
            state is PageState.UNCONFIRMED or steps[call.step].by in UNCONFIRMED_CHANNELS
        )
        is_late = is_unconfirmed and waited_ms >= DELIVERY_TIMEOUT_MS
        if is_late and call.advance(call.step + 1, on_call_steps, now_ms):
            return
        # PagerDuty has its own escalation policy, so do not advance past it.
        if steps[call.step].by == "pagerduty" or waited_ms < 1_000 * steps[call.step].wait_s:
            return
        if call.advance(call.step + 1, on_call_steps, now_ms):
            return
        if call.unacknowledged_rounds < MAX_FAST_ROUNDS or waited_ms >= SLOW_ROUND_INTERVAL_MS:
            call.unacknowledged_rounds += 1
            _start_new_round(call, on_call_steps, now_ms)
    elif waited_ms >= DELIVERY_TIMEOUT_MS:
        before = call.step
        if call.advance(call.step + 1, on_call_steps, now_ms):
            call.passed.append(before)
        else:
            # No step is left, so retry all of them until one delivers.
            call.passed, call.since_ms = [], now_ms


def _start_new_round(call: PagingProgress, on_call_steps: Collection[int], now_ms: int) -> None:
    call.round += 1
    call.answered, call.since_ms, call.passed = False, now_ms, []
    call.advance(0, on_call_steps, now_ms)
