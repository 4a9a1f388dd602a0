"""The manifest format of the first release, needed for the digests of clusters that it created."""

import msgspec

from engine.core.codec import digest_of, encode
from engine.core.types import Digest


class _Service(msgspec.Struct):
    name: str
    kind: str
    release: str
    stateful: bool


class _Call(msgspec.Struct):
    caller: str
    callee: str
    protocol: str


class _Slo(msgspec.Struct):
    subject: str
    availability_permille: int
    latency_ms: int
    hold_ms: int


class _Manifest(msgspec.Struct):
    name: str
    slo: _Slo = msgspec.field(name="objective")
    service: tuple[_Service, ...]
    call: tuple[_Call, ...]
    drillable: bool


def first_digest(manifest: object) -> Digest:
    """Return the digest of ``manifest`` as the first release computed it, ignoring newer fields."""
    return digest_of("manifest", encode(msgspec.convert(manifest, _Manifest, from_attributes=True)))
