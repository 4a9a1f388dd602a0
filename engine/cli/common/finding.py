"""The result type of the ``doctor`` checks."""

from dataclasses import dataclass
from enum import Enum


class DoctorStatus(Enum):
    """The status of a finding. It is shown as a symbol and a word, never by colour alone."""

    OK = ("✓", "ok")
    WARN = ("▲", "warn")
    OPTIONAL = ("○", "optional")
    MISSING = ("✗", "missing")

    @property
    def glyph(self) -> str:
        """The one-character symbol for this status."""
        return self.value[0]

    @property
    def word(self) -> str:
        """The status as a word, for readers who cannot see the symbol."""
        return self.value[1]


@dataclass(frozen=True)
class DoctorFinding:
    """The result of one ``doctor`` check."""

    name: str
    status: DoctorStatus
    detail: str
    fix: str = ""
    """The command that fixes the problem. Empty if there is no problem."""
