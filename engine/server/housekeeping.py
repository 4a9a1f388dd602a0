"""Rotates the logs in the data directory and monitors its free disk space."""

import asyncio
import shutil
from pathlib import Path

import structlog

from engine.server.data_dir.contents import uses
from engine.server.data_dir.disk_space import Space, remedy_in_words, trouble_in_words
from engine.server.data_dir.logs import cut_off
from engine.server.data_dir.snapshot import files_below

LOOK_EVERY_S = 10.0

log = structlog.get_logger()


class Housekeeping:
    """The periodic log rotation and disk space check for one data directory."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self.trouble = self.remedy = ""
        """The disk problem and its remedy. Both are empty while there is enough space."""

    @property
    def notices(self) -> tuple[str, ...]:
        """The disk problem and its remedy as a UI notice, if there is one."""
        return (f"{self.trouble}; {self.remedy}",) if self.trouble else ()

    async def run(self) -> None:
        """Rotate logs and check the disk periodically, until cancelled."""
        while True:
            try:
                await asyncio.to_thread(self.look)
            except OSError as error:
                log.warning("folder_not_looked_after", why=str(error))
            await asyncio.sleep(LOOK_EVERY_S)

    def look(self) -> None:
        """Rotate large logs and check the free disk space once."""
        found = list(files_below(self._root))
        for name in cut_off(self._root, found):
            log.info("log_cut_off", log=name)
        usage = shutil.disk_usage(self._root)
        trouble = trouble_in_words(Space(usage.free, usage.total), str(self._root))
        if trouble != self.trouble:
            self.remedy = remedy_in_words(uses(found), str(self._root)) if trouble else ""
            self.trouble = trouble
