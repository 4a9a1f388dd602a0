"""The stored report of a deployment's health checks."""

import msgspec

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from infra.deploy.journal import DeployRunStore
from infra.deploy.run import DeployCheckResult


class HealthReport(msgspec.Struct, frozen=True):
    """The results of one run of the health checks."""

    at_ms: int
    environment: str
    build: str
    findings: tuple[DeployCheckResult, ...]
    measured_ms: dict[str, float]
    """The best latency measured for each target."""
    drifted: tuple[str, ...] | None = None
    """The resources that have drifted from their templates. None if drift was not checked."""


def read_report(shelf: DeployRunStore) -> HealthReport | None:
    """Return the latest health report, or None if there is none.

    Raises:
        Malformed: The report is unreadable.
    """
    try:
        return msgspec.json.decode(shelf.health.read_bytes(), type=HealthReport)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError) as error:
        raise Malformed(
            f"{shelf.health}: {error}. Run {COMMAND} deploy health to write a new report."
        ) from None
