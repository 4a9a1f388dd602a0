"""Reads the addresses and ports in a service's own files, for an error that leaves them out."""

import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from engine.core.codec import Malformed
from engine.core.redaction import printable
from engine.observe.checks.mapping.read.settings import MAX_LINES, MAX_OWN_FILES
from engine.observe.host.processes import root_of
from engine.observe.topology.mentions import mentioned_addresses
from engine.observe.topology.proxy.files import ConfigFiles
from engine.observe.walk.model import SettingsFile
from engine.observe.walk.read.holders import listeners_in

_READABLE = re.compile(
    r"\.(?:conf|cfg|cnf|ini|toml|ya?ml|json|properties|env|py|[cm]?js|rb|sh)$|^/etc/(?:default|sysconfig)/"
)
_NUMBER = re.compile(r"(?<![\w.])\d{2,5}(?![\w.])")
_CALL = re.compile(r"(?i)^\s*(?:#|//)|://|connect|timeout")


def is_readable(path: str) -> bool:
    """Check whether a path is named like a script or a settings file."""
    return _READABLE.search(path) is not None


def settings_files(pid: int, patterns: Sequence[str]) -> list[SettingsFile]:
    """Return the addresses and ports in the matching files of process ``pid``, and none of their text."""
    config, found = ConfigFiles(Path(root_of(pid))), list[SettingsFile]()
    held = {it.port for it in listeners_in(pid) or ()}
    with suppress(Malformed):
        paths = dict.fromkeys(path for it in patterns for path in config.find(it))
        for path in list(filter(is_readable, paths))[:MAX_OWN_FILES]:
            lines = "".join(config.include(path)).splitlines()[:MAX_LINES]
            numbers = {
                int(at) for it in lines if not _CALL.search(it) for at in _NUMBER.findall(it)
            }
            addresses = tuple(sorted(mentioned_addresses(lines)))
            found.append(SettingsFile(printable(path), addresses, tuple(sorted(numbers & held))))
    return found
