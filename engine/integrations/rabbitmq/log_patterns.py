"""The log messages of RabbitMQ that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "credential-refused": ("login was refused using authentication",),
        "memory-limit": ("memory resource limit alarm set",),
        "disk-full": ("disk resource limit alarm set",),
    },
)
