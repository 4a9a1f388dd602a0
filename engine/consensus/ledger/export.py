"""The canonical ledger export: JSON Lines, with identical bytes for identical ledgers.

The first line is the genesis, followed by each entry with the ledger's running hash. The last line
is the seal, a quorum's signed proof of where the ledger ends.
"""

import base64
import json
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.consensus.cluster.genesis import Genesis, genesis_rejection_reason
from engine.consensus.commit_certificate import Seal
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.core.codec import Malformed, decode, encode
from engine.core.io.files import replace_file
from engine.core.signing import Ed25519Verifier
from engine.core.types import LedgerEntry

MAX_LINE = 2 << 20
"""Maximum line length. An entry has at most a megabyte, and base64 adds a third."""


class Export(NamedTuple):
    """A complete, unverified ledger in memory."""

    genesis: Genesis
    entries: tuple[LedgerEntry, ...]
    seal: Seal | None


class LedgerStream:
    """An unverified ledger that is read incrementally, one page at a time."""

    def __init__(self, genesis: Genesis, parts: Callable[[], Iterator[LedgerEntry | Seal]]) -> None:
        """Create a ledger stream that is read by calling the given function.

        Each call must yield all entries from the start, followed by the proof of the ledger's end
        (``Seal``) if there is one.
        """
        self.genesis = genesis
        self._parts = parts
        self.count = 0
        """Number of entries read in the latest iteration."""
        self.seal: Seal | None = None
        """The seal, which is available once all entries have been read."""

    def __iter__(self) -> Iterator[LedgerEntry]:
        """Yield all entries in order.

        Raises:
            Malformed: The ledger is corrupt at the current position.
        """
        self.count, self.seal = 0, None
        for part in self._parts():
            if isinstance(part, Seal):
                self.seal = part
            else:
                self.count += 1
                yield part

    def whole(self) -> Export:
        """Read the whole ledger into memory.

        Raises:
            Malformed: The ledger is corrupt.
        """
        return Export(self.genesis, tuple(self), self.seal)


def stream_from_export(export: Export) -> LedgerStream:
    """Return a ``LedgerStream`` that reads from a ledger that is already in memory."""
    seal = () if export.seal is None else (export.seal,)
    return LedgerStream(export.genesis, lambda: iter((*export.entries, *seal)))


def export_lines(
    genesis: Genesis, entries: Iterable[LedgerEntry], seal: Seal | None
) -> Iterator[str]:
    """Yield a ledger as JSON Lines: the genesis, each entry, and the proof of its end (``seal``)."""
    yield _genesis_line(genesis)
    epochs = Epochs(Committee(genesis, Ed25519Verifier()))
    for entry in entries:
        yield _entry_line(entry, epochs)
    if seal is not None:
        yield _line({"seal": _text(encode(seal))})


def _genesis_line(genesis: Genesis) -> str:
    return _line({"genesis": _text(encode(genesis)), "cluster": genesis.cluster.hex()})


def _entry_line(entry: LedgerEntry, epochs: Epochs) -> str:
    """Return the JSON line for a ledger entry, after updating the epoch tracker with that entry."""
    epochs.take(entry)
    return _line(
        {
            "sequence_number": entry.sequence_number,
            "entry": _text(encode(entry)),
            "chain": epochs.head[1].hex(),
        }
    )


def export_to(path: Path, written: LedgerStream) -> None:
    """Atomically write an export of the given ledger to ``path``.

    Raises:
        Malformed: The ledger is corrupt.
    """

    def lines() -> Iterator[bytes]:
        for line in export_lines(written.genesis, written, None):
            yield line.encode()
        if written.seal is not None:
            yield _line({"seal": _text(encode(written.seal))}).encode()

    replace_file(path, lines())


def open_export(path: Path) -> LedgerStream:
    """Open an exported ledger for reading line by line.

    Raises:
        Malformed: The file does not start with the cluster's initial configuration (genesis). The
            message gives the file and the line.
    """

    def parts() -> Iterator[Genesis | LedgerEntry | Seal]:
        try:
            with path.open(encoding="ascii", newline="") as file:
                yield from _parts_of(iter(lambda: file.readline(MAX_LINE + 1), ""))
        except (OSError, UnicodeDecodeError) as error:
            raise Malformed(f"{path}: cannot read the export: {error}") from None
        except Malformed as error:
            raise Malformed(f"{path}: {error}; export the ledger again") from None

    return _opened(parts)


def _opened(parts: Callable[[], Iterator[Genesis | LedgerEntry | Seal]]) -> LedgerStream:
    genesis = next(parts())
    assert isinstance(genesis, Genesis), "an export starts with the genesis"
    return LedgerStream(genesis, lambda: (it for it in parts() if not isinstance(it, Genesis)))


def _parts_of(lines: Iterable[str]) -> Iterator[Genesis | LedgerEntry | Seal]:
    """Parse the lines of an exported ledger. Yield its genesis, its entries and the proof of its end."""
    epochs: Epochs | None = None
    is_sealed = False
    for number, line in enumerate(lines, 1):
        where = f"line {number}"
        if is_sealed:
            raise Malformed(f"{where}: unexpected data after the seal, which must be the last line")
        fields = _fields(line, where)
        part: Genesis | LedgerEntry | Seal
        if epochs is None:
            part = _decoded(fields, "genesis", Genesis, where)
            objection = genesis_rejection_reason(part)
            if objection:
                raise Malformed(f"{where}: {objection}")
            epochs, due = Epochs(Committee(part, Ed25519Verifier())), _genesis_line(part)
        elif "entry" in fields:
            part = _decoded(fields, "entry", LedgerEntry, where)
            if not 1 <= part.sequence_number < 1 << 62:
                raise Malformed(f"{where}: entry number {part.sequence_number} is out of range")
            due = _entry_line(part, epochs)
        else:
            part = _decoded(fields, "seal", Seal, where)
            is_sealed, due = True, _line({"seal": _text(encode(part))})
        # The human-readable fields must exactly match the encoded data next to them.
        if line != due:
            raise Malformed(f"{where}: the readable fields do not match the encoded data")
        yield part
    if epochs is None:
        raise Malformed("line 1: the genesis is missing")


def _line(fields: dict[str, str | int]) -> str:
    return json.dumps(fields, separators=(",", ":")) + "\n"


def _text(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _fields(line: str, where: str) -> dict[str, str | int]:
    if len(line) > MAX_LINE:
        raise Malformed(f"{where}: longer than {MAX_LINE} characters")
    try:
        return msgspec.json.decode(line, type=dict[str, str | int])
    except msgspec.DecodeError as error:
        raise Malformed(f"{where}: {error}") from None


def _decoded[T](fields: dict[str, str | int], name: str, kind: type[T], where: str) -> T:
    try:
        return decode(base64.b64decode(str(fields[name]), validate=True), kind)
    except KeyError:
        raise Malformed(f"{where}: the {name} is missing") from None
    except ValueError as error:
        raise Malformed(f"{where}: the {name} is damaged: {error}") from None
