"""The health of the monitored services as their users see it, from the synthetic probe. No I/O."""

from datetime import UTC, datetime, tzinfo
from typing import NamedTuple

from engine.core.types import PROBE_SOURCE
from engine.stream.state import Health, ScreenState
from engine.stream.system_map import new_outages
from engine.stream.uncounted_requests import why_uncounted

MIN_FAILING_SHARE = 0.02
"""The share of failed requests from which users are not shown as healthy during an incident."""


class UserFacingHealth(NamedTuple):
    """The health of the fleet as users experience it."""

    health: Health
    word: str
    """``healthy``, ``slow``, ``failing``, ``hanging``, ``some requests fail``, or why the status is unknown."""
    since_ms: int = 0
    """Unix time in milliseconds at which this status began, or 0 if unknown."""
    probed_service: str = ""
    """The user-facing service that is probed."""
    remedy: str = ""
    """The setting that the user should add so that the status can be measured."""

    @property
    def is_bad(self) -> bool:
        """Whether users are affected."""
        return self.health in (Health.WARN, Health.BROKEN)

    def in_words(self, zone: tzinfo | None = None) -> str:
        """Format the status with its start time, for example ``failing since 14:13:22``."""
        if not self.since_ms:
            return self.word
        since = datetime.fromtimestamp(self.since_ms / 1_000, UTC).astimezone(zone)
        return f"{self.word} since {since:%H:%M:%S}"


def _are_requests_failing(state: ScreenState, service: str) -> bool:
    """Check whether real requests to the probed ``service`` fail during an open incident.

    The probe requests one URL, so it may succeed while other routes fail.
    """
    row = state.services.get(service)
    is_open = state.incident is not None and not state.incident.closed_ms
    return is_open and row is not None and row.errors >= MIN_FAILING_SHARE


def user_facing_health(state: ScreenState) -> UserFacingHealth | None:
    """Return the user-facing health according to the probes of the sites and of ``[probe]``.

    Returns None if an SLO probe or request counts already measure it, or if the engine reports no
    telemetry sources.
    """
    if down := new_outages(state):
        word = (
            f"{len(down)} of {len(state.sites)} sites down" if len(state.sites) > 1 else "failing"
        )
        return UserFacingHealth(Health.BROKEN, word, min(it.since_ms for it in down), down[0].proxy)
    probed_links = [it for it in state.links.values() if it.health is not None]
    if probed_links:
        row = max(
            probed_links, key=lambda it: (it.health is Health.BROKEN, it.health is Health.WARN)
        )
        probe = state.sources.get(PROBE_SOURCE)
        if row.health is Health.OK and probe is not None and probe.health is Health.BROKEN:
            return UserFacingHealth(
                Health.UNKNOWN, probe.why
            )  # The probe's successes are inconclusive.
        if row.health is Health.OK and _are_requests_failing(state, row.callee):
            return UserFacingHealth(Health.WARN, "some requests fail", probed_service=row.callee)
        if row.health is Health.OK and why_uncounted(state):
            return UserFacingHealth(
                Health.UNKNOWN, "requests are not counted", probed_service=row.callee
            )
        return UserFacingHealth(row.health or Health.UNKNOWN, row.note, row.since_ms, row.callee)
    is_counted = any(it.caller not in state.services for it in state.links.values())
    if state.slo is not None or is_counted or not state.sources:
        return None
    source = state.sources.get(PROBE_SOURCE)
    if source is None and state.sites:
        up = sum(it.health is Health.OK for it in state.sites.values())
        health = Health.OK if up == len(state.sites) else Health.UNKNOWN
        return UserFacingHealth(health, f"{up} of {len(state.sites)} sites up")
    if source is None:
        remedy = (
            'add a [probe] section to your settings, with url = "http://…/" for the page '
            "that your users open"
        )
        return UserFacingHealth(Health.UNKNOWN, "no [probe] is set", remedy=remedy)
    return UserFacingHealth(Health.UNKNOWN, source.why or "not probed yet")
