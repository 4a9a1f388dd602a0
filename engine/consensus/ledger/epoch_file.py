"""The file with a cluster's epoch configurations and their proofs. The file itself is untrusted.

A process that follows the log writes it. Other readers verify it from the genesis onward: operator
commands, the verifier of a single certificate, and a restarting actuator.
"""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.epoch_history import StoredEpoch, expand_epoch, shorten_epoch
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.effects import EpochStartProof
from engine.consensus.epoch_proof import next_committee
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.signing import Verifier

EPOCHS_FILE_NAME = "charters.json"
"""Name of the file, which is stored next to ``genesis.json``."""


class _StoredProof(
    msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, tag="began"
):
    """An ``EpochStartProof`` whose configuration may be a difference from the previous one."""

    charter: StoredEpoch
    proof: tuple[bytes, ...]


_json = msgspec.json.Decoder(tuple[_StoredProof, ...])


def write_epoch_proofs(path: Path, beginnings: Sequence[EpochStartProof]) -> None:
    """Atomically write the epoch configurations with their proofs."""
    previous = (None, *(it.charter for it in beginnings))
    lines = (
        msgspec.json.encode(_StoredProof(shorten_epoch(it.charter, before), it.proof))
        for it, before in zip(beginnings, previous, strict=False)
    )
    text = b",\n".join(msgspec.json.format(it, indent=0) for it in lines)
    replace_file(path, b"[\n" + text + b"\n]\n")


def read_unverified_epoch_proofs(path: Path) -> tuple[EpochStartProof, ...]:
    """Read the epoch configurations and their quorum signatures, without verifying them.

    Return an empty tuple if the file does not exist.

    Raises:
        Malformed: The file is invalid. The message gives the file and the fix.
    """
    try:
        found: list[EpochStartProof] = []
        for it in _json.decode(path.read_bytes()):
            charter = expand_epoch(it.charter, found[-1].charter if found else None)
            found.append(EpochStartProof(charter, it.proof))
        return tuple(found)
    except FileNotFoundError:
        return ()
    except (OSError, Malformed, msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(
            f"{path}: invalid epoch configurations: {error}. Remove the file, and the "
            "engine will write it again."
        ) from None


def read_epoch_configs(path: Path, genesis: Genesis, verifier: Verifier) -> Sequence[Genesis]:
    """Return the genesis followed by the verified epoch configurations in the file.

    Raises:
        Malformed: The file or one of its proofs is invalid.
    """
    return [
        genesis,
        *(began.charter for began in read_verified_epoch_proofs(path, genesis, verifier)),
    ]


def read_verified_epoch_proofs(
    path: Path, genesis: Genesis, verifier: Verifier
) -> Sequence[EpochStartProof]:
    """Read the epoch proofs, and verify each against the quorum of the preceding epoch.

    Raises:
        Malformed: The file or one of its proofs is invalid.
    """
    committee = Committee(genesis, verifier)
    found = []
    for began in read_unverified_epoch_proofs(path):
        try:
            committee = next_committee(began, committee)
        except FrameRejected as error:
            raise Malformed(
                f"{path}: epoch {began.charter.epoch}: {error}. Remove the file, and the "
                "engine will write it again."
            ) from None
        found.append(began)
    return found


def effective_fleet(
    path: Path, genesis: Genesis, founding: Manifest, verifier: Verifier
) -> Manifest:
    """Return the fleet manifest of the newest epoch in the given file of epoch configurations.

    Return the given initial manifest if the fleet never changed or the file is unreadable.
    """
    try:
        newest = read_epoch_configs(path, genesis, verifier)[-1]
    except Malformed:
        return founding
    return amendments_of(newest).fleet_in(founding)
