"""A page through SNS holds up the next step only if the topic is known to have a subscriber."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.unit.core.aws.service import Refused, client_of
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.until import until

TOPIC = "arn:aws:sns:us-east-1:111122223333:pages"


class Topic:
    def __init__(self, error: str) -> None:
        self.error, self.published, self.listed = error, 0, 0

    def Publish(self, **_):  # noqa: N802
        self.published += 1
        return {"MessageId": "1"}

    def ListSubscriptionsByTopic(self, **_):  # noqa: N802
        self.listed += 1
        if self.error:
            raise Refused(self.error)
        return {"Subscriptions": [{"SubscriptionArn": f"{TOPIC}:1"}]}


@pytest.mark.parametrize(("error", "mails"), [("", 0), ("AuthorizationError", 1), ("Throttled", 1)])
async def test_the_next_step_follows_if_the_subscribers_cannot_be_listed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: str, mails: int
) -> None:
    topic = Topic(error)
    session = SimpleNamespace(client=lambda service, **_: client_of(service, topic))
    monkeypatch.setattr("engine.core.aws.clients.new_session", lambda *_: session)
    settings = (f'sns = "{TOPIC}"', 'mail = "ana@example.com"', 'page = ["sns", "mail"]')

    async with notifier_harness(tmp_path, *settings) as harness:
        await harness.play(20, open_problem())
        await until(lambda: topic.listed, 30)
        assert not harness.office.mail.mails

        await harness.play(20, open_problem())

        assert (topic.published, len(harness.office.mail.mails)) == (1, mails)
