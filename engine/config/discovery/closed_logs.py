"""Finds the logs that a service does not keep open: those of PHP-FPM pools, and in its log directory."""

import glob
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from engine.checks.host.read import proc
from engine.host.users import controller_of
from engine.platforms.accounts import uid_of_process
from engine.platforms.discovered import DiscoveredService

LOG_ROOT = Path("/var/log")
MAX_FILES = 1_024
_FPM_MASTER = re.compile(r"php-fpm[\d.]*: master process \((/[^)\0]+)\)")
_FPM_SETTING = re.compile(
    r"^[ \t]*(?:\[(.+)\]|(include|error_log|php_(?:admin_)?value\[error_log\])"
    r"""[ \t]*=[ \t]*["']?([^\s"';\0]+))""",
    re.MULTILINE,
)


def closed_logs(service: DiscoveredService) -> Iterator[str]:
    """Yield the paths of possible logs. A pool's log does not exist before its first error."""
    # Only root's choices count, because the actuator will read these files with root's rights.
    master = _FPM_MASTER.match(proc.read(f"/proc/{service.pid}/cmdline"))
    if master and uid_of_process(service.pid) in (0, os.geteuid()):
        yield from pool_logs(Path(master[1]))
    if service.resource.get("type") == "systemd" and not service.resource.get("user"):
        directory = LOG_ROOT / str(service.resource["unit"]).removesuffix(".service")
        with suppress(OSError):
            yield from sorted(map(str, islice(directory.glob("*.log"), MAX_FILES)), reverse=True)


def pool_logs(main_file: Path) -> Iterator[str]:
    """Yield the error logs that PHP-FPM's configuration, its pools and its ``php.ini`` name."""
    files = [main_file, main_file.with_name("php.ini")]
    for file in islice(files, MAX_FILES):
        text, pool = "" if controller_of([file]) else proc.read_regular(os.path.realpath(file)), ""
        for section, key, value in _FPM_SETTING.findall(text):
            pool = section or pool
            if key == "include":
                # A relative pattern starts at PHP's prefix, which contains etc/php-fpm.conf.
                matches = glob.iglob(str(main_file.parent.parent / value))  # noqa: PTH207
                files += sorted({*map(Path, islice(matches, MAX_FILES))} - {*files})
            elif value.startswith("/") and not value.startswith(("/dev/", "/proc/")):
                yield value.replace("$pool", pool)
