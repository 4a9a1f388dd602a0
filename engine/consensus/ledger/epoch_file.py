"""The file with a cluster's epoch configurations and their proofs. The file itself is untrusted.

A process that follows the log writes it. Other readers verify it from the genesis onward: operator
commands, the verifier of a single certificate, and a restarting actuator.
"""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee, Refused
from engine.consensus.effects import Began
from engine.consensus.epoch_proof import succeeding
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.signing import Verifier

CHARTERS = "charters.json"
"""Name of the file, which is stored next to ``genesis.json``."""

_json = msgspec.json.Decoder(tuple[Began, ...])


def write_charters(path: Path, beginnings: Sequence[Began]) -> None:
    """Atomically write the epoch configurations with their proofs."""
    replace_file(path, msgspec.json.format(msgspec.json.encode(tuple(beginnings)), indent=2))


def read_beginnings(path: Path) -> tuple[Began, ...]:
    """Read the epoch proofs without verifying them. Return none if the file does not exist.

    Raises:
        Malformed: The file is invalid. The message gives the file and the fix.
    """
    try:
        return _json.decode(path.read_bytes())
    except FileNotFoundError:
        return ()
    except (OSError, msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(
            f"{path}: no charters: {error}; remove it, the engine writes it anew"
        ) from None


def read_charters(path: Path, genesis: Genesis, verifier: Verifier) -> Sequence[Genesis]:
    """Return the genesis followed by the verified epoch configurations in the file.

    Raises:
        Malformed: The file or one of its proofs is invalid.
    """
    return [genesis, *(began.charter for began in read_proved(path, genesis, verifier))]


def read_proved(path: Path, genesis: Genesis, verifier: Verifier) -> Sequence[Began]:
    """Read the epoch proofs, and verify each against the quorum of the preceding epoch.

    Raises:
        Malformed: The file or one of its proofs is invalid.
    """
    committee = Committee(genesis, verifier)
    found = []
    for began in read_beginnings(path):
        try:
            committee = succeeding(began, committee)
        except Refused as error:
            raise Malformed(
                f"{path}: epoch {began.charter.epoch}: {error}; remove it, the engine writes it anew"
            ) from None
        found.append(began)
    return found


def fleet_in_force(
    path: Path, genesis: Genesis, founding: Manifest, verifier: Verifier
) -> Manifest:
    """Return the fleet of the newest epoch in ``path``, or ``founding`` if it is unchanged or unreadable."""
    try:
        newest = read_charters(path, genesis, verifier)[-1]
    except Malformed:
        return founding
    return amendments_of(newest).fleet_in(founding)
