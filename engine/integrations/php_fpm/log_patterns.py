"""The log messages of PHP-FPM that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "workers-used-up": (("max_children", r"reached (?:pm\.)?max_children"),),
    },
)
