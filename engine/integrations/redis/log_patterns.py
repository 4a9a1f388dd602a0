"""The log messages of Redis that show a known cause. No I/O."""

import re

from engine.observe.telemetry.log_patterns import LevelPrefix, LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "data-not-saved": (
            ("misconf", r"\bmisconf redis\b|\bmisconf errors writing to the aof\b"),
        ),
        "credential-refused": (
            "invalid username-password pair",
            "noauth authentication required",
        ),
        "rights-refused": (("noperm", r"\bnoperm this user has no permissions\b"),),
        "settings-refused": ("fatal config file error",),
        "database-read-only": ("can't write against a read only",),
        "memory-limit": ("oom command not allowed",),
        "connections-used-up": ("max number of clients reached",),
    },
    level_prefix=LevelPrefix(
        re.compile(r"\d+:[XCSM] \d\d \w{3} \d{4} [\d:.]+ ([.*#-]) "),
        {"#": "warning", "*": "info", "-": "info", ".": "debug"},
    ),
)
