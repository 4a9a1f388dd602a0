"""The release names that a question may use, and when each release went live. No I/O."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from engine.core.types.changes import ChangeKind
from engine.reports.assistant.ask.concepts import normalize_word
from engine.reports.incidents.views.report import ProcessChange
from engine.stream.changes import ShownChange

_NAME = re.compile(r"(?=.*\d)(?=.*\D).{3,}")
"""Matches names such as ``2.4.1``, ``v17`` and ``4f3efd4``.

A plain number or word is too ambiguous in a question.
"""


class LiveRelease(NamedTuple):
    """The services that ran a release, and the time when it first went live."""

    services: frozenset[str]
    since_ms: int


def releases_in(runs: Iterable[ProcessChange]) -> dict[str, LiveRelease]:
    """Map each release name that a user may type to the release's services and go-live time.

    The input is the services' recorded process changes, oldest first. The names include the image
    tag with and without a ``v``, so ``v2.4.1`` matches ``shop/payments:2.4.1@sha256:…``.
    """
    first: dict[tuple[str, str], int] = {}
    for run in runs:  # Most entries are restarts of the same release.
        first.setdefault((run.service, run.release), run.seen_ms)
    found: dict[str, LiveRelease] = {}
    for (service, release), seen_ms in first.items():
        whole = normalize_word(release)
        tag = whole.partition("@")[0].rpartition("/")[2].rpartition(":")[2]
        for name in {whole, tag, tag.removeprefix("v"), f"v{tag}"}:
            if _NAME.fullmatch(name):
                known = found.get(name, LiveRelease(frozenset(), seen_ms))
                found[name] = known._replace(services=known.services | {service})
    return found


def is_release(change: ShownChange) -> bool:
    """Check whether a change deployed new code, and did not undo another change."""
    kinds = (ChangeKind.RELEASE, ChangeKind.HELM, ChangeKind.ARGO_CD, ChangeKind.FLUX)
    return change.kind in kinds and not change.is_undo
