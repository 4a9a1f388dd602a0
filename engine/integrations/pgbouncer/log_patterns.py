"""The log messages of PgBouncer that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "connections-used-up": ("no more connections allowed",),
    },
)
