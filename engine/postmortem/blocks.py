"""What a document is made of, whatever its format: plain text in a few shapes (pure)."""

import msgspec


class Block(msgspec.Struct, frozen=True):
    """A piece of a document. All text in it is shown as it is, never read as markup."""


class Paragraph(Block, frozen=True):
    """Some sentences."""

    text: str


class Code(Block, frozen=True):
    """Lines of a log, shown in a fixed-width font."""

    lines: tuple[str, ...]


class Table(Block, frozen=True):
    """Rows under titles."""

    titles: tuple[str, ...]
    """Empty for a list of facts: the first cell of a row names the second."""
    rows: tuple[tuple[str, ...], ...]


class Items(Block, frozen=True):
    """A list; of things to do, each can be ticked off."""

    items: tuple[tuple[str, str], ...]
    """A text, and a command that belongs to it, or nothing."""
    to_do: bool = False


class Line(msgspec.Struct, frozen=True):
    """One line of a graph."""

    name: str
    points: tuple[tuple[int, int], ...]
    """Time in Unix milliseconds, and per mille."""


class Plot(Block, frozen=True):
    """Shares over time."""

    title: str
    lines: tuple[Line, ...]
    marks: tuple[tuple[int, str], ...] = ()
    """Moments worth naming."""


class Proofs(Block, frozen=True):
    """Files that the document brings along, where its format can."""

    files: tuple[tuple[str, str], ...]
    """Name and content."""


class Folded(Block, frozen=True):
    """What most readers pass over."""

    title: str
    blocks: tuple[Block, ...]
