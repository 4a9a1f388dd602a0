"""Conversion of git tags to releases. No I/O."""

import re
from collections.abc import Iterable

from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.service_names import ServiceNames

_SERVICE_PREFIX = re.compile(r"(.+?)[-_/@]v?\d.*", re.ASCII)
"""Extracts the service from tags such as ``payments-v1.2``, ``payments/1.2`` and ``payments@1.2``."""


def releases_in(
    tags: Iterable[tuple[float, str, str]], repository: str, names: ServiceNames
) -> list[ChangeEvent]:
    """Return a release for each tag, given as (time, name, subject line).

    The service is taken from the tag's name, or else from the name of ``repository``.
    """
    found = []
    for at_s, tag, summary in tags:
        owned = _SERVICE_PREFIX.fullmatch(tag)
        service = (names.match(owned[1]) if owned else None) or names.match(repository) or ""
        found.append(ChangeEvent(at_s, "deploy", tag, service, summary))
    return sorted(found, key=lambda it: it.at_s)
