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
from engine.core.process.child_config import hidden_environment, read_secret_file

SECRETS: Mapping[str, str] = {
    "slack-bot-token": "xoxb-…, of your Slack app",
    "slack-app-token": "xapp-…, of your Slack app, for its buttons",
    "pagerduty-routing-key": "32 characters, of a service's integration “Events API v2”",
    "pagerduty-api-token": "read-only, to hear who acknowledged",
    "smtp-password": "of the user at your mail server",
    "webhook-url": "the address, where it is a secret itself",
    "webhook-secret": "whsec_…, by which receivers check the signature",
    "apprise-urls": "one address of Apprise a line",
    "heartbeat-url": "what a dead man's switch gave you",
    "telegram-bot-token": "123456:…, which @BotFather gave you",
    "discord-bot-token": "of your Discord application, under “Bot”",
    "teams-webhook-url": "the address that a workflow of Teams gave you",
}
"""A description of each secret, by name."""


def variable_of(name: str) -> str:
    """Return the name of the environment variable that may hold the secret ``name``."""
    return name.upper().replace("-", "_")


def without_secrets(environment: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return a copy of ``environment`` without the notifier's secrets, for a child process."""
    ours = {variable_of(name) for name in SECRETS}
    return {name: value for name, value in environment.items() if name not in ours}


class Secrets:
    """Reader of the notifier's secrets.

    Nothing is cached, so a changed token takes effect at once.
    """

    def __init__(self, folder: str = "", environment: Mapping[str, str] = os.environ) -> None:
        """Read secrets from ``folder``, or from the user's config directory if it is empty."""
        own = platformdirs.user_config_path("incident-commander")
        self.folder = Path(folder).expanduser() if folder else own
        self._environment = environment

    def find(self, name: str) -> str:
        """Return the secret ``name``, or an empty string if it is not set.

        Raises:
            Malformed: Other users can read its file.
        """
        if found := self._environment.get(variable_of(name), "").strip():
            return found
        return read_secret_file(self.folder / name, "secret", may_be_missing=True)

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
        raise Malformed(
            f"{name} is missing ({SECRETS[name]}): write it into {self.folder / name}, mode 0600, "
            f"or into ${variable_of(name)}"
        )


@contextmanager
def withhold_notifier_secrets() -> Generator[Mapping[str, str] | None]:
    """Remove the secrets from this process's environment, so that children do not inherit them.

    Yield the full environment for the notifier process, or None if it contains no secrets.
    """
    with hidden_environment(map(variable_of, SECRETS)) as ours:
        yield {**os.environ, **ours} if ours else None
