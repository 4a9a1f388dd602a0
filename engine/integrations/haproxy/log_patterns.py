"""The log messages of HAProxy that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "settings-refused": ("errors found in configuration",),
    },
)
