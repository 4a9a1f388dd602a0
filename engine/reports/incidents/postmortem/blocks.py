"""The format-independent building blocks of a document. No I/O."""

import msgspec


class Block(msgspec.Struct, frozen=True):
    """Base class of document blocks. Their text is shown literally and never parsed as markup."""


class Paragraph(Block, frozen=True):
    """A paragraph of text."""

    text: str


class Code(Block, frozen=True):
    """Lines of a log, shown in a fixed-width font."""

    lines: tuple[str, ...]


class TableBlock(Block, frozen=True):
    """A table with optional column titles."""

    titles: tuple[str, ...]
    """Column titles. Empty for a table of name and value pairs."""
    rows: tuple[tuple[str, ...], ...]


class ListBlock(Block, frozen=True):
    """A bulleted list, or a checklist if ``to_do`` is set."""

    items: tuple[tuple[str, str], ...]
    """Pairs of a text and a related command, which may be empty."""
    to_do: bool = False


class PlotLine(msgspec.Struct, frozen=True):
    """One line of a graph."""

    name: str
    points: tuple[tuple[int, int], ...]
    """Pairs of a time in Unix milliseconds and a value in per mille."""


class Plot(Block, frozen=True):
    """A graph of percentages over time."""

    title: str
    lines: tuple[PlotLine, ...]
    marks: tuple[tuple[int, str], ...] = ()
    """Labelled moments, as pairs of a time and a label."""


class AttachmentsBlock(Block, frozen=True):
    """Files that are embedded in the document, if its format supports that."""

    files: tuple[tuple[str, str], ...]
    """Pairs of a file name and its content."""


class CollapsibleBlock(Block, frozen=True):
    """A collapsed section with details that most readers skip."""

    title: str
    blocks: tuple[Block, ...]
