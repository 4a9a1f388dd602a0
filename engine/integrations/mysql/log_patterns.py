"""The log messages of MySQL that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "data-damaged": ("database page corruption",),
        "credential-refused": (
            ("access denied for user", r"\(using password: (?:yes|no)\)"),
            "your password has expired",
        ),
        "rights-refused": (
            "command denied to user",
            ("access denied for user", r" to database "),
        ),
        "settings-refused": (("unknown variable", r"\b(?:mysqld|mariadbd): unknown variable"),),
        "locked": ("lock wait timeout exceeded",),
        "connections-used-up": (
            ("active connections", r"\balready (?:has )?more than \W{0,2} active connections\b"),
        ),
    },
)
