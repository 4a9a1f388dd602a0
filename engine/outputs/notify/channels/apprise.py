"""Notification channel for the Apprise library, which can send to about a hundred services.

Apprise reports only whether all services accepted a message.
"""

import asyncio
import re
from datetime import tzinfo
from typing import Any

from engine.core.codec import Malformed
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.message import as_text
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.secrets import Secrets

_MARKUP = re.compile(r"@|<(?=[!#@/]|\w+[:\s])|:(?=//)|\](?=\()|\bwww(?=\.)")
"""Matches the start of a mention, a link or a tag in the chats that Apprise posts to."""


def _inert(text: str, *, is_untrusted: bool) -> str:
    """Return ``text`` in a form in which a log line or a finding cannot create mentions or links.

    A zero-width space is inserted to break them.
    """
    return _MARKUP.sub("\\g<0>\N{ZERO WIDTH SPACE}", text) if is_untrusted else text


def import_apprise() -> Any:  # noqa: ANN401 -- a package that need not be there
    """Import and return the optional ``apprise`` package.

    Raises:
        Malformed: The package is not installed.
    """
    try:
        import apprise
        from urllib3.util import ssl_
    except ImportError:
        raise Malformed("apprise is not installed; run: pip install apprise") from None
    # Apprise takes no TLS context, so this gives its requests the rule of ``verifying_context``.
    ssl_.__dict__["VERIFY_X509_STRICT"] = 0
    return apprise


def apprise_urls(secrets: Secrets) -> list[str]:
    """Return the URLs of the servers that the services in ``apprise-urls`` use, as far as Apprise shows them.

    Raises:
        Malformed: The package or the secret is missing.
    """
    urls = []
    for line in secrets.need("apprise-urls").split():
        if (service := import_apprise().Apprise.instantiate(line)) is None:
            continue
        fixed = [getattr(service, name, None) for name in ("notify_url", "api_url")]
        # The host part of a hosted service's URL is often a token, which must not be looked up.
        is_server = "host" in service.template_tokens and service.host
        urls += [f"https://{service.host}"] if is_server else []
        urls += [it for it in fixed if isinstance(it, str) and "{" not in it.partition(".")[0]]
    return urls


class AppriseChannel:
    """Channel that notifies the services listed in the secret ``apprise-urls``."""

    def __init__(self, secrets: Secrets, zone: tzinfo | None = None) -> None:
        self._secrets = secrets
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Send a notification to all configured Apprise services.

        Raises:
            DeliveryError: At least one service did not accept it. The others may have.
            Malformed: The package or the secret is missing.
        """
        package = import_apprise()
        notifier = package.Apprise()
        urls = self._secrets.need("apprise-urls").splitlines()
        if not all(notifier.add(url.strip()) for url in urls if url.strip()):
            raise Malformed("apprise-urls: one of the lines is not a valid Apprise URL")
        message = notification.message
        kinds = package.NotifyType
        open_kind = kinds.WARNING if message.warnings else kinds.FAILURE
        kind = kinds.SUCCESS if notification.act is DeliveryAction.CLOSE else open_kind
        has_texts = bool(message.finding or message.what_changed or message.is_storm)
        text = "\n".join(
            _inert(
                as_text(it),
                is_untrusted=it.is_quoted or (has_texts and it.words != message.url),
            )
            for it in phone_lines(message, self._zone)
        )
        headline = _inert(message.headline(), is_untrusted=has_texts)
        taken = await asyncio.to_thread(
            notifier.notify,
            body=text or headline,
            title=headline,
            notify_type=kind,
            # Without a format, Apprise passes the text unescaped to services that read HTML.
            body_format=package.NotifyFormat.TEXT,
        )
        if not taken:
            raise DeliveryError(
                "at least one Apprise service did not accept the notification",
                may_have_arrived=True,
            )
        return {}
