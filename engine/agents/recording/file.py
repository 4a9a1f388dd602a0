"""The file that holds all that is needed to replay an incident: JSON, compressed with xz."""

import lzma
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

import msgspec

from engine.agents.recording.inputs import INPUT_TYPES, Input, StoredInput
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.types import AgentId, Submission
from engine.migrations import stored_rows
from engine.observe.changes.model import Change
from engine.observe.fleet.manifest import Manifest
from engine.remediation.resources.bindings import Binding

SUFFIX = ".json.xz"
FORMAT = 1
MAX_BYTES = 256 << 20
"""The limit on the size of a recording before compression."""
_DECODERS = {name: msgspec.json.Decoder(kind) for name, kind in INPUT_TYPES.items()}


class RecordedEntry(msgspec.Struct, frozen=True, array_like=True):
    """A ledger entry without its signatures, with the time at which the engine received it."""

    at_ms: int
    number: int
    submissions: tuple[Submission, ...]


class RecordedInput(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One input of one agent, as JSON."""

    at_ms: int
    agent: AgentId
    kind: str
    value: msgspec.Raw

    @classmethod
    def of(cls, agent: AgentId, stored: StoredInput) -> RecordedInput:
        """Convert an input from the journal of ``agent``.

        Raises:
            DecodeError: This release cannot read the input.
        """
        value = msgspec.Raw(msgspec.json.encode(stored.decode()))
        return cls(stored.at_ms, agent, stored.kind, value)


class IncidentRecording(msgspec.Struct, frozen=True, kw_only=True):
    """What the agents received in one period, with the ledger up to the end of that period."""

    recording_format: Literal[1]
    release: str
    """The version of Incident Commander that made the recording."""
    start_ms: int
    """When the replayed agents begin to decide. Earlier inputs only give them their baselines."""
    end_ms: int
    genesis: Genesis
    rules: Rules
    manifest: Manifest
    resources: dict[str, Binding] = {}
    alerts_last_ms: int = 0
    is_demo: bool = False
    changes: tuple[Change, ...] = ()
    """The entries of the engine's change log. Unlike the agents' reports, they can have diffs."""
    ledger: tuple[RecordedEntry, ...] = ()
    """Oldest first. Entries that affect no decision are left out."""
    inputs: tuple[RecordedInput, ...] = ()
    """Oldest first."""

    def decoded_inputs(self) -> Iterator[tuple[int, AgentId, Input]]:
        """Yield each input with its time and its agent.

        Raises:
            Malformed: This release cannot read an input.
        """
        for it in self.inputs:
            try:
                value = stored_rows.migrated_input(it.kind, it.value)
                yield it.at_ms, it.agent, _DECODERS[it.kind].decode(value)
            except (KeyError, msgspec.DecodeError) as error:
                raise Malformed(
                    f"the input {it.kind[:40]!r} at {it.at_ms} is invalid: {error}"
                ) from None


class _Header(msgspec.Struct):
    recording_format: int


class _StoredChanges(msgspec.Struct):
    changes: tuple[msgspec.Raw, ...] = ()


def _migrated_changes(content: bytes) -> tuple[Change, ...]:
    stored = msgspec.json.decode(content, type=_StoredChanges).changes
    return tuple(msgspec.json.decode(stored_rows.migrated_change(it), type=Change) for it in stored)


def require_size(size_bytes: int) -> None:
    """Raise ``Malformed`` if a recording of this size is too large to be written."""
    if size_bytes > MAX_BYTES:
        raise Malformed(f"the recording exceeds {MAX_BYTES >> 20} MiB; export a shorter period")


def write_recording(path: Path, recording: IncidentRecording) -> None:
    """Store ``recording`` in a file that only its owner can read.

    Raises:
        Malformed: The recording is too large.
    """
    content = msgspec.json.encode(recording)
    require_size(len(content))
    replace_file(path, lzma.compress(content, preset=6), mode=0o600)


def read_recording(path: Path) -> IncidentRecording:
    """Read the recording in the file ``path``.

    Raises:
        Malformed: The file is missing, damaged, too large or from a newer release.
    """
    decompressor = lzma.LZMADecompressor(memlimit=MAX_BYTES)
    try:
        with path.open("rb") as file:
            content = file.read(MAX_BYTES + 1)
        if not content.lstrip().startswith(b"{"):  # A person may have unpacked and edited it.
            content = decompressor.decompress(content, MAX_BYTES + 1)
        if len(content) > MAX_BYTES:
            raise Malformed(f"{path}: the recording exceeds the limit of {MAX_BYTES >> 20} MiB")
        if (found := msgspec.json.decode(content, type=_Header).recording_format) > FORMAT:
            raise Malformed(f"{path}: the recording has format {found}; use a newer release")
        recording = msgspec.json.decode(content, type=IncidentRecording)
        return msgspec.structs.replace(recording, changes=_migrated_changes(content))
    except OSError as error:
        raise Malformed(f"{path}: {error.strerror}") from None
    except (lzma.LZMAError, msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(f"{path}: this is not a complete recording ({error})") from None
