"""Parses logrotate's configuration, and decides which files logrotate will delete in time. No I/O."""

import posixpath
import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import NamedTuple

MAX_INCLUDE_DEPTH = 4
MAX_RETENTION_DAYS = 400
"""A policy that keeps files for longer describes an archive, which is not deleted early."""

SOON_DAYS = 7
"""A copy is about to expire if it has at most this long left, and at most half of its time."""

_PERIOD_DAYS = {"hourly": 1 / 24, "daily": 1.0, "weekly": 7.0, "monthly": 31.0, "yearly": 366.0}
_SCRIPTS = frozenset({"prerotate", "postrotate", "firstaction", "lastaction", "preremove"})
_NOT_PLAIN = frozenset({"mail", "preremove", "shred", "extension", "addextension"})
"""With these options, logrotate does more than delete a file, or names it differently."""
_COMPRESSORS = {"bzip2": ".bz2", "xz": ".xz", "zstd": ".zst"}
_DIRECTIVE = re.compile(r"([a-z]+)[\s=]*(.*)")
_DATE_FIELDS = {"%Y": r"\d{4}", "%s": r"\d{10}"}


class RotationPolicy(NamedTuple):
    """One block of the configuration, with the global options that precede it."""

    patterns: tuple[str, ...]
    options: Mapping[str, str]

    def covers(self, log: str) -> bool:
        parts = log.split("/")
        return any(
            it.count("/") == log.count("/")
            and all(map(fnmatchcase, parts, it.split("/"), strict=False))
            for it in self.patterns
        )

    def expires(self, suffix: str) -> bool:
        """Check whether logrotate will delete the copy of a log that has this suffix, such as ``.3.gz``."""
        options = self.options
        try:
            count, first = int(options.get("rotate", 0)), int(options.get("start", 1))
            kept_days = [float(options["maxage"])] if "maxage" in options else []
        except ValueError:
            return False
        kept_days += [count * _PERIOD_DAYS.get(options.get("period", ""), 1)] * (count >= 0)
        if not kept_days or min(kept_days) > MAX_RETENTION_DAYS or _NOT_PLAIN & options.keys():
            return False
        if "compress" in options:
            program = posixpath.basename(options.get("compresscmd", ""))
            ending = options.get("compressext") or _COMPRESSORS.get(program, ".gz")
            is_delayed = suffix == f".{first}" or {"delaycompress", "dateext"} <= options.keys()
            if not (suffix.endswith(ending) or is_delayed):
                return False
            suffix = suffix.removesuffix(ending)
        if "dateext" in options:
            form = options.get("dateformat", "-%Y%m%d" + "%H" * (options.get("period") == "hourly"))
            date = re.sub(r"%\w", lambda it: _DATE_FIELDS.get(it[0], r"\d\d"), re.escape(form))
            return bool(re.fullmatch(date, suffix))
        number = re.fullmatch(r"\.(0|[1-9]\d*)", suffix)
        return bool(
            number and int(number[1]) >= first and (count < 0 or int(number[1]) < first + count)
        )

    def expires_soon(self, suffix: str, age_days: float) -> bool:
        """Check whether a copy for which ``expires`` holds is about to be deleted."""
        options, lifetimes = self.options, list[tuple[float, float]]()
        if "maxage" in options:
            lifetimes.append((float(options["maxage"]), age_days))
        count, period = int(options.get("rotate", 0)), _PERIOD_DAYS.get(options.get("period", ""))
        # A log that is rotated by its size may keep its copies for any time.
        if period and count >= 0 and options.keys().isdisjoint(("size", "minsize")):
            number = None if "dateext" in options else re.match(r"\.(\d+)", suffix)
            passed = (
                (int(number[1]) - int(options.get("start", 1))) * period if number else age_days
            )
            lifetimes.append((count * period, passed))
        return any(kept - passed <= min(SOON_DAYS, kept / 2) for kept, passed in lifetimes)

    def sources(self, directory: str) -> set[str]:
        """Return the directories whose logs this policy may move to ``directory``."""
        old = posixpath.normpath(self.options.get("olddir", "."))
        likely = {directory.removesuffix(f"/{old}"), *map(posixpath.dirname, self.patterns)}
        return {it for it in likely if posixpath.normpath(posixpath.join(it, old)) == directory}


def expiring_copy_of(path: str, policies: Sequence[RotationPolicy]) -> str:
    """Return the log of which ``path`` is a copy that logrotate will delete, or an empty string."""
    directory, name = posixpath.split(path)
    cuts = [it.start() for it in re.finditer(r"[-._]\d", name)]
    for policy in policies:
        for cut in (it for it in cuts if policy.expires(name[it:])):
            for log in (posixpath.join(it, name[:cut]) for it in policy.sources(directory)):
                # logrotate rejects a second entry for the same log.
                if policy.covers(log) and next(it for it in policies if it.covers(log)) is policy:
                    return log
    return ""


def is_about_to_expire(path: str, age_days: float, policies: Sequence[RotationPolicy]) -> bool:
    """Check whether ``path`` is a copy of a log that logrotate deletes within ``SOON_DAYS``."""
    if not (log := expiring_copy_of(path, policies)):
        return False
    policy = next(policy for policy in policies if policy.covers(log))
    suffix = posixpath.basename(path).removeprefix(posixpath.basename(log))
    return policy.expires_soon(suffix, age_days)


def parse_policies(path: str, read: Callable[[str], Iterable[str]]) -> list[RotationPolicy]:
    """Return the policies in ``path``. ``read`` gives the text of a file, or of each file in a directory."""
    defaults: dict[str, str] = {}

    def policies_in(text: str, depth: int) -> Iterator[RotationPolicy]:
        patterns: list[str] = []
        options = defaults
        for line in _statements(text):
            directive = _DIRECTIVE.fullmatch(line)
            if line.startswith("}"):
                yield RotationPolicy(tuple(patterns), dict(options))
                patterns, options = [], defaults
            elif directive is None:
                with suppress(ValueError):
                    patterns += shlex.split(line.removesuffix("{"))
                options = dict(options)
            elif directive[1] != "include":
                _set_option(options, directive[1], directive[2].strip("\"'"))
            elif options is not defaults:
                patterns = []  # The block's options are not known.
            elif depth < MAX_INCLUDE_DEPTH:
                for included in read(directive[2]):
                    yield from policies_in(included, depth + 1)

    return [it for text in read(path) for it in policies_in(text, 0)]


def _statements(text: str) -> Iterator[str]:
    """Yield the lines without comments and the bodies of scripts. An opening brace ends a line."""
    is_script = False
    for line in map(str.strip, text.splitlines()):
        if is_script:
            is_script = not line.startswith("endscript")
        elif line and not line.startswith("#"):
            is_script = line.split()[0] in _SCRIPTS
            head, brace, rest = line.partition(" #")[0].partition("{")
            yield from filter(None, ((head + brace).strip(), rest.strip()))


def _set_option(options: dict[str, str], name: str, value: str) -> None:
    if name in _PERIOD_DAYS:
        options["period"] = name
    elif name.startswith("no"):
        options.pop(name.removeprefix("no"), None)
    else:
        options[name] = value
