"""Canonical series names, the same for all metric sources. No I/O."""

import zlib

from engine.observe.telemetry.records import MAX_SERIES

MAX_LABEL_CHARACTERS = 32
"""If a series name is too long, label values longer than this are shortened."""


class Unusable(ValueError):
    """One record is invalid. The other records in its request can still be used."""


def series_name(name: str, labels: dict[str, str]) -> str:
    """Return the canonical name ``name{a="b",c="d"}``, with sorted labels.

    Raises:
        Unusable: The name is longer than ``MAX_SERIES``, even with shortened label values.
    """
    text = _format_series(name, labels)
    if len(text) > MAX_SERIES:
        text = _format_series(name, {key: _shortened(value) for key, value in labels.items()})
    if len(text) > MAX_SERIES:
        raise Unusable(
            f"metric {name[:80]!r}: the name and labels have {len(text)} characters; the "
            f"limit is {MAX_SERIES}"
        )
    return text


def _format_series(name: str, labels: dict[str, str]) -> str:
    if not labels:
        return name
    inner = ",".join(f'{key}="{value}"' for key, value in sorted(labels.items()))
    return f"{name}{{{inner}}}"


def _shortened(value: str) -> str:
    """Shorten a long value to a prefix and a checksum, so that different series stay distinct."""
    if len(value) <= MAX_LABEL_CHARACTERS:
        return value
    return f"{value[: MAX_LABEL_CHARACTERS - 9]}~{zlib.crc32(value.encode()):08x}"
