"""The log messages of Apache that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "settings-refused": (("syntax error on line", r"syntax error on line \d+ of /"),),
        "workers-used-up": ("reached maxrequestworkers",),
    },
)
