"""Inputs to diagnosis other than telemetry: change events, external alerts and metric limits."""

import msgspec


class ChangeEvent(msgspec.Struct, frozen=True):
    """A change to the system: a deployment, a setting, a flag or a commit."""

    at_s: float
    kind: str
    """``deploy``, ``config``, ``flag``, ``commit``, or another type given by the source."""
    ref: str
    """The source's identifier: a commit hash, a flag name or a release."""
    service: str = ""
    """The affected service, or empty if the source does not name one."""
    summary: str = ""
    files: tuple[str, ...] = ()
    diff: str = ""


class ExternalPage(msgspec.Struct, frozen=True):
    """An alert from an external system that is to be diagnosed."""

    at_s: float
    service: str
    metric: str
    summary: str = ""


class MetricLimit(msgspec.Struct, frozen=True):
    """A threshold that a metric must not cross."""

    service: str
    metric: str
    limit: float
    above: bool = True
    """True for an upper limit, False for a lower limit."""
