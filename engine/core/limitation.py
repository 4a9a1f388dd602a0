"""A limit of the monitoring, with its remedy as a separate value. No I/O."""

from collections.abc import Callable

import msgspec


class Limitation(msgspec.Struct, frozen=True, omit_defaults=True):
    """Why something is not monitored, and how to change that."""

    problem: str
    remedy: str = ""

    @property
    def text(self) -> str:
        """The problem, followed by the remedy as a further sentence."""
        return f"{self.problem.rstrip('.')}. {self.remedy}" if self.remedy else self.problem

    def with_texts(self, change: Callable[[str], str]) -> Limitation:
        """Return this limitation with ``change``, such as a redaction, applied to each text."""
        return Limitation(change(self.problem), self.remedy and change(self.remedy))
