"""Tracking of a service's process instances, and the IDs by which plans refer to them. No I/O."""

import hashlib

import msgspec

from engine.core.types import InstanceId
from engine.observe.platforms.observed_state import ObservedState
from engine.remediation.resources.bindings import LocalBinding

NUMBER_BYTES = 6
"""Digest bytes in a fencing number. 48 bits fit every wire format, and the same is used on AWS."""


class KnownInstance(msgspec.Struct, frozen=True):
    """The latest process instance of a service, whether or not it is still running."""

    run: str = ""
    pid: int = 0
    started_ms: int = 0
    release: str = ""
    alive: bool = False
    count: int = 0
    """Distinguishes instances with identical status output. It increases after each stop."""
    bound: str = ""
    """The identity of the service's binding when this instance was first seen."""

    @property
    def is_named(self) -> bool:
        """Whether the status output identifies the process, so that a restart is sure to change its ID."""
        return not self.run.startswith("says ")


def track_instance(
    known: KnownInstance | None, observed: ObservedState, binding: LocalBinding, now_ms: int
) -> KnownInstance:
    """Return the record of a service's latest process, updated with the result of the latest poll."""
    last = known or KnownInstance(bound=binding.identity)
    if not observed.alive and (not observed.started_ms or observed.started_ms == last.started_ms):
        return msgspec.structs.replace(last, alive=False)
    # Instances that exit between polls have no ID and count as one, so a plan stays valid
    # meanwhile.
    same = known is not None and observed.run == last.run and (last.alive or last.is_named)
    # The process has just exited or is not visible. Its start time is unreadable, but it is the
    # same instance.
    same = same or (observed.alive and not observed.started_ms and 0 < observed.pid == last.pid)
    if same:
        # No release is reported while a new one waits for the next start.
        release = observed.release or last.release
        return msgspec.structs.replace(last, alive=observed.alive, release=release)
    return KnownInstance(
        observed.run,
        observed.pid,
        observed.started_ms or now_ms,
        observed.release,
        observed.alive,
        last.count + 1,
        binding.identity,
    )


def instance_id_of(known: KnownInstance, binding: LocalBinding) -> InstanceId:
    """Return the ID by which a remediation plan refers to the given process of a service.

    The ID changes with the service's binding, so an approval expires if the commands that would run
    have changed.
    """
    if binding.is_numbered_by_pid and known.bound == binding.identity:
        number = known.pid
    else:
        count = binding.instance_count(known.count, is_named=known.is_named)
        number = _number(binding.identity, known.run, *count)
    return InstanceId(number, known.started_ms, known.release)


def _number(*parts: str) -> int:
    digest = hashlib.sha256(msgspec.json.encode(parts)).digest()
    return int.from_bytes(digest[:NUMBER_BYTES], "big")
