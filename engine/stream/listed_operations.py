"""Writes and reads the items of ``LedgerRow.operations``, whose released form is a text. No I/O."""

from typing import NamedTuple

_IGNORED = " (ignored)"


class ListedOperation(NamedTuple):
    """One operation in a row of the ledger's view."""

    author: str
    tag: str
    is_ignored: bool = False

    @property
    def shown_tag(self) -> str:
        """The tag, with a remark if the operation was ignored."""
        return f"{self.tag}{_IGNORED if self.is_ignored else ''}"

    @property
    def text(self) -> str:
        """The form in which the stream sends the operation, such as ``agent-1: tick``."""
        return f"{self.author}: {self.shown_tag}"


def operation_in(text: str) -> ListedOperation:
    """Read the result of ``ListedOperation.text``."""
    author, _, rest = text.partition(": ")
    return ListedOperation(author, rest.removesuffix(_IGNORED), rest.endswith(_IGNORED))
