"""How ``kubectl logs`` reports its own errors. No I/O."""

from engine.platforms.log_tools import LogTool

# The harmless messages name the pod and the container that kubectl has selected.
LOG_TOOL = LogTool("kubectl", has_own_stderr=True, harmless_prefixes=(b"Found ", b"Default"))
