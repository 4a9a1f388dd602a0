"""Decoding of text files in any common encoding. No I/O."""

from engine.core.io.text_encoding import encoding_of


def decode_text(data: bytes) -> str:
    """Decode ``data`` and normalize its line endings to line feeds.

    Data that is not in a Unicode encoding is read as Windows-1252, the most common legacy encoding
    for Western languages.
    """
    text = _decode_bytes(data)
    return text.replace("\r\n", "\n").replace("\r", "\n").replace("\0", "").lstrip("\ufeff")


def _decode_bytes(data: bytes) -> str:
    encoding = encoding_of(data)
    if encoding != "utf-8":
        return data.decode(encoding, errors="replace")
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data.decode("cp1252", errors="replace")
