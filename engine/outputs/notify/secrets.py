"""The notifier's tokens and secret URLs, read from 0600 files or the environment.

Files are safer. The kernel shows a process's initial environment to all processes of the same user
in ``/proc/PID/environ``, even after variables are removed. This applies to the engine and to the
process that started it.
"""

import os
from collections.abc import Generator, Mapping
from contextlib import contextmanager
from pathlib import Path

import platformdirs

from engine.core.codec import Malformed
from engine.core.limitation import Limitation
from engine.core.process.child_config import hidden_environment, read_secret_file
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig

SECRETS: Mapping[str, str] = {
    "slack-bot-token": "xoxb-…, from your Slack app",
    "slack-app-token": "xapp-…, from your Slack app, for the buttons",
    "pagerduty-routing-key": "32 characters, from a service's “Events API v2” integration",
    "pagerduty-api-token": "a read-only API key, to read acknowledgements",
    "smtp-password": "the password of the SMTP user",
    "webhook-url": "the webhook's URL, if the URL is secret",
    "webhook-secret": "whsec_…, with which receivers verify the signature",
    "apprise-urls": "one Apprise URL per line",
    "heartbeat-url": "the ping URL of your dead man's switch",
    "telegram-bot-token": "123456:…, from @BotFather",
    "discord-bot-token": "from your Discord application, under “Bot”",
    "teams-webhook-url": "the URL of your Teams workflow",
    "ntfy-url": "the URL of your ntfy topic, such as https://ntfy.sh/TOPIC",
    "ntfy-token": "tk_…, an access token of your ntfy server",
}
"""A description of each secret, by name."""


def needed_secrets(channel: str, notify: NotifyConfig) -> list[str]:
    """Return the names of the secrets without which ``channel`` cannot send."""
    needed = {
        "slack": "slack-bot-token",
        "pagerduty": "pagerduty-routing-key",
        "apprise": "apprise-urls",
        "telegram": "telegram-bot-token",
        "discord": "discord-bot-token",
        "teams": "teams-webhook-url",
        "webhook": "webhook-url" if notify.webhook is True else "",
        "ntfy": "ntfy-url" if notify.ntfy is True else "",
        "mail": "smtp-password" if notify.smtp.user else "",
    }.get(channel)
    return [needed] if needed else []


def required_secrets(notify: NotifyConfig) -> list[str]:
    """Return the names of the secrets that the configured channels and the heartbeat need."""
    channels = NotifierProcessConfig(notify).channel_names
    names = [name for it in channels for name in needed_secrets(it, notify)]
    return [*names, "heartbeat-url"] if notify.heartbeat else names


def used_secrets(notify: NotifyConfig) -> list[str]:
    """Return the names of the required and the optional secrets of ``notify``."""
    channels = NotifierProcessConfig(notify).channel_names
    optional = ("slack-app-token", "pagerduty-api-token", "webhook-secret", "ntfy-token")
    return [*required_secrets(notify), *(it for it in optional if it.split("-")[0] in channels)]


def variable_of(name: str) -> str:
    """Return the name of the environment variable that may hold the secret ``name``."""
    return name.upper().replace("-", "_")


SECRET_VARIABLES = tuple(map(variable_of, SECRETS))


def without_secrets(environment: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return a copy of ``environment`` without the notifier's secrets, for a child process."""
    return {name: value for name, value in environment.items() if name not in SECRET_VARIABLES}


class Secrets:
    """Reader of the notifier's secrets.

    Nothing is cached, so a changed token takes effect at once.
    """

    aws_profile = ""
    """The profile for channels that use AWS credentials. Empty for the standard chain."""

    def __init__(self, directory: str = "", environment: Mapping[str, str] = os.environ) -> None:
        """Read secrets from the given directory, by default the user's config directory."""
        own = platformdirs.user_config_path("incident-commander")
        self.directory = Path(directory).expanduser() if directory else own
        self._environment = environment

    def find(self, name: str) -> str:
        """Return the secret ``name``, or an empty string if it is not set.

        Raises:
            Malformed: Other users can read its file.
        """
        if found := self._environment.get(variable_of(name), "").strip():
            return found
        return read_secret_file(self.directory / name, "secret", may_be_missing=True)

    def is_configured(self, name: str) -> bool:
        """Check whether the optional secret ``name`` is meant to be used. Raises like ``find``."""
        return bool(self.find(name))

    def is_exposed(self, name: str) -> bool:
        """Check whether the secret is in the environment, where the user's other programs can read it."""
        return bool(self._environment.get(variable_of(name), "").strip())

    def need(self, name: str) -> str:
        """Return the required secret ``name``.

        Raises:
            Malformed: The secret is missing, or other users can read its file. The message says
                where to put it.
        """
        if found := self.find(name):
            return found
        missing = self.describe_missing(name)
        raise Malformed(f"{missing.problem}: {missing.remedy}")

    def describe_missing(self, name: str) -> Limitation:
        """Return what the missing secret ``name`` is, and where to put it."""
        return Limitation(
            f"the secret {name} is missing ({SECRETS[name]})",
            f"write it to {self.directory / name} with mode 0600, or set ${variable_of(name)}",
        )


@contextmanager
def withhold_notifier_secrets() -> Generator[Mapping[str, str] | None]:
    """Remove the secrets from this process's environment, so that children do not inherit them.

    Yield the full environment for the notifier process, or None if it contains no secrets.
    """
    with hidden_environment(SECRET_VARIABLES) as ours:
        yield {**os.environ, **ours} if ours else None
