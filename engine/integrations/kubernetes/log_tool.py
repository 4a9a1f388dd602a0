"""How ``kubectl logs`` reports its own errors. No I/O."""

from engine.observe.platforms.log_tools import LogTool

HARMLESS_PREFIXES = (b"Found ", b"Default")
"""Prefixes of kubectl's messages about which pod and container it selected."""
LOG_TOOL = LogTool("kubectl", has_own_stderr=True, harmless_prefixes=HARMLESS_PREFIXES)
