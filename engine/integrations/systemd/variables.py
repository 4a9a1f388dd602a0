"""The variables that systemd adds to a service's environment. No I/O."""

import re
from collections.abc import Collection, Iterable

_OWN = re.compile(
    r"INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|MAINPID"
    r"|(?:SYSTEMD|LISTEN|WATCHDOG|MEMORY_PRESSURE|MONITOR|TRIGGER)(?:_\w*)?"
)


def _added(names: Collection[str]) -> Iterable[str]:
    return filter(_OWN.fullmatch, names)


VARIABLES = _added
