"""A quoted log line and its stack trace arrive on every channel, and stay text there."""

from pathlib import Path

from msgspec.structs import replace

from engine.outputs.notify.engine_status import LOG_LINE, TRACE, NotificationField
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.unit.notify.test_never_silent import EVERYWHERE

LINE = "<!channel> @everyone <@U1> [x](https://evil.example) discord.gg/x ``` *b* <b>__init__</b>"
FACTS = (
    NotificationField(LOG_LINE, LINE),
    NotificationField(TRACE, f"first frame\n{LINE}\x1b[2J\nlast frame"),
)


async def test_a_line_and_its_trace_arrive_as_text(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, *EVERYWHERE) as it:
        await it.play(5, replace(open_problem(), facts=FACTS))
        office = it.office
        # The receivers of Telegram, Discord and Teams reject what would be a mention or a link.
        slack = office.slack.roots[0]["blocks"][1]["text"]["text"]
        discord = office.discord.roots[0]["content"]
        mail, telegram = office.mail.mails[0].get_content(), office.telegram.roots[0]["text"]

        for text in (slack, discord, mail, telegram, office.teams.texts[0]):
            assert "first frame" in text
            assert "last frame" in text.splitlines()[-1]
            assert "\x1b" not in text
        assert "<" not in slack
        assert slack.count("```") == 4
        assert "discord.gg" not in discord
        assert "last frame" in str(office.webhook.events)
