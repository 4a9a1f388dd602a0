"""What happened to an object, as the cluster tells it (pure)."""

import msgspec

from engine.integrations.kubernetes.diagnosis.state import unix_ms

NOT_PLACED = "no scheduler has looked at it"
"""What is said of a pod of which nothing is told."""


class Reference(msgspec.Struct, frozen=True):
    """What an event is about."""

    kind: str = ""
    name: str = ""
    uid: str = ""


class Series(msgspec.Struct, frozen=True, rename="camel"):
    """How an event goes on, as newer parts of Kubernetes tell it."""

    last_observed_time: str | None = ""


class Event(msgspec.Struct, frozen=True, rename="camel"):
    """Something that happened, told once for all times that it did."""

    involved_object: Reference = Reference()
    type: str | None = ""
    reason: str | None = ""
    message: str | None = ""
    count: int | None = 1
    first_timestamp: str | None = ""
    last_timestamp: str | None = ""
    event_time: str | None = ""
    series: Series | None = None

    @property
    def text(self) -> str:
        """Its message."""
        return self.message or ""

    @property
    def last_ms(self) -> int:
        """When it happened last."""
        again = self.series.last_observed_time if self.series else ""
        return unix_ms(again or self.last_timestamp or self.event_time or "")

    @property
    def first_ms(self) -> int:
        """When it happened first."""
        return unix_ms(self.first_timestamp or self.event_time or "")
