"""Re-exports the paging API under the module name of earlier releases.

``engine.incidents.views.alarms`` defines the alarms, and ``engine.notify`` delivers them.
"""

from engine.incidents.views.alarms import (
    DEAD_MAN_MS,
    DeadManAlarm,
    EscalationAlarm,
    escalation_alarms,
    fault_limit_alarms,
)
from engine.notify.handover import HandOver

__all__ = [
    "DEAD_MAN_MS",
    "DeadManAlarm",
    "EscalationAlarm",
    "HandOver",
    "escalation_alarms",
    "fault_limit_alarms",
]
