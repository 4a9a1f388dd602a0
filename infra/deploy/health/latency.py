"""Compares the deployed system's latency with that of the last good run.

The check uses the best of several attempts, because a mean would mostly reflect machine and network
load. A slower result is degraded. Only a much slower one fails, because a failure rolls the
deployment back.
"""

import time
from collections.abc import Callable, Mapping

from infra.deploy.health.endpoints import get_health
from infra.deploy.health.suite import DeployCheckContext, DeployCheckFailed, DeployCheckObservation
from infra.deploy.run import DeployCheckVerdict

TRIES = 5
DEGRADED_FACTOR = 2.0
DEGRADED_EXTRA_MS = 100.0
FAILED_FACTOR = 5.0
FAILED_EXTRA_MS = 1000.0
CEILING_MS = {"http": 5000.0, "dynamodb": 2000.0}
"""Absolute latency limits, above which the check fails regardless of the baseline."""


def latency_check(
    baseline: Mapping[str, float], keep: Callable[[dict[str, float]], None]
) -> Callable[[DeployCheckContext], DeployCheckObservation]:
    """Return a health check that compares current latencies with those in ``baseline``.

    The check also passes its measurements to the given callback.
    """

    def ask(sight: DeployCheckContext) -> DeployCheckObservation:
        measured = measure_latencies(sight)
        keep(measured)
        return compare_latencies(measured, baseline)

    return ask


def measure_latencies(sight: DeployCheckContext) -> dict[str, float]:
    """Return the best of several latencies, in milliseconds, for the HTTP API and for DynamoDB."""
    dynamodb = sight.cloud.client("dynamodb")
    table = sight.names.state_table

    def read() -> None:
        dynamodb.get_item(TableName=table, Key={"key": {"S": "canary"}}, ConsistentRead=True)

    def page() -> None:
        status, _ = get_health(sight)
        if status != 200:
            raise DeployCheckFailed(
                f"the health endpoint returned {status} during the latency measurement"
            )

    return {"http": _best_ms(page), "dynamodb": _best_ms(read)}


def compare_latencies(
    measured: Mapping[str, float], baseline: Mapping[str, float]
) -> DeployCheckObservation:
    """Compare the ``measured`` latencies with ``baseline``. No I/O.

    Raises:
        DeployCheckFailed: A latency is far above its baseline, or above the absolute limit.
    """
    details, verdict = [], DeployCheckVerdict.OK
    for name, took_ms in measured.items():
        before_ms = baseline.get(name)
        was = f"was {before_ms:.0f}" if before_ms is not None else "no baseline yet"
        details.append(f"{name} {took_ms:.0f} ms ({was})")
        if took_ms > CEILING_MS.get(name, CEILING_MS["http"]):
            raise DeployCheckFailed(f"{details[-1]}: above the absolute latency limit")
        if before_ms is None:
            continue
        if took_ms > FAILED_FACTOR * before_ms and took_ms - before_ms > FAILED_EXTRA_MS:
            raise DeployCheckFailed(f"{details[-1]}: much slower than the last good run")
        if took_ms > DEGRADED_FACTOR * before_ms and took_ms - before_ms > DEGRADED_EXTRA_MS:
            verdict = DeployCheckVerdict.DEGRADED
    return DeployCheckObservation(", ".join(details), verdict)


def _best_ms(ask: Callable[[], None]) -> float:
    best = float("inf")
    for _ in range(TRIES):
        began = time.perf_counter()
        ask()
        best = min(best, time.perf_counter() - began)
    return round(1000 * best, 2)
