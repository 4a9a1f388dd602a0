"""The simulated releases of the shop's services, some of which have deliberate bugs.

A release is a hook that runs before every request handler. The agents can see the name of the live
release, but must find its bug from the symptoms.
"""

import os
import time
import zlib
from collections.abc import Callable, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import IO

ReleaseHook = Callable[[str], object]
"""A function that takes the request ID. An exception from it fails the request."""

_REGIONS = ("eu", "uk", "us")
_CURRENCIES = {"eu": "EUR", "uk": "GBP", "us": "USD"}
_RATES: dict[str, dict[str, str | int]] = {
    "eu": {"currency": "EUR", "digits": 2},
    "uk": {"currency": "GBP", "digits": 2},
    "us": {"digits": 2},
}
_LAYOUTS = ("classic", "compact")
_LOCALES = {"eu": ("de_DE", 1), "uk": ("en_GB", 0), "us": ("en_US", 0)}
_COUPONS: dict[str, int | None] = {"eu": 0, "uk": None, "us": 5}
_SHARDS = ("0", "1", "b")
_TRAILS: list[IO[bytes]] = []
_ANSWERS: dict[str, bytes] = {}
_STOCKROOMS: dict[str, tuple[str, int] | None] = {
    "eu": ("rotterdam", 4),
    "uk": ("felixstowe", 2),
    "us": None,
}


def _region(request_id: str) -> str:
    return _REGIONS[zlib.crc32(request_id.encode()) % len(_REGIONS)]


def _plain(request_id: str) -> object:
    return request_id


def _currency_by_region(request_id: str) -> object:
    return _CURRENCIES[_region(request_id)]


def _rounding_by_rate(request_id: str) -> object:
    rate = _RATES[_region(request_id)]
    return rate["currency"], rate["digits"]


def _layout_of_cohort(request_id: str) -> object:
    return _LAYOUTS[zlib.crc32(request_id.encode()) % 3]


def _layout_for_all(request_id: str) -> object:
    return _LAYOUTS[len(request_id) % 2]


def _locale(request_id: str) -> object:
    name, _ = _LOCALES[_region(request_id)]
    return name


def _price_step(request_id: str) -> object:
    _, digits = _LOCALES[_region(request_id)]
    return 100 % (1 - digits)


def _discount(request_id: str) -> object:
    return _COUPONS.get(_region(request_id)) or 0


def _discount_total(request_id: str) -> object:
    return 100 - _COUPONS[_region(request_id)]  # type: ignore[operator]  # what 1.1.0 shipped


def _shard(request_id: str) -> object:
    return int(_SHARDS[zlib.crc32(request_id.encode()) % len(_SHARDS)])


def _shard_in_hex(request_id: str) -> object:
    return int(_SHARDS[zlib.crc32(request_id.encode()) % len(_SHARDS)], 16)


def _stockroom(request_id: str) -> object:
    stockroom = _STOCKROOMS[_region(request_id)]
    return stockroom[0]  # type: ignore[index]  # what 1.0.1 shipped


def _stockroom_or_any(request_id: str) -> object:
    stockroom = _STOCKROOMS[_region(request_id)]
    return stockroom[0] if stockroom else "any"


def _audit_hook(one_in: int) -> ReleaseHook:
    """Return a request hook that leaks a file descriptor once in every ``one_in`` requests.

    It simulates a buggy audit feature.
    """

    def step(request_id: str) -> object:
        if zlib.crc32(request_id.encode()) % one_in:
            return None
        trail = Path(os.devnull).open("wb", buffering=0)  # noqa: SIM115 -- what 1.3.0 shipped
        _TRAILS.append(trail)
        return trail.write(request_id.encode())

    return step


def _checksum_hook(milliseconds: int) -> ReleaseHook:
    """Return a hook that spends ``milliseconds`` of CPU time on a checksum, without failing."""

    def step(request_id: str) -> object:
        checksum, enough_s = 0, time.thread_time() + milliseconds / 1_000
        while time.thread_time() < enough_s:
            checksum = zlib.crc32(request_id.encode(), checksum)
        return checksum

    return step


def _caching_hook(kilobytes: int) -> ReleaseHook:
    """Return a hook that caches ``kilobytes`` for each request and never evicts anything."""

    def step(request_id: str) -> object:
        _ANSWERS[request_id] = request_id.encode() * (kilobytes * 1_024 // len(request_id))
        return _ANSWERS[request_id]

    return step


RELEASES: Mapping[str, Mapping[str, ReleaseHook]] = MappingProxyType(
    {
        "gateway": {
            "1.0.0": _plain,
            "1.0.1": _layout_for_all,
            "1.1.0": _locale,
            "1.2.0": _layout_of_cohort,
            "1.3.0": _audit_hook(5),
            "1.4.0": _checksum_hook(120),
        },
        "catalog": {
            "1.0.0": _plain,
            "1.0.1": _locale,
            "1.1.0": _price_step,
            "1.3.0": _audit_hook(6),
            "1.4.0": _checksum_hook(120),
        },
        "cart": {"1.0.0": _plain, "1.0.1": _discount, "1.1.0": _discount_total},
        "orders": {
            "1.0.0": _plain,
            "1.1.0": _shard_in_hex,
            "1.2.0": _shard,
            "1.3.0": _audit_hook(2),
            "1.4.0": _checksum_hook(180),
        },
        "payments": {
            "1.0.0": _plain,
            "1.0.1": _currency_by_region,
            "1.1.0": _rounding_by_rate,
            "1.5.0": _caching_hook(512),
        },
        "inventory": {
            "1.0.0": _plain,
            "1.0.1": _stockroom,
            "1.1.0": _stockroom_or_any,
            "1.5.0": _caching_hook(512),
        },
    }
)


def release_hook(service: str, release: str) -> ReleaseHook | None:
    """Return the function that simulates a release's behaviour on each request, or None if unknown."""
    return RELEASES.get(service, {}).get(release)
