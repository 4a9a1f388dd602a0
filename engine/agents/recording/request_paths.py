"""Replaces the ids, slugs and file names in the paths of logged requests. No I/O.

A screen shows only the route, such as ``/reset/:id``. Each hidden segment gets one stand-in of its
class for the whole recording, so a replay counts the same routes.
"""

import re

from engine.core.redaction.prose import is_technical, may_name_person
from engine.observe.checks.traffic.routes import MAX_DEPTH, METHODS, is_asset, segments_of

_FIRST_NUMBER = 9_000_001
_LETTERS = str.maketrans("0123456789", "abcdefghij")
_METHOD = "|".join(METHODS)
_REQUEST = re.compile(rf"\b(?:{_METHOD})\b|(?i:ur[il]|request_?path)\\*[\"=]")
_TARGET = re.compile(
    rf"""(?:\b(?:{_METHOD})[\s"'\\|]+|(?i:ur[il]|path|request|target)[\\"']*[:=][\s\\"']*|https?://[^\s/"']*)"""
    r"""((?:\\?/[^\s"\\/?#]*)+(?<![)'\],;:.]))"""
)
_CONFIGURED = re.compile(r"(?<=/)[a-z]+(?:[-_][a-z]+)+")


class PathStandIns:
    """The stand-ins for the segments of paths in one recording."""

    def __init__(self, names: set[str], shown: str) -> None:
        """The ``names`` that the inspection has used stay, as do the routes in its results, ``shown``."""
        self._names = names
        self._shown = set(re.findall(r"(?<=/)[\w.-]*\w", shown))
        self._kept = {"", "favicon.ico"}
        self._stand_ins: dict[str, str] = {}

    def learn(self, configuration: str) -> None:
        """Note the segments in a file, by which a proxy may choose the service for a request."""
        self._kept.update(_CONFIGURED.findall(configuration))

    def in_text(self, text: str) -> str:
        """Replace the paths in each line that is about a request."""
        return "\n".join(map(self._in_line, text.split("\n")))

    def _in_line(self, line: str) -> str:
        if not _REQUEST.search(line):
            return line
        replaced: dict[str, str] = {}

        def with_stand_ins(found: re.Match[str]) -> str:
            path = found[1]
            separator = "\\/" if "\\/" in path else "/"
            replaced[path] = separator.join(self._segments(path.split(separator)))
            return found[0].removesuffix(path) + replaced[path]

        line = _TARGET.sub(with_stand_ins, line)
        # An error log repeats the path at the end of a file's name.
        for path, shown in replaced.items():
            if shown != path:
                line = line.replace(f'{path}"', f'{shown}"')
        return line

    def _segments(self, segments: list[str]) -> list[str]:
        shown_depth = MAX_DEPTH
        if is_asset(segments[-1]):
            shown_depth = 1
        shown = list[str]()
        for depth, segment in enumerate(segments):
            route = "".join(segments_of(segment))
            is_on_screen = route == segment and depth <= shown_depth
            if is_on_screen and may_name_person(segments[depth - 1], segment):
                is_on_screen = segment in self._shown
            is_kept = is_on_screen or self._is_harmless(segment)
            shown.append(segment if is_kept else self._stand_in(segment, route))
        return shown

    def _is_harmless(self, segment: str) -> bool:
        if segment in self._kept or re.fullmatch(r"\d{1,3}|<[a-z]+>", segment):
            return True
        if not re.fullmatch(r"[\w.-]*[a-z][\w.-]*", segment):
            return False
        is_used = self._names.issuperset(segment.split("."))
        return is_used or (not re.search(r"\d", segment) and is_technical(segment))

    def _stand_in(self, segment: str, route: str) -> str:
        if segment not in self._stand_ins:
            number = _FIRST_NUMBER + len(self._stand_ins)
            if route == ":file":
                stand_in = f"{number}.{segment.rpartition('.')[2]}"
            elif route.startswith(":"):
                stand_in = route.replace(":slug", f"slug-{number}").replace(":id", str(number))
            elif route == segment:
                stand_in = "xq" + str(number).translate(_LETTERS)  # It stays a route of its own.
            else:
                stand_in = str(number)
            self._stand_ins[segment] = stand_in
            self._kept.add(stand_in)
        return self._stand_ins[segment]
