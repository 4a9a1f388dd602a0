"""Connectivity check: finds out whether the external monitor itself has lost its network.

The targets are the ``--also`` addresses and the configured notification services. A monitor that
reaches none of them could not notify anybody anyway. Each target gets a request for its root path,
without a token.
"""

import asyncio
from urllib.parse import urlsplit

import aiohttp

from engine.observe.telemetry.adapters.health_probe import TCP, run_health_check
from engine.observe.telemetry.samples import HealthCheckResult
from engine.outputs.notify.channels.pagerduty import EVENTS
from engine.outputs.notify.settings import LOOPBACK, NotifyConfig
from engine.server.external_monitor.target import MonitorTarget

MAX_TARGETS = 3
"""Maximum number of targets to check. One response is enough."""


def connectivity_targets(watched: MonitorTarget) -> tuple[str, ...]:
    """Return the addresses that the external monitor contacts to test its own network connection.

    Those given with ``--also`` come first, followed by the notification services.
    """
    notify, handover = (
        watched.notifier_config.notify or NotifyConfig(),
        watched.notifier_config.handover,
    )
    at = notify.addresses
    by = {step.by for step in notify.steps}
    services = [
        at.slack if notify.slack else "",
        (at.pagerduty or EVENTS[notify.region]) if "pagerduty" in by else "",
        at.telegram if notify.telegram else "",
        at.discord if notify.discord else "",
        notify.webhook if isinstance(notify.webhook, str) else "",
        handover.webhook,
        f"{TCP}{notify.smtp.server}" if "mail" in by else "",
    ]
    site = urlsplit(watched.url).hostname
    fronts = [_root_url(url) for url in services if url and _host(url) not in (*LOOPBACK, site)]
    return tuple(dict.fromkeys((*watched.also, *fronts)))[:MAX_TARGETS]


def _host(url: str) -> str | None:
    return urlsplit(url).hostname


def _root_url(url: str) -> str:
    parts = urlsplit(url)
    # Drop the path, which may be secret or trigger an action.
    port = f":{parts.port}" if parts.port else ""
    return url if url.startswith(TCP) else f"{parts.scheme}://{parts.hostname}{port}/"


async def has_connectivity(session: aiohttp.ClientSession, others: tuple[str, ...]) -> bool:
    """Check whether this machine is online: whether any of the given URLs responds, with any status.

    The timeout is that of ``session``.
    """
    return any(await asyncio.gather(*(_answers(session, url) for url in others)))


async def _answers(session: aiohttp.ClientSession, url: str) -> bool:
    response = await run_health_check(session, url)
    is_open = url.startswith(TCP) and response.answer in (
        HealthCheckResult.HEALTHY,
        HealthCheckResult.UNWELL,
    )
    return is_open or response.status > 0
