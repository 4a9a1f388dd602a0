"""The checks of RabbitMQ. No I/O."""

from engine.core.types import FaultKind
from engine.observe.checks.model import Check

ALARM = Check(
    id="rabbitmq.alarm",
    title="RabbitMQ blocks publishers because memory or disk space is low",
    why="Every request that publishes a message hangs until the alarm ends.",
    condition="The finding is critical if a RabbitMQ memory alarm or disk alarm lasts 10 s. The "
    "finding is a warning if a RabbitMQ node uses 90 % of its memory limit, or has less "
    "than twice the free disk space that it requires.",
    unit="bytes",
    permission="a RabbitMQ user with the monitoring tag",
    fault=FaultKind.USED_UP,
    follows=("disk.full",),
)
CHECKS = (ALARM,)
