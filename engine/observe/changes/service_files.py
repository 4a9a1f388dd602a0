"""Summarises the parts of a service for the check and the fixes of certificates. No I/O."""

import json
from collections.abc import Iterable

from engine.core.types import ChangeKind
from engine.observe.changes.host.references import is_certificate, references_in
from engine.observe.changes.observer import Part
from engine.observe.checks.collector import ServiceFiles

_RELOADED_KINDS = (ChangeKind.CONFIG, ChangeKind.CERTIFICATE, ChangeKind.RELEASE)
"""The kinds of part that a reload can activate."""


def service_files(service: str, parts: Iterable[Part]) -> ServiceFiles | None:
    """Return the certificate files and the unloaded edits of a service, or None if it has no parts."""
    own = [it for it in parts if it.service == service and it.kind in _RELOADED_KINDS]
    if not own:
        return None
    certificates = [it.name for it in own if it.kind is ChangeKind.CERTIFICATE]
    others = [it for it in own if it.name not in certificates and not is_certificate(it.name)]
    for part in others:
        if part.kind is ChangeKind.CONFIG and "docker" in part.restore:
            # A mounted file names the certificates by their paths in the container.
            certificates += references_in(part.content.decode(errors="replace")).certificates
    # A PHP file has a test too, but takes effect without a reload.
    tests = (it.restore.get("validate") for it in others if it.restore.get("activate") != "none")
    test = next(filter(None, tests), "[]")
    return ServiceFiles(
        certificates=tuple(dict.fromkeys(certificates)),
        unloaded=tuple(it.name for it in others if not it.is_loaded),
        loaded=tuple(
            (part.name, part.content)
            for part in others
            if part.is_loaded and part.kind is ChangeKind.CONFIG
        ),
        validate=tuple(json.loads(test)),
        validated=tuple(it.name for it in others if it.restore.get("validate") == test),
        chosen_by=tuple(
            (it.name, it.chosen_by) for it in own if it.chosen_by and it.name in certificates
        ),
        revision=hash(frozenset((it.name, it.content, it.is_loaded) for it in own)),
    )
