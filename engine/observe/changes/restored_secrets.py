"""Finds the secrets to which an undo would give an earlier value, and those that it would remove. No I/O.

A secret may have been rotated or removed because it leaked, so such an undo needs approval.
"""

import json

from engine.core.types import ChangeKind
from engine.observe.changes.masking import secrets_in
from engine.observe.changes.observer import ContentFormat, Part

_WITHOUT_SECRETS = frozenset(
    {ChangeKind.RELEASE, ChangeKind.PACKAGE, ChangeKind.SCHEMA, ChangeKind.ARGO_CD, ChangeKind.FLUX}
)


def restored_secrets(current: Part | None, saved: Part | None) -> list[str]:
    """Return the names of the variables, files or Secrets whose secrets in ``saved`` are not current.

    None stands for a part that does not exist.
    """
    if current and saved and "secrets" in current.restore and "secrets" in saved.restore:
        return _tracked_files(current, saved)
    if saved is None or saved.kind in _WITHOUT_SECRETS:
        return []
    if current is not None and current.content == saved.content:
        return []
    if saved.kind is ChangeKind.HELM:
        then, now = _helm_secrets(saved), _helm_secrets(current)
        return [name for name, digest in then.items() if now.get(name) != digest]
    if _is_opaque(saved):
        return [saved.name]
    live = secrets_in(current, other=saved) if current is not None else set[tuple[str, str]]()
    names, values = {name for name, _ in live}, {value for _, value in live}
    # A value that is still in use under another name was only renamed.
    lost = {
        name
        for name, it in secrets_in(saved, other=current) - live
        if name in names or it not in values
    }
    if saved.format is ContentFormat.VARIABLES:
        return sorted(it or saved.name for it in lost)
    return [saved.name] if lost else []


def removes_credential(current: Part | None, saved: Part | None) -> bool:
    """Check whether an undo would remove a new password, such as ``requirepass``, without a replacement."""
    if current is None or current.kind in _WITHOUT_SECRETS | {
        ChangeKind.HELM,
        ChangeKind.CERTIFICATE,
    }:
        return False
    if _is_opaque(current) or (saved and saved.content == current.content):
        return False
    now = secrets_in(current, only_certain=True, other=saved)
    then = (
        secrets_in(saved, only_certain=True, other=current)
        if saved and now
        else set[tuple[str, str]]()
    )
    return len(now) > len(then)


def _tracked_files(current: Part, saved: Part) -> list[str]:
    """Return the files of a git checkout that would get an earlier secret. A file may have moved."""
    now: dict[str, list[str]] = json.loads(current.restore["secrets"])
    then: dict[str, list[str]] = json.loads(saved.restore["secrets"])
    moved = [it for path in now.keys() - then.keys() for it in now[path]]
    lost = (path for path, it in then.items() if not set(it).issubset(now.get(path, moved)))
    return sorted(f"{saved.name}/{it}".encode(errors="replace").decode() for it in lost)


def _is_opaque(part: Part) -> bool:
    """Check whether a part counts as one secret. A binary file may be a key store."""
    return part.format is ContentFormat.SECRET or b"\0" in part.content


def _helm_secrets(release: Part | None) -> dict[str, str]:
    """Return the digest of each Secret that a Helm release deploys, by kind and name."""
    try:
        digests: dict[str, str] = dict(json.loads(release.content)) if release else {}
    except ValueError, TypeError:
        return {}
    return {name: it for name, it in digests.items() if name.startswith("Secret ")}
