"""The log messages of nginx that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "settings-refused": (("[emerg]", r"\[emerg\] .{1,300} in \S{1,300}:\d+"),),
    },
)
