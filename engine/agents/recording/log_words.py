"""Replaces the words of an application's free text, which may be about a person. No I/O.

A word stays if a notification would show it, or if the machine uses it outside its logs. Every
other word gets one stand-in for the whole recording, so a replay counts the same messages.
"""

import re
from string import ascii_lowercase

from engine.core.redaction.prose import is_technical, without_free_text, without_route_names

_WORD = re.compile(r"(?<![^\W_])(?<!\\)[^\W\d_]{3,}+(?![^\W_])")
_AFTER_FIELD_NAME = re.compile(r'\w*(?:=|\\*":)')
_DATE_WORD = re.compile(
    r"Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun|GMT|UTC|[A-Z]{1,2}[SD]T|[CEW]ET"
)


class WordStandIns:
    """The stand-ins for the words in the logs of one recording."""

    def __init__(self) -> None:
        self._kept: set[str] = set()
        self._stand_ins: dict[str, str] = {}

    def learn(self, text: str) -> None:
        """Keep the words of a text that is no log, such as the names of services and files."""
        self._kept.update(_WORD.findall(text))

    def in_line(self, line: str) -> str:
        """Return a line of a log without its free text."""

        def replaced(found: re.Match[str]) -> str:
            word = found[0]
            if word in self._kept or _AFTER_FIELD_NAME.match(line, found.end()):
                return word
            if is_technical(word) or _DATE_WORD.fullmatch(word):
                self._kept.add(word)
                return word
            is_in_page = word in _WORD.findall(without_free_text(line))
            return word if is_in_page else self._stand_in(word)

        return _WORD.sub(replaced, line)

    def in_routes(self, text: str) -> str:
        """Return ``text`` without the names in its routes, such as that in ``GET /users/anna``."""
        return without_route_names(text, lambda it: it if it in self._kept else self._stand_in(it))

    def _stand_in(self, word: str) -> str:
        if word not in self._stand_ins:
            digits = str(len(self._stand_ins))
            stand_in = "xq" + "".join(ascii_lowercase[int(digit)] for digit in digits)
            self._stand_ins[word] = stand_in.title() if word[0].isupper() else stand_in
            self._kept.add(self._stand_ins[word])
        return self._stand_ins[word]
