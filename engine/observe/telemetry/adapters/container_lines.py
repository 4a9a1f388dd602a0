"""Reassembly of long log lines that Kubernetes container runtimes split into parts. No I/O.

The CRI log format is ``TIME STREAM TAG CONTENT``. The tag is ``P`` for a partial line and ``F`` for
the final part.
"""

import re

MAX_JOINED_BYTES = 65_536
"""Maximum length of a reassembled line. Longer lines are truncated."""
_LINE = re.compile(
    rb"(?P<head>\S+ (?P<stream>stdout|stderr) )(?P<tag>[PF]) (?P<content>.*)\Z", re.DOTALL
)


class ContainerLines:
    """Reassembles one container's split log lines. Other lines pass through unchanged."""

    def __init__(self) -> None:
        self._begun: dict[bytes, bytes] = {}
        """The incomplete line of each stream."""

    def whole(self, lines: list[bytes]) -> list[bytes]:
        """Consume ``lines`` and return the lines that are now complete."""
        if not self._begun and not any(b" P " in line[:64] for line in lines):
            return lines
        found = []
        for line in lines:
            part = _LINE.match(line)
            if part is None:
                found.append(line)
                continue
            begun = self._begun.pop(part["stream"], b"")
            joined = begun + part["content"] if begun else part["head"] + b"F " + part["content"]
            if part["tag"] == b"P":
                self._begun[part["stream"]] = joined[:MAX_JOINED_BYTES]
            else:
                found.append(joined)
        return found
