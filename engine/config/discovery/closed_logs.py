"""Finds the logs that a service does not keep open: those of PHP-FPM pools, and in its log directory."""

import re
from collections.abc import Iterator
from glob import escape
from itertools import islice
from pathlib import Path

from engine.config.discovery.capabilities import binding_of
from engine.observe.host import files, identity, kernel
from engine.observe.host.processes import proc_text
from engine.observe.host.users import controller_of
from engine.observe.platforms.accounts import uid_of_process
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.discovered import DiscoveredService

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
    master = _FPM_MASTER.match(proc_text(service.pid, "cmdline"))
    if master and uid_of_process(service.pid) in (0, identity.own_uid()):
        yield from pool_logs(Path(master[1]))
    binding = binding_of(service.resource)
    if isinstance(binding, OrchestratorBinding) and binding.log_directory:
        pattern = f"{escape(str(LOG_ROOT / binding.log_directory))}/*.log"
        yield from reversed(files.glob(pattern, MAX_FILES, hidden=True))


def pool_logs(main_file: Path) -> Iterator[str]:
    """Yield the error logs that PHP-FPM's configuration, its pools and its ``php.ini`` name."""
    pending = [main_file, main_file.with_name("php.ini")]
    for file in islice(pending, MAX_FILES):
        text, pool = "", ""
        if not controller_of([file]):
            text = files.regular_text(files.real_path(file), follow=False) or ""
        for section, key, value in _FPM_SETTING.findall(text):
            pool = section or pool
            if key == "include":
                # A relative pattern starts at PHP's prefix, which contains etc/php-fpm.conf.
                matches = files.glob(main_file.parent.parent / value, MAX_FILES)
                pending += sorted({*map(Path, matches)} - {*pending})
            elif value.startswith("/") and not kernel.is_virtual(value):
                yield value.replace("$pool", pool)
