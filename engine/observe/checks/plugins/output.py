"""Parses the output of a Nagios plugin. No I/O.

The format is that of https://www.monitoring-plugins.org/doc/guidelines.html#PLUGOUTPUT, with the
further lines that https://assets.nagios.com/downloads/nagioscore/docs/nagioscore/4/en/pluginapi.html describes.
"""

import math
import re
from collections.abc import Iterator
from itertools import islice
from typing import NamedTuple

from engine.observe.checks.model import MAX_MEASUREMENTS, Measurement

MAX_PARSED_CHARS = 8 << 10
"""Nagios reads as much."""
MAX_LABEL_CHARS, MAX_FIELD_CHARS = 80, 40
_ITEM = re.compile(r"(?<!\S)(?:'((?:[^']|''){1,200})'|([^\s'=]+))=(\S*)")
_VALUE = re.compile(r"([-+]?(?:\d+(?:[.,]\d*)?|[.,]\d+)(?:[eE][-+]?\d+)?)(\D*)")


class PluginOutput(NamedTuple):
    """What a plugin has printed."""

    status: str
    """The first line."""
    lines: tuple[str, ...]
    measurements: tuple[Measurement, ...]


def parse_output(text: str) -> PluginOutput:
    """Split a plugin's output into its text and its performance data. An invalid item is left out."""
    first, _, rest = text[:MAX_PARSED_CHARS].lstrip("\ufeff \r\n").partition("\n")
    status, _, data = first.partition("|")
    long_text, _, more_data = rest.partition("|")
    lines = tuple(filter(None, map(_printable, long_text.splitlines())))
    measurements = islice(_measurements(f"{data}\n{more_data}"), MAX_MEASUREMENTS)
    return PluginOutput(_printable(status), lines, tuple(measurements))


def _printable(text: str) -> str:
    return "".join(it if it.isprintable() else " " for it in text).strip()


def _measurements(data: str) -> Iterator[Measurement]:
    for quoted, bare, fields in _ITEM.findall(data):
        number, *limits = (_printable(it)[:MAX_FIELD_CHARS] for it in f"{fields};;".split(";"))
        found = _VALUE.fullmatch(number)
        # A plugin that follows the locale prints a decimal comma.
        if found and math.isfinite(value := float(found[1].replace(",", "."))):
            label = _printable(quoted.replace("''", "'") or bare)[:MAX_LABEL_CHARS]
            yield Measurement(label, value, found[2], warning=limits[0], critical=limits[1])
