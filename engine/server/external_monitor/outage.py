"""Data types for the external monitor's persistent outage state."""

import msgspec


class Outage(msgspec.Struct, frozen=True, omit_defaults=True):
    """One outage, from its first symptom until both the site and the swarm have recovered."""

    number: int
    since_ms: int
    """Start time in Unix milliseconds. ``ended_ms`` has the same unit."""
    site: bool = False
    """Whether the site is down."""
    swarm: bool = False
    """Whether the swarm is unreachable."""
    is_swarm_notifying: bool | None = msgspec.field(name="is_told", default=False)
    """Whether the swarm is reachable and sends notifications itself. None if it is reachable but that is unknown."""
    why: str = ""
    """The probe's failure reason when the site was first considered down."""
    had_site: bool = False
    had_swarm: bool = False
    """Whether the site (``had_site``) or the swarm (``had_swarm``) was down at any time in the outage."""
    ended_ms: int = 0

    @property
    def is_over(self) -> bool:
        """Whether both the site and the swarm have recovered."""
        return not (self.site or self.swarm)

    def with_state(
        self, *, site: bool, swarm: bool, is_swarm_notifying: bool | None, why: str
    ) -> Outage:
        """Return a copy of this outage with the current status of the site and the swarm.

        Args:
            site: Whether the site is down.
            swarm: Whether the swarm is unreachable.
            is_swarm_notifying: Whether the swarm is sending notifications itself, or None if unknown.
            why: The reason for the probe's failure. It is used only if the site has just gone down.
        """
        return msgspec.structs.replace(
            self,
            site=site,
            swarm=swarm,
            is_swarm_notifying=is_swarm_notifying,
            why=why if site and not self.site else self.why,
            had_site=self.had_site or site,
            had_swarm=self.had_swarm or swarm,
        )


class MonitorState(msgspec.Struct, omit_defaults=True):
    """The state that the external monitor keeps across restarts."""

    outage: Outage | None = None
    """The most recent outage."""
    counter: int = 0
    """The counter of the most recent report for the log."""
