"""The order and the texts of workers, queues and scheduled jobs, which all UI clients share. No I/O."""

from engine.core.quantities import format_duration
from engine.stream.state import Health, ScreenState, WorkRow
from engine.stream.system_map import state_counts

WORK_WORDS = {
    Health.BROKEN: "failing",
    Health.WARN: "degraded",
    Health.UNKNOWN: "unknown",
    Health.OK: "ok",
}
WORK_FIGURES = ("last success", "backlog", "next run")


def work_in_order(state: ScreenState) -> list[WorkRow]:
    """Return the user's own work, failing work first. The jobs of packages are left out."""
    own = (it for it in state.work.values() if not it.is_packaged)
    return sorted(own, key=lambda it: (it.health is not Health.BROKEN, it.kind, it.label))


def work_counts(state: ScreenState) -> str:
    """Count the states of the user's own work, as in ``1 failing, 5 ok``."""
    return state_counts((it.health for it in work_in_order(state)), WORK_WORDS)


def work_figures(row: WorkRow, now_ms: int) -> tuple[str, str, str]:
    """Format the values of ``WORK_FIGURES``. What is not known is empty."""
    next_run = f"in {_span(row.next_ms - now_ms)}" if row.next_ms > now_ms else "now"
    return (
        f"{_span(now_ms - row.succeeded_ms)} ago" if row.succeeded_ms else "",
        "" if row.backlog is None else f"{row.backlog:,}",
        next_run if row.next_ms else "",
    )


def work_note(row: WorkRow) -> str:
    """Return the last result, and a queue's consumers."""
    consumers = f"consumed by {', '.join(row.consumers)}" if row.consumers else ""
    return "; ".join(filter(None, (row.detail, consumers)))


def _span(ms: int) -> str:
    return format_duration(ms) if ms >= 2_000 else "1 s"
