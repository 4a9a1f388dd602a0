"""Warnings about repeated crashes, for settings in which every channel is used for paging. No I/O.

Such channels get neither other warnings nor incidents that end by themselves, so nothing else
would report a service that keeps crashing and recovering.
"""

from collections.abc import Collection, Iterable, Mapping

import msgspec
from msgspec.structs import replace

from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.grouping import IncidentGroup
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.warnings import WarningGrouper
from engine.stream.findings import REPEATED_CRASH_CHECK


class CrashWarnings(msgspec.Struct, omit_defaults=True):
    """State machine that selects the crashes that no page reports. It persists across restarts."""

    grouper: WarningGrouper = msgspec.field(default_factory=WarningGrouper)
    paged: list[str] = []
    """The crashing services for which an incident has paged."""

    def step(
        self,
        status: EngineStatusReport,
        groups: Iterable[IncidentGroup],
        incidents: Mapping[str, NotificationMessage],
        now_ms: int,
        open_names: Collection[str],
    ) -> list[tuple[NotificationMessage, int]]:
        """Return each notification about crashes, with the time at which it was opened.

        ``incidents`` has the notifications of ``groups`` by name. While one is open it may still
        page, so the warning about its service waits.
        """
        crashes = [it for it in status.warnings if it.finding.check == REPEATED_CRASH_CHECK]
        active = [it for it in groups if not incidents[it.home].is_over]
        paged = {*self.paged, *(it.service for it in active if incidents[it.home].stage.is_urgent)}
        self.paged = sorted(paged & {it.finding.service for it in crashes})
        held = paged | {it.service for it in active}
        warnings = tuple(
            replace(it, is_muted=it.has_mute or it.finding.service in held)
            if it.is_incident
            else it
            for it in crashes
        )
        messages = self.grouper.step(replace(status, warnings=warnings), now_ms, open_names)
        return list(zip(messages, (it.opened_ms for it in self.grouper.groups), strict=True))
