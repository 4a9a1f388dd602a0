"""Tracking of the most frequent log line format that was unparsable or had no level. No I/O.

A log may have thousands of such lines in a few formats. Each line is masked and counted. At the
limit, all counts are decremented, so that frequent formats remain (Misra and Gries, 1982).
"""

import re
from collections import Counter
from typing import NamedTuple

from engine.core.redaction import redact, redact_example
from engine.observe.telemetry.logs import mask

MAX_FORMS = 64
MAX_EXAMPLE_CHARACTERS = 100
"""Maximum length of the example line that is shown."""
MIN_LINES_TO_REPORT = 3
"""Minimum count at which lines without a level are reported. One or two may be a startup banner."""
IN_LOG = "in its [[log]]: "
LEVEL_HINT = f"{IN_LOG}level = 'sev\\W+(\\w+)', a pattern whose group captures the level word"
"""Suggested level setting. Its pattern matches plain text, fields and escaped fields."""
WRONG_LEVEL_HINT = (
    f"{IN_LOG}level = '{{}}' captures no level word in these lines; adjust the pattern"
)
SENDER_HINT = "at the sender: give each record a severity; in a Collector, use severity_parser"
_VALUE = re.compile(r"""(?<=":)\s*(?:"(?:[^"\\]++|\\.)*+"?|[^\s"{}\[\],]++)""")


class _Form(NamedTuple):
    """A log line format that was not fully understood."""

    setting: str
    """The setting that would parse it, or empty if it was parsed but had no level."""
    masked: str


class UnparsedLineTracker:
    """Counts the line formats that were not understood, for one log or ingest endpoint."""

    def __init__(self, of_level: str = LEVEL_HINT) -> None:
        """Create a tracker, given the advice to show for log lines without a level."""
        self._of_level = of_level
        self._counts: Counter[_Form] = Counter()
        self._seen = Counter[bool]()
        """Line counts, keyed by whether the lines were dropped."""

    def left_out(self, line: bytes) -> None:
        """Count a line that was dropped because it does not match the log's format."""
        form = "journald" if b'"MESSAGE"' in line else "plain"
        self._add(_Form(f'{IN_LOG}format = "{form}"', _shown(line)))

    def unclear(self, text: str, line: bytes = b"") -> None:
        """Count a line without a level, given its message ``text`` and optionally the raw ``line``.

        For a JSON object the field names are shown, because one of them may hold the level.
        """
        is_object = line.lstrip()[:2] == b'{"' and not any(it in line for it in _WRAPPED)
        self._add(_Form("", (_fields(line) if is_object else mask(text))[:MAX_EXAMPLE_CHARACTERS]))

    def worst(self) -> tuple[str, str]:
        """Describe the most frequent log line format that was not understood, and suggest a setting.

        Return two empty strings if there is nothing to report.
        """
        # Dropped lines take priority, because lines without a level are still used.
        found = max(self._counts.items(), key=lambda it: (bool(it[0].setting), it[1]), default=None)
        if found is None or (found[1] < MIN_LINES_TO_REPORT and not found[0].setting):
            return "", ""
        form, _ = found
        count = self._seen[bool(form.setting)]
        what = "dropped" if form.setting else "without a level"
        return (
            f"{count:,} lines {what}, most of them like “{redact_example(form.masked)}”",
            form.setting or self._of_level,
        )

    def _add(self, form: _Form) -> None:
        self._seen[bool(form.setting)] += 1
        if form not in self._counts and len(self._counts) >= MAX_FORMS:
            self._counts = Counter(
                {it: count - 1 for it, count in self._counts.items() if count > 1}
            )
            return
        self._counts[form] += 1


_WRAPPED = (b'"stream"', b'"MESSAGE"')
"""Keys of Docker's and journald's envelopes, whose fields are not the logger's own."""


def _fields(line: bytes) -> str:
    return redact(_VALUE.sub("…", line[:1_024].decode(errors="replace").strip()))


def _shown(line: bytes) -> str:
    return mask(line[:1_024].decode(errors="replace"))[:MAX_EXAMPLE_CHARACTERS]
