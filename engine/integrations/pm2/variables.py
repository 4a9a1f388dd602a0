"""The variables that PM2 adds to a service's environment. No I/O."""

import re
from collections.abc import Collection, Iterable

_OWN = re.compile(r"(?:PM2|pm)(?:_\w*)?|pm2_env")


def _added(names: Collection[str]) -> Iterable[str]:
    if "pm_id" in names:
        # PM2 passes its own bookkeeping, such as restart_time, in variables with lower-case names.
        yield from (it for it in names if not it.isupper() or it == "NODE_APP_INSTANCE")
    yield from filter(_OWN.fullmatch, names)


VARIABLES = _added
