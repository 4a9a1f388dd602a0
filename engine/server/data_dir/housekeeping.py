"""Rotates the logs in the data directory and monitors its free disk space."""

import asyncio
import shutil
from pathlib import Path

import structlog

from engine.core.process.scheduler import next_tick
from engine.server.data_dir.contents import usage_by_file
from engine.server.data_dir.disk_space import DiskCapacity, describe_disk_remedy, describe_low_disk
from engine.server.data_dir.logs import rotate_logs
from engine.server.data_dir.snapshot import files_below

POLL_INTERVAL_S, IDLE_POLL_INTERVAL_S = 10.0, 30.0

log = structlog.get_logger()


class Housekeeping:
    """The periodic log rotation and disk space check for one data directory."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self.problem = self.remedy = ""
        """The disk problem and its remedy. Both are empty while there is enough space."""

    @property
    def notices(self) -> tuple[str, ...]:
        """The disk problem and its remedy as a UI notice, if there is one."""
        return (f"{self.problem}; {self.remedy}",) if self.problem else ()

    async def run(self) -> None:
        """Rotate logs and check the disk periodically, until cancelled."""
        while True:
            try:
                await asyncio.to_thread(self.poll)
            except OSError as error:
                log.warning("directory_not_maintained", why=str(error))
            await next_tick(POLL_INTERVAL_S, IDLE_POLL_INTERVAL_S)

    def poll(self) -> None:
        """Rotate large logs and check the free disk space once."""
        found = list(files_below(self._root))
        for name in rotate_logs(self._root, found):
            log.info("log_cut_off", log=name)
        usage = shutil.disk_usage(self._root)
        problem = describe_low_disk(DiskCapacity(usage.free, usage.total), str(self._root))
        if problem != self.problem:
            self.remedy = (
                describe_disk_remedy(usage_by_file(found), str(self._root)) if problem else ""
            )
            self.problem = problem
