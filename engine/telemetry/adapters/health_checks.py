"""Health checks of the URLs in the settings, run by the agents in rotation.

A URL that has never been healthy is treated as a configuration error and opens no incident.
"""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial

import aiohttp
import structlog

from engine.core.clock import Clock
from engine.core.net.url_passwords import mask_url_passwords
from engine.telemetry.adapters.health_probe import (
    REDIRECTED,
    TCP,
    InTurn,
    Question,
    Said,
    accepts,
    answer_of,
)
from engine.telemetry.healthy_once import AnsweredBefore
from engine.telemetry.probe_schedule import Heard, Place
from engine.telemetry.samples import (
    HealthAnswer,
    HealthSeen,
    Missed,
    Observation,
    unanswered,
)
from engine.telemetry.source_register import SourceRegister

__all__ = ["TCP", "HealthQuestions", "accepts"]

UNTIL_TOLD = 5
"""Number of initial failed checks before a warning is logged. Services take time to start."""
SERVER_FAILS = 500
"""A lower error status indicates a wrong URL or missing credentials, not an unhealthy service."""

NEVER = {
    HealthAnswer.UNWELL: "its status is 400 or more; is the path right?",
    HealthAnswer.REFUSED: "nobody listens there, or the name is not known",
    HealthAnswer.SILENT: "no answer in time",
}

log = structlog.get_logger()


class HealthQuestions:
    """Runs the services' health checks and passes the results to ``see``."""

    def __init__(
        self,
        urls: Mapping[str, str],
        see: Callable[[Observation], None],
        clock: Clock,
        phase_ms: int = 0,
        register: SourceRegister | None = None,
        hosts: Mapping[str, str] | None = None,
        before: AnsweredBefore | None = None,
    ) -> None:
        """Create checks for the ``urls`` of the services, with the Host headers in ``hosts``.

        ``run`` waits ``phase_ms`` before the first check. URLs in ``before`` were healthy before
        this process started, so their failures count immediately.
        """
        register = register or SourceRegister()
        self._sources = {service: register.add(f"health of {service}") for service in urls}
        self._urls = urls
        self._hosts = hosts or {}
        self._see = see
        self._clock = clock
        self._phase_ms = phase_ms
        self._once_well = before or AnsweredBefore()
        self._never_well: dict[str, int] = {}

    def questions(self) -> list[Question]:
        """Return one check per URL, for the rotation scheduler."""
        return [
            Question(url, {service}, partial(self._hear, service), self._hosts.get(service, ""))
            for service, url in self._urls.items()
        ]

    async def run(self) -> None:
        """Run all checks without sharing them with other agents, until cancelled."""
        await asyncio.sleep(self._phase_ms / 1_000)
        await InTurn(self.questions(), Place(), self._clock).run()

    async def ask_all(self, session: aiohttp.ClientSession) -> None:
        """Check every URL once, concurrently."""
        async with asyncio.TaskGroup() as tasks:
            for service, url in self._urls.items():
                tasks.create_task(self._ask(session, service, url))

    async def _ask(self, session: aiohttp.ClientSession, service: str, url: str) -> None:
        said = await answer_of(session, url, self._hosts.get(service, ""))
        self._hear(service, (Heard(said.answer, 0, reason=said.reason),), said)

    def _hear(self, service: str, heard: tuple[Heard, ...], said: Said) -> None:
        now_ms = self._clock.unix_ms()
        if any(it.answer is HealthAnswer.WELL for it in heard):
            self._once_well.add(self._urls[service])
        elif self._urls[service] not in self._once_well:
            self._doubt(service, said, now_ms)
            return
        self._sources[service].spoke(now_ms)
        if said.warning:
            self._sources[service].fail(said.warning)
        for it in heard:
            self._see(HealthSeen(now_ms - it.ago_ms, service, it.answer, reason=it.reason))

    def _doubt(self, service: str, said: Said, now_ms: int) -> None:
        url = self._urls[service]
        self._never_well[service] = self._never_well.get(service, 0) + 1
        is_general = said.status >= REDIRECTED or not said.why
        why = NEVER[said.answer] if is_general else said.why.removeprefix(f"{url}: ")
        self._sources[service].fail(f"{url} has never answered well since we ask: {why}")
        if self._never_well[service] == UNTIL_TOLD:
            log.warning(
                "health_never_well",
                service=service,
                url=mask_url_passwords(url),
                answer=str(said.answer),
            )
        if not REDIRECTED <= said.status < SERVER_FAILS:
            self._see(Missed(now_ms, unanswered(service)))
