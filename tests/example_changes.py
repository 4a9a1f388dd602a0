"""Entries of the change log for tests."""

from contextlib import closing
from pathlib import Path

from msgspec.structs import replace

from engine.core.codec import digest_of
from engine.core.types import (
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Figure,
    ObjectRef,
    ServiceName,
)
from engine.observe.changes.model import Change, JudgedChange, route_digest
from engine.observe.changes.store.change_log import ChangeLog
from engine.observe.changes.verdicts.ids import Metric, Reason

HEALTHY, UNHEALTHY, INCONCLUSIVE = ChangeVerdict
ROUTE = "GET /cart"
DIFF = "--- old\n+++ new\n@@ -1,2 +1,2 @@\n listen 80;\n-workers 8;\n+workers 0; # <!channel> ```\n"
_REASONS = {
    HEALTHY: Reason.NO_REGRESSION,
    UNHEALTHY: Reason.ERRORS,
    INCONCLUSIVE: Reason.TOO_LITTLE_TRAFFIC,
}


def entry(
    service: str,
    at_ms: int,
    verdict: ChangeVerdict | None = None,
    kind: ChangeKind = ChangeKind.CONFIG,
    judged_after_ms: int = 20_000,
    **more: object,
) -> JudgedChange:
    """Return a change of one file. Only a package cannot be restored."""
    old = digest_of("state", b"first")
    new = old if kind is ChangeKind.PACKAGE else digest_of("state", str(at_ms).encode())
    record = ChangeObserved(ServiceName(service), kind, ObjectRef("file", "a"), old, new, at_ms)
    change = Change(
        record=record, name="/etc/app.conf", summary="The file /etc/app.conf changed.", diff=DIFF
    )
    if verdict is None:
        return JudgedChange(change=replace(change, **more))
    failing = 600 if verdict is UNHEALTHY else 0
    return JudgedChange(
        change=replace(change, **more),
        verdict=verdict,
        reason=_REASONS[verdict].value,
        figures=(Figure(Metric.ERRORS.value, 0, failing, 50, route_digest(ROUTE)),),
        routes={route_digest(ROUTE): ROUTE},
        judged_ms=at_ms + judged_after_ms,
    )


def store(path: Path, *entries: JudgedChange) -> None:
    """Write ``entries`` to the change log at ``path``."""
    with closing(ChangeLog(path)) as log:
        log.set_unreadable("", (), 1)
        for it in entries:
            log.add(it.change)
            log.set_verdict(it.change.id, it.verdict, it.reason, it.figures, it.judged_ms)
            log.name_routes(it.change.id, it.routes)
            log.set_reverted(it.change.id, it.reverted_ms)
