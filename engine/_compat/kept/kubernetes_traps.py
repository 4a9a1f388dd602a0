"""Lines of settings by which well-known programs end since one of their releases no longer knows them (pure).

Whoever updates a program and keeps its settings meets them again and again.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

_TAG = re.compile(r"(?:^|/)([^/:@]+):v?(\d{1,4})(?:\.(\d{1,4}))?")


class _Trap(NamedTuple):
    program: str
    """A part of the names of its images."""
    since: tuple[int, int]
    """The first release that ends by it."""
    file: str
    """How its settings are called."""
    line: re.Pattern[str]


def _lines(pattern: str) -> re.Pattern[str]:
    return re.compile(rf"(?m)^[ \t]*(?:{pattern})")


_COREFILE = r"Corefile|\.server|\.override"
_JAVA = r"[A-Z_]*(?:JAVA|JVM|OPTS)[A-Z_]*"
_TRAPS = (
    _Trap("coredns", (0, 0), _COREFILE, _lines(r"(?:forward|proxy)(?:[ \t]+\S+)?$")),
    _Trap("coredns", (1, 5), _COREFILE, _lines(r"proxy[ \t]")),
    _Trap("coredns", (1, 6), _COREFILE, _lines(r"resyncperiod\b")),
    _Trap("coredns", (1, 7), _COREFILE, _lines(r"federation\b")),
    _Trap("coredns", (1, 8), _COREFILE, _lines(r"upstream\b")),
    _Trap("mysql", (8, 0), r"\.cnf", _lines(r"query_cache_|innodb_(?:file_format|large_prefix)")),
    _Trap("mysql", (8, 0), r"\.cnf", _lines(r"sql[_-]mode.*NO_AUTO_CREATE_USER")),
    _Trap("postgres", (13, 0), r"postgres\S*\.conf", _lines(r"wal_keep_segments")),
    _Trap("postgres", (15, 0), r"postgres\S*\.conf", _lines(r"stats_temp_directory")),
    _Trap("elasticsearch", (8, 0), r"elasticsearch\.ya?ml", _lines(r"discovery\.zen\.")),
    _Trap(
        "elasticsearch", (8, 0), r"elasticsearch\.ya?ml", _lines(r"node\.(?:master|data|ingest):")
    ),
    _Trap(
        "kibana", (8, 0), r"kibana\.ya?ml", _lines(r"elasticsearch\.url:|xpack\.security\.enabled:")
    ),
    _Trap("haproxy", (2, 1), r"haproxy\.cfg", _lines(r"(?:req|rsp)i?(?:rep|add|del|deny)\b")),
    _Trap("loki", (3, 0), r"\.ya?ml", _lines(r"max_transfer_retries:|enforce_metric_name:")),
    _Trap("loki", (3, 0), r"\.ya?ml", _lines(r"max_look_back_period:")),
    _Trap(
        "opentelemetry-collector",
        (0, 111),
        r"\.ya?ml|relay|config",
        re.compile(r"(?m)^exporters:[ \t]*\n(?:[ \t]+.*\n)*?[ \t]+logging:"),
    ),
    _Trap(
        "jdk", (11, 0), _JAVA, re.compile(r"(?<!\S)-XX:\+Use(?:CGroupMemoryLimitForHeap|ParNewGC)")
    ),
    _Trap("jdk", (15, 0), _JAVA, re.compile(r"(?<!\S)-XX:\+UseConcMarkSweepGC")),
    _Trap("nginx", (1, 25), r"\.conf", _lines(r"ssl[ \t]+on;")),
)


def trips(key: str, text: str, images: Iterable[str]) -> bool:
    """Whether a file has such a line, for the release that its program has as far as that is known."""
    found = list(filter(None, map(_TAG.search, images)))
    return any(
        re.search(rf"(?:{it.file})$", key)
        and it.line.search(text)
        and all(_release(one) >= it.since for one in found if it.program in one[1])
        for it in _TRAPS
    )


def _release(tag: re.Match[str]) -> tuple[int, int]:
    return int(tag[2]), int(tag[3] or 0)
