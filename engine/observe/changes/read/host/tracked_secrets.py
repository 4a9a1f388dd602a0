"""Finds the secrets in the settings files of a commit, so that a git undo can ask before it restores one."""

import hashlib
import io
import re
from collections.abc import Mapping
from pathlib import PurePosixPath

from engine.core.redaction.names import is_secret_file
from engine.core.types import ChangeKind
from engine.observe.changes.access.git import Git
from engine.observe.changes.host import references
from engine.observe.changes.masking import secrets_in
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.read.host.git import LISTING_TIMEOUT_S

MAX_FILES = 64
MAX_FILE_BYTES = 32 << 10
"""Together, the two limits keep the search of a new commit to a few seconds."""
_NOT_DEPLOYED = re.compile(
    r"(?:^|/)(?:tests?|spec|fixtures|examples?|docs?|locales?|lang|translations|vendor|\.github)/"
    r"|-lock\.\w+$"
)
_CODE_SUFFIXES = (".py", ".php", ".js", ".mjs", ".ts", ".rb", ".go", ".java", ".rs", ".exs")
_LITERAL_VALUE = re.compile(rb"""[=:,>|]\s*['"][^'"]+['"]\s*(?:[,;)}#/]|$)""")
"""Only such a line of code can hold a secret. Other lines merely mention one."""
_SETTINGS_HINT = re.compile(r"(?i)conf|settings|app|\.ht")
"""Spares most paths of a large repository the slower comparison with each pattern."""


def tracked_secrets(checkout: str, blobs: Mapping[str, str]) -> dict[str, list[str]]:
    """Return the digests of the secrets in each settings file. ``blobs`` has git's ids by path.

    Raises:
        OSError: git failed.
    """
    ranked = sorted(
        filter(_is_settings, blobs),
        key=lambda it: (not references.is_variables_file(it), it.count("/"), it),
    )
    contents = _read_blobs(checkout, {blobs[it] for it in ranked[:MAX_FILES]})
    return {
        it: _digests(it, contents[blobs[it]]) for it in ranked[:MAX_FILES] if blobs[it] in contents
    }


def _is_settings(path: str) -> bool:
    if _NOT_DEPLOYED.search(path) or not references.may_be_settings(f"./{path}"):
        return False
    if references.is_variables_file(path) or path.endswith(references.SETTINGS_SUFFIXES):
        return True
    if is_secret_file(path) and PurePosixPath(path).suffix in ("", ".json", ".key", ".pem"):
        return True
    return bool(_SETTINGS_HINT.search(path)) and any(
        map(PurePosixPath(path).match, references.APPLICATION_SETTINGS)
    )


def _read_blobs(checkout: str, ids: set[str]) -> dict[str, bytes]:
    """Return the contents of those objects that exist and are within the size limit."""
    if not ids:
        return {}
    git = Git(checkout, timeout_s=LISTING_TIMEOUT_S)
    listing = git.run("cat-file", "--batch-check", stdin="\n".join((*ids, "")).encode())
    rows = (it.split() for it in listing.splitlines())
    sizes = {it[0]: int(it[2]) for it in rows if it[2:] and int(it[2]) <= MAX_FILE_BYTES}
    output = io.BytesIO(git.run("cat-file", "--batch", stdin=b"\n".join((*sizes, b""))))
    contents: dict[str, bytes] = {}
    for name, size in sizes.items():
        output.readline()
        contents[name.decode()] = output.read(size + 1)[:size]
    return contents


def _digests(path: str, content: bytes) -> list[str]:
    """Outside files of variables only certain secrets count, or most edits of code would need approval."""
    has_variables = references.is_variables_file(path)
    if path.endswith(_CODE_SUFFIXES):
        content = b"\n".join(filter(_LITERAL_VALUE.search, content.splitlines()))
    part = Part(
        service="",
        kind=ChangeKind.CONFIG,
        name=path,
        content=content,
        format=ContentFormat.VARIABLES if has_variables else ContentFormat.TEXT,
    )
    found = secrets_in(part, only_certain=not has_variables)
    return sorted(hashlib.sha256(repr(it).encode()).hexdigest()[:16] for it in found)


def has_secret(path: str, content: bytes) -> bool:
    """Check whether a file of a checkout is a settings file with a secret."""
    return _is_settings(path) and bool(_digests(path, content[:MAX_FILE_BYTES]))
