"""The requests of a service whose platform reports them minutes late. No I/O."""

import msgspec

MAX_PERIODS = 20
FAILING_SHARE = 0.1


class RequestPeriod(msgspec.Struct, frozen=True, array_like=True):
    """The requests between two times, which are those of the requests and not of their report."""

    from_ms: int
    to_ms: int
    requests: int
    failed: int

    @property
    def is_failing(self) -> bool:
        return self.failed >= FAILING_SHARE * self.requests


class DelayedTraffic(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a cloud's metrics show about one service."""

    service: str
    delay_ms: int
    """How long the effect of a change or of a fix may take to show."""
    rollout_ms: int = 0
    """How long the newest deployment has taken so far."""
    is_rolling_out: bool = False
    slack_ms: int = 0
    """How long the newest release may have gone unnoticed."""
    counts_requests: bool = False
    periods: tuple[RequestPeriod, ...] = ()
    """The newest periods with requests, oldest first."""
    with_targets: RequestPeriod | None = None
    """A load balancer's newest period with the errors of its targets, which ``periods`` leave out."""
    is_recovering: bool = False
    """Whether the cause of its failure is no longer seen, and the metrics have yet to follow."""
    error: str = ""
    """Why the service cannot be read at all."""
    gap: str = ""
    """Why the lack of a finding does not show that the service is healthy."""
