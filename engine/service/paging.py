"""Re-exports the paging API under the module name of earlier releases.

``engine.projection.alarms`` defines the alarms, and ``engine.teller`` delivers them.
"""

from engine.projection.alarms import DEAD_MAN_MS, Alarm, DeadMan, handed_over, violated
from engine.teller.handover import HandOver

__all__ = ["DEAD_MAN_MS", "Alarm", "DeadMan", "HandOver", "handed_over", "violated"]
