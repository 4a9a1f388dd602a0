"""The log messages of Kubernetes that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "rights-refused": (
            (
                "is forbidden: user ",
                r" cannot (?:get|list|watch|create|update|patch|delete) resource\b",
            ),
        ),
    },
)
