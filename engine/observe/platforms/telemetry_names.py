"""The names that services use in their telemetry, taken from their startup settings. No I/O.

This is the only environment value that is written to a file. It is on every span anyway.
"""

import re
from collections.abc import Iterable
from urllib.parse import unquote

from engine.observe.platforms.discovered import one_line

_NAME = re.compile(r"(?:OTEL_SERVICE_NAME|-Dotel\.service\.name)=(.+)", re.DOTALL)
_ATTRIBUTES = re.compile(
    r"(?:OTEL_RESOURCE_ATTRIBUTES|-Dotel\.resource\.attributes)=(?:.*,)?\s*service\.name=([^,]+)",
    re.DOTALL,
)
"""The variables that OpenTelemetry specifies for all SDKs. Java also accepts them as properties."""


def find_telemetry_names(texts: Iterable[str]) -> tuple[str, ...]:
    """Return the service names in ``texts``. An explicit name overrides a resource attribute."""
    candidates = tuple(texts)
    for form in (_NAME, _ATTRIBUTES):
        found = [one_line(unquote(it[1])) for text in candidates if (it := form.match(text))]
        if found:
            # Skip names with $(…), which Kubernetes expands only when it starts a pod.
            return tuple(dict.fromkeys(it for it in found if it and "$(" not in it))
    return ()
