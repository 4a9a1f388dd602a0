"""All fake receivers together, with the notifier settings that point to them."""

from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from aiohttp import web

from tests.receivers import discord, ntfy, pagerduty, slack, teams, telegram, webhook
from tests.receivers.mail import MailServer, mail_server


class Office:
    """Slack, PagerDuty, Telegram, Discord, Teams, ntfy, a webhook and a mail server on loopback."""

    def __init__(self, directory: Path, mail: MailServer, on_change: Callable[[str], None]) -> None:
        self.slack = slack.Slack(on_change)
        self.pagerduty = pagerduty.PagerDuty(on_change)
        self.webhook = webhook.Webhook(on_change)
        self.telegram = telegram.Telegram(on_change)
        self.discord = discord.Discord(on_change)
        self.teams = teams.Teams(on_change)
        self.ntfy = ntfy.Ntfy(on_change)
        self.mail = mail
        self.secrets = directory / "secrets"
        self.url = ""

    def write_secrets(self) -> None:
        """Write the secrets where the notifier reads them."""
        self.secrets.mkdir(mode=0o700, exist_ok=True)
        for name, value in {
            "slack-bot-token": slack.BOT,
            "slack-app-token": slack.APP,
            "pagerduty-routing-key": pagerduty.KEY,
            "pagerduty-api-token": pagerduty.TOKEN,
            "webhook-secret": webhook.SECRET,
            "webhook-url": f"{self.url}/hook/hidden",
            "telegram-bot-token": telegram.TOKEN,
            "discord-bot-token": discord.TOKEN,
            "ntfy-url": f"{self.url}/ntfy/hidden",
            "ntfy-token": ntfy.TOKEN,
            "teams-webhook-url": f"{self.url}/workflows/hidden",
        }.items():
            path = self.secrets / name
            path.touch(0o600)
            path.write_text(value + "\n")

    def settings(self, *lines: str) -> str:
        """Return a ``[tell]`` section with ``lines`` and the receivers' addresses."""
        return "\n".join(
            [
                "[tell]",
                *lines,
                f'secrets = "{self.secrets}"',
                "[tell.addresses]",
                f'slack = "{self.url}/api/"',
                f'pagerduty = "{self.url}/v2/enqueue"',
                f'pagerduty_api = "{self.url}"',
                f'telegram = "{self.url}"',
                f'discord = "{self.url}/discord"',
                "[tell.smtp]",
                f'server = "{self.mail.address}"',
                f'authority = "{self.mail.certificate}"',
                'sender = "ic@example.com"',
                "",
            ]
        )


@asynccontextmanager
async def open_office(
    directory: Path, on_change: Callable[[str], None] = lambda _: None, port: int = 0
) -> AsyncGenerator[Office]:
    """Run all receivers during the context."""
    with mail_server(directory, on_change) as mail:
        office, app = Office(directory, mail, on_change), web.Application()
        receivers = (office.slack, office.pagerduty, office.webhook, office.ntfy)
        for receiver in (*receivers, office.telegram, office.discord, office.teams):
            receiver.add_routes(app)
        runner = web.AppRunner(app, shutdown_timeout=0.1)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", port).start()
        office.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
        office.write_secrets()
        try:
            yield office
        finally:
            for socket in (*office.slack.sockets, *office.discord.sockets):
                await socket.close()
            await runner.cleanup()
