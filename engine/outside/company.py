"""Others elsewhere, who say whether this machine is cut off itself (a shell).

They are what people named: by ``--also``, and the services by which they want to be told. Whoever reaches none of
these could tell nobody anyway. Each is asked for its front page, without a token.
"""

import asyncio
from urllib.parse import urlsplit

import aiohttp

from engine.outside.target import Watched
from engine.telemetry.adapters.health_probe import TCP, answer_of
from engine.telemetry.samples import HealthAnswer
from engine.teller.settings import LOOPBACK, Tell
from engine.teller.ways.pagerduty import EVENTS

__all__ = ["has_company", "others_of"]

MOST = 3
"""That are asked: one answer is enough."""


def others_of(watched: Watched) -> tuple[str, ...]:
    """Whom to ask, those first that were named for it."""
    tell, handover = watched.ways.tell or Tell(), watched.ways.handover
    at = tell.addresses
    by = {step.by for step in tell.steps}
    services = [
        at.slack if tell.slack else "",
        (at.pagerduty or EVENTS[tell.region]) if "pagerduty" in by else "",
        at.telegram if tell.telegram else "",
        at.discord if tell.discord else "",
        tell.webhook if isinstance(tell.webhook, str) else "",
        handover.webhook,
        f"{TCP}{tell.smtp.server}" if "mail" in by else "",
    ]
    site = urlsplit(watched.url).hostname
    fronts = [_front(url) for url in services if url and _host(url) not in (*LOOPBACK, site)]
    return tuple(dict.fromkeys((*watched.also, *fronts)))[:MOST]


def _host(url: str) -> str | None:
    return urlsplit(url).hostname


def _front(url: str) -> str:
    parts = urlsplit(url)
    # No path: it may be a secret, or do something.
    port = f":{parts.port}" if parts.port else ""
    return url if url.startswith(TCP) else f"{parts.scheme}://{parts.hostname}{port}/"


async def has_company(session: aiohttp.ClientSession, others: tuple[str, ...]) -> bool:
    """Whether any of ``others`` answers, whatever it says; the session says how long that may take."""
    return any(await asyncio.gather(*(_answers(session, url) for url in others)))


async def _answers(session: aiohttp.ClientSession, url: str) -> bool:
    said = await answer_of(session, url)
    is_open = url.startswith(TCP) and said.answer in (HealthAnswer.WELL, HealthAnswer.UNWELL)
    return is_open or said.status > 0
