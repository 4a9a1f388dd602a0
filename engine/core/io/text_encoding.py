"""Detection of a text's Unicode encoding from its first bytes. No I/O."""

import codecs

_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
"""Byte-order marks, longest first, because UTF-16's mark is a prefix of UTF-32's."""
SAMPLE_BYTES = 1_024
"""Number of bytes that are examined."""


def encoding_of(start: bytes) -> str:
    """Return the Unicode encoding of the text that begins with ``start``.

    A byte-order mark decides. Without one, zeros in every second byte indicate UTF-16, and anything
    else is UTF-8.
    """
    for mark, name in _MARKS:
        if start.startswith(mark):
            return name
    sample = start[:SAMPLE_BYTES]
    for first, name in ((1, "utf-16-le"), (0, "utf-16-be")):
        zeros = sample[first::2].count(0)
        if zeros > len(sample) // 5 and not sample[1 - first :: 2].count(0):
            return name
    return "utf-8"
