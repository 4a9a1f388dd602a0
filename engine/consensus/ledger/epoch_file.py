"""The file with a cluster's epoch configurations and their proofs. The file itself is untrusted.

A process that follows the log writes it. Other readers verify it from the genesis onward: operator
commands, the verifier of a single certificate, and a restarting actuator.
"""

import math
from collections.abc import Sequence
from pathlib import Path

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.epoch_history import (
    RECENT_EPOCHS,
    StoredEpoch,
    append_and_prune,
    differ_only_in_workloads,
    expand_epoch,
    may_skip_to,
    shorten_epoch,
)
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.effects import EpochStartProof
from engine.consensus.epoch_proof import next_committee
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.io.shared_files import read_file
from engine.core.signing import Verifier
from engine.observe.fleet.manifest import Manifest

EPOCHS_FILE_NAME = "charters.json"
"""Name of the file, which is stored next to ``genesis.json``."""


class _StoredProof(
    msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, tag="began"
):
    """An ``EpochStartProof`` whose configuration may be a difference from the previous one."""

    epoch_config: StoredEpoch = msgspec.field(name="charter")
    proof: tuple[bytes, ...]


_INVALID = (OSError, Malformed, msgspec.DecodeError, UnicodeDecodeError, RecursionError)
_json = msgspec.json.Decoder(tuple[_StoredProof, ...])


def write_epoch_proofs(path: Path, beginnings: Sequence[EpochStartProof]) -> None:
    """Atomically write the epoch configurations with their proofs."""
    replace_file(path, encode_epoch_proofs(beginnings))


def encode_epoch_proofs(proofs: Sequence[EpochStartProof], max_bytes: float = math.inf) -> bytes:
    """Encode successive epochs with their proofs, and stop once the result exceeds ``max_bytes``."""
    lines, size, previous = list[bytes](), 0, None
    for it in proofs:
        stored = _StoredProof(shorten_epoch(it.epoch_config, previous), it.proof)
        lines.append(msgspec.json.format(msgspec.json.encode(stored), indent=0))
        size, previous = size + len(lines[-1]), it.epoch_config
        if size > max_bytes:
            break
    return b"[\n" + b",\n".join(lines) + b"\n]\n"


def append_epoch_proofs(path: Path, data: bytes) -> None:
    """Add encoded epochs to the file, in place of any that it has from the first of them on.

    Raises:
        Malformed: The file or ``data`` is invalid, or epochs are missing between the two.
    """
    try:
        new = _decode(data)
    except _INVALID as error:
        raise Malformed(f"invalid epoch configurations: {error}") from None
    if not new:
        return
    first = new[0].epoch_config
    stored = read_unverified_epoch_proofs(path) if first.epoch > 1 else ()
    known = [it for it in stored if it.epoch_config.epoch < first.epoch]
    is_next = first.epoch == 1 + (known[-1].epoch_config.epoch if known else 0)
    if not (is_next or (known and may_skip_to(known[-1].epoch_config, first))):
        raise Malformed(f"{path}: the epochs before epoch {first.epoch} are missing")
    for it in new:
        add_epoch_proof(known, it)
    write_epoch_proofs(path, known)


def add_epoch_proof(proofs: list[EpochStartProof], proof: EpochStartProof) -> None:
    """Append the proof of a later epoch, and prune an old one that is no longer needed."""
    append_and_prune(proofs, proof, lambda it: it.epoch_config)


def newest_stored_epoch(path: Path) -> int:
    """Return the number of the file's last epoch, unverified, or 0 if it has none.

    Raises:
        Malformed: The file is invalid.
    """
    return max((it.epoch_config.epoch for it in read_unverified_epoch_proofs(path)), default=0)


def _decode(data: bytes) -> tuple[EpochStartProof, ...]:
    found: list[EpochStartProof] = []
    for it in _json.decode(data):
        epoch_config = expand_epoch(it.epoch_config, found[-1].epoch_config if found else None)
        add_epoch_proof(found, EpochStartProof(epoch_config, it.proof))
    return tuple(found)


def read_unverified_epoch_proofs(path: Path) -> tuple[EpochStartProof, ...]:
    """Read the epoch configurations and their quorum signatures, without verifying them.

    Return an empty tuple if the file does not exist.

    Raises:
        Malformed: The file is invalid. The message gives the file and the fix.
    """
    try:
        return _decode(read_file(path))
    except FileNotFoundError:
        return ()
    except _INVALID as error:
        raise Malformed(
            f"{path}: invalid epoch configurations: {error}. Remove the file, and the "
            "engine will write it again."
        ) from None


def read_epoch_configs(path: Path, genesis: Genesis, verifier: Verifier) -> Sequence[Genesis]:
    """Return the genesis followed by the verified epoch configurations in the file.

    Old epochs may be pruned, so look one up with ``find_epoch`` or ``keys_and_policy_in``.

    Raises:
        Malformed: The file or one of its proofs is invalid.
    """
    return [
        genesis,
        *(began.epoch_config for began in read_verified_epoch_proofs(path, genesis, verifier)),
    ]


def read_verified_epoch_proofs(
    path: Path, genesis: Genesis, verifier: Verifier
) -> Sequence[EpochStartProof]:
    """Read the epoch proofs, and verify each against the quorum of the preceding epoch.

    Formats before 5.2 keep every epoch. An old one that changes only workloads is not verified: it
    has the keys and the policy of a verified epoch, and authorizes no new action.

    Raises:
        Malformed: The file or one of its proofs is invalid.
    """
    found = list(read_unverified_epoch_proofs(path))
    for at, began in enumerate(found):
        previous = found[at - 1].epoch_config if at else genesis
        is_old = began.epoch_config.epoch == at + 1 <= len(found) - RECENT_EPOCHS
        is_unpruned = is_old and not may_skip_to(previous, began.epoch_config)
        if is_unpruned and differ_only_in_workloads(previous, began.epoch_config):
            continue
        try:
            next_committee(began, Committee(previous, verifier))
        except FrameRejected as error:
            raise Malformed(
                f"{path}: epoch {began.epoch_config.epoch}: {error}. Remove the file, and the "
                "engine will write it again."
            ) from None
    return found


def effective_fleet(
    path: Path, genesis: Genesis, bootstrap_fleet: Manifest, verifier: Verifier
) -> Manifest:
    """Return the fleet manifest of the newest epoch in the given file of epoch configurations.

    Return the given initial manifest if the fleet never changed or the file is unreadable.
    """
    try:
        newest = read_epoch_configs(path, genesis, verifier)[-1]
    except Malformed:
        return bootstrap_fleet
    return amendments_of(newest).fleet_in(bootstrap_fleet)
