"""A release that cannot start is blamed, even if its process is running whenever it is polled."""

import pytest

from engine.core.types import FaultKind, IncidentDiagnosed
from engine.telemetry.probe_failures import status_reason
from engine.telemetry.samples import LogObservation
from tests.unit.agents.checked_site import WEB, Site


@pytest.mark.parametrize(("release", "kind"), [("2", FaultKind.BAD_DEPLOY), ("", FaultKind.ERRORS)])
def test_new_errors_behind_a_failing_probe_are_dated(release: str, kind: FaultKind) -> None:
    site = Site()
    site.probe_failure = status_reason(503)
    site.run(3)
    site.restart(WEB, release)
    for _ in range(40):
        for window in site.windows:
            window.add(LogObservation(site.now_ms, WEB, "error", "LoadError: no such gem", 1))
        site.run(1)

    best = next(it for it in site.submitted if isinstance(it, IncidentDiagnosed)).hypotheses[0]
    assert (best.service, best.kind) == (WEB, kind)
