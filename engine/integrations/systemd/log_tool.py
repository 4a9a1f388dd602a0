"""How ``journalctl`` reports its own errors. No I/O."""

from engine.observe.platforms.log_tools import LogTool

LOG_TOOL = LogTool(
    "journalctl",
    (
        (b"due to insufficient permissions", "this user may not read the journal"),
        (b"no journal files were found", "there is no journal"),
    ),
)
