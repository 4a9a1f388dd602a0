"""Decoding of runbook files. No I/O."""

import webencodings


def decode_text(data: bytes) -> str:
    """Decode ``data`` as UTF-8 or by its byte-order mark, and normalize its line endings.

    Invalid bytes are replaced, because a size limit may have cut the last character.
    """
    text: str = webencodings.decode(data, "utf-8")[0]
    return text.replace("\0", "").replace("\r\n", "\n").replace("\r", "\n")
