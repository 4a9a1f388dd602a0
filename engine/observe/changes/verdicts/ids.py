"""The ids that verdicts store in the ledger. Their values never change. No I/O."""

from enum import StrEnum

from engine.core.types import ChangeVerdict

RESTARTS_BEFORE_MS = 600_000
"""The time before a change that the first value of ``Metric.RESTARTS`` covers."""


class Metric(StrEnum):
    """What a ``Figure`` compares."""

    REQUESTS = "requests_count"
    ERRORS = "errors_permille"
    REJECTED = "rejected_permille"
    """The share of requests that got a 4xx response."""
    LATENCY = "latency_ms"
    """The mean duration of a request."""
    FAILED_CHECKS = "failed_checks_permille"
    """The share of health checks and synthetic probes that failed."""
    RESTARTS = "restarts_count"
    DOWNTIME = "downtime_ms"
    NEW_EXCEPTIONS = "new_exceptions_count"
    """Log lines with exceptions of a kind that the service did not log before the change."""
    ERROR_LINES = "error_lines_count"
    """Log lines with an error level in the minute before and the first minute after the change."""
    MEMORY = "memory_kib"
    MEMORY_GROWTH = "memory_growth_kib_per_min"
    FILES = "open_files_count"
    FILE_GROWTH = "open_files_growth_per_min"
    TASKS = "tasks_count"
    TASK_GROWTH = "tasks_growth_per_min"
    FINDINGS = "findings_count"


class Reason(StrEnum):
    """The rule that decided a verdict."""

    NO_REGRESSION = "no-regression"
    NO_MORE_ERRORS = "no-more-errors"
    """Only older ledgers have it."""

    NOT_STARTED = "not-started"
    PODS_FAIL = "pods-fail"
    CRASHES = "crashes"
    ERRORS = "more-errors"
    REJECTED = "rejects-requests"
    LATENCY = "slower"
    FAILED_CHECKS = "failed-checks"
    NEW_EXCEPTIONS = "new-exceptions"
    MEMORY_GROWTH = "memory-growth"
    FILE_GROWTH = "open-files-growth"
    TASK_GROWTH = "thread-growth"
    NEW_FINDING = "new-finding"
    WORK_STOPPED = "work-stopped"
    ALARM = "alarm"
    NEARBY_FAILURE = "nearby-failure"

    LATENCY_NOT_MEASURED = "latency-not-measured"
    POSSIBLE_LEAK = "possible-leak"
    TOO_LITTLE_TRAFFIC = "too-little-traffic"
    NOT_LOADED = "not-loaded"
    FAILED_BEFORE = "failed-before"
    OTHER_CAUSE = "other-cause"
    SUPERSEDED = "superseded"
    UNCLEAR = "unclear"
    NO_READINGS = "no-readings"
    HOST_CHANGE = "host-change"


def has_worked(verdict: str | None, reason: str | None) -> bool:
    """Check whether a change was judged healthy, or lacks only a measured latency for that.

    Such a change is not blamed for a later failure, and its state is worth restoring.
    """
    return verdict == ChangeVerdict.HEALTHY or reason == Reason.LATENCY_NOT_MEASURED
