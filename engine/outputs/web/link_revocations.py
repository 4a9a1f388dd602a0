"""Counts how often each person's links were revoked. A link's signature covers that count.

Revoking an operator's key counts, and so does ``notify link NAME --revoke``.
"""

from collections import Counter
from itertools import pairwise
from pathlib import Path

import msgspec
import structlog

from engine.consensus.cluster.genesis import read as read_genesis
from engine.consensus.ledger.epoch_file import read_epoch_configs
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import replace_file
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Verifier

MAX_FILE_BYTES = 1 << 20
"""Room for about ten thousand names."""
_REPAIR = "delete it together with links.key, which revokes all links"

log = structlog.get_logger()


class LinkRevocations:
    """The revocations of one instance. The files are read again only after they have changed."""

    def __init__(self, paths: DataPaths) -> None:
        self._paths = paths
        self._file = paths.links_key.with_name("revoked-links.json")
        self._version: object = None
        self._counts: Counter[str] = Counter()

    def count(self, person: str) -> int | None:
        """Return how often the person's links were revoked, or None if that cannot be read."""
        try:
            version = (_version_of(self._file), _version_of(self._paths.epoch_configs))
            if version != self._version:
                self._counts = self._revoked_by_name() + self._revoked_operators()
                self._version = version
        except (OSError, Malformed) as error:
            log.warning("link_revocations_not_readable", why=str(error))
            return None
        return self._counts[person.casefold()]

    def revoke(self, person: str) -> None:
        """Invalidate all existing links of ``person``. Raise ``OSError`` or ``Malformed`` on failure."""
        counts = self._revoked_by_name() + Counter([person.casefold()])
        # The directory is private, and the notifier must be able to read a file that root wrote.
        replace_file(self._file, msgspec.json.encode(dict(counts)), mode=0o644, durable=True)

    def _revoked_by_name(self) -> Counter[str]:
        try:
            data = read_bounded_bytes(self._file, MAX_FILE_BYTES, _REPAIR)
            return Counter(msgspec.json.decode(data, type=dict[str, int]))
        except FileNotFoundError:
            return Counter()
        except msgspec.DecodeError:
            raise Malformed(f"{self._file} is damaged; {_REPAIR}") from None

    def _revoked_operators(self) -> Counter[str]:
        if not self._paths.epoch_configs.exists():
            return Counter()
        genesis = read_genesis(self._paths.genesis)
        epochs = read_epoch_configs(self._paths.epoch_configs, genesis, Ed25519Verifier())
        return Counter(
            name.casefold()
            for before, after in pairwise(epochs)
            for name in before.operators.keys() - after.operators.keys()
        )


def _version_of(path: Path) -> tuple[int, ...]:
    try:
        found = path.stat()
    except FileNotFoundError:
        return ()
    return found.st_ino, found.st_mtime_ns, found.st_size
