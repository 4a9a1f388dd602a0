"""A notification that an incident is over does not read as an all-clear during another outage."""

from pathlib import Path

import pytest

from engine.outputs.notify.engine_status import CurrentUserImpact, OpenProblem
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.unit.notify.test_new_causes import CHANNELS


@pytest.mark.parametrize(
    ("others", "failing", "expected"),
    [
        ((), 0, ""),
        ((), 1_000, " Note: user requests are failing now."),
        ((open_problem(2, "redis"),), 1_000, " Note: shop/redis#2 is still open: redis crash."),
        (
            (open_problem(2, "redis"), open_problem(3, "cart")),
            0,
            " Note: 2 other incidents are still open, including shop/redis#2: redis crash.",
        ),
    ],
)
async def test_the_end_of_an_incident_names_what_still_fails(
    tmp_path: Path, others: tuple[OpenProblem, ...], failing: int, expected: str
) -> None:
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, open_problem(1))
        await it.play(20)
        await it.play(20, *others, users=CurrentUserImpact("users", failing))

        headline = f"[shop #1] Resolved. payments crash.{expected}"
        assert it.office.mail.mails[-1].get_content().splitlines()[0] == headline
        assert it.office.slack.replies[-1]["text"].endswith(headline)
        sent = len(it.office.mail.mails), len(it.office.slack.replies)
        await it.play(20, *others, users=CurrentUserImpact("users", 0))
        assert (len(it.office.mail.mails), len(it.office.slack.replies)) == sent
