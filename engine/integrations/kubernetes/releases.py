"""Release names of Deployments, which change with the settings but not with a restart. No I/O."""

import hashlib
from collections.abc import Mapping
from typing import Any

import msgspec

from engine.integrations.kubernetes.diagnosis.state import Template
from engine.observe.platforms.status_parsing import MAX_RELEASE

RESTARTED = "kubectl.kubernetes.io/restartedAt"
DIGEST_DIGITS = 8


def release_of(template: Mapping[str, Any]) -> str:
    """Return a pod template's release name: the first image's tag and a hash of the template.

    Changed settings make a new release, but a restart does not. The tag alone is not enough,
    because tags can move: ``latest`` would be rolled back to itself.
    """
    plain = without_template_hash(template)
    metadata = dict(plain.get("metadata") or {})
    annotations = {
        k: v for k, v in (metadata.pop("annotations", None) or {}).items() if k != RESTARTED
    }
    if annotations:
        metadata["annotations"] = annotations
    metadata.pop("creationTimestamp", None)
    encoded = msgspec.json.encode({**plain, "metadata": metadata}, order="deterministic")
    digest = hashlib.sha256(encoded).hexdigest()[:DIGEST_DIGITS]
    containers = (template.get("spec") or {}).get("containers") or [{}]
    image = str(containers[0].get("image", "")).partition("@")[0].rpartition("/")[2]
    tag = image.partition(":")[2] or "latest"
    return f"{tag[: MAX_RELEASE - DIGEST_DIGITS - 1]}@{digest}"


def without_template_hash(template: Mapping[str, Any]) -> Template:
    """Return a ReplicaSet's template as it was in the Deployment, without the hash label."""
    metadata = dict(template.get("metadata") or {})
    labels = {k: v for k, v in (metadata.get("labels") or {}).items() if k != "pod-template-hash"}
    return {**template, "metadata": {**metadata, "labels": labels}}


def templates_differ(before: Mapping[str, Any], after: Mapping[str, Any]) -> bool:
    """Check whether two pod templates differ. A changed restart annotation counts as a difference."""
    return _plain(before) != _plain(after)


def _plain(template: Mapping[str, Any]) -> Template:
    plain = without_template_hash(template)
    # Some API versions write a null creation timestamp.
    metadata = {k: v for k, v in plain["metadata"].items() if k != "creationTimestamp"}
    return {**plain, "metadata": metadata}
