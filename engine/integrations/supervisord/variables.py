"""The variables that supervisord adds to a service's environment. No I/O."""

import re
from collections.abc import Collection, Iterable

_OWN = re.compile(r"SUPERVISOR(?:_\w*)?")


def _added(names: Collection[str]) -> Iterable[str]:
    return filter(_OWN.fullmatch, names)


VARIABLES = _added
