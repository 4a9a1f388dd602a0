"""A count of the telemetry that was lost to a defect of this program.

All agents read the same data, so an unhandled error in a parser would end them all.
"""

import structlog

log = structlog.get_logger()


class InternalErrors:
    """Counts the records that raised an error, and logs the first error of each type."""

    def __init__(self) -> None:
        self.lost = 0
        self.reason = ""
        self._logged: set[type[Exception]] = set()

    def record(self, error: Exception, lost: int = 1) -> None:
        """Count ``lost`` records that were not processed because of ``error``."""
        kind = type(error)
        if kind not in self._logged:
            self._logged.add(kind)
            log.error("telemetry_not_processed", exc_info=error)
        self.lost += lost
        self.reason = f"internal error ({kind.__name__}); see telemetry_not_processed in the log"
