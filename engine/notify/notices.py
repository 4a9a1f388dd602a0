"""The notifications about services that were added, removed, renamed or moved. No I/O."""

from engine.notify.engine_status import EngineStatusReport, NotificationStage
from engine.notify.grouping import notification_name
from engine.notify.message import NotificationMessage
from engine.summary.formatting import capitalize_first


def notice_messages(status: EngineStatusReport) -> list[NotificationMessage]:
    """Return one message for each recent change of the fleet."""
    return [
        NotificationMessage(
            name=notification_name(status.cluster, f"fleet {it.epoch}"),
            fleet=status.fleet,
            stage=NotificationStage.OVER,
            title=capitalize_first(it.text),
            since_ms=it.at_ms,
            ended_ms=it.at_ms,
            is_notice=True,
        )
        for it in status.fleet_notices
    ]
