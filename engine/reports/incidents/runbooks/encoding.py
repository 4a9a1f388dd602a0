"""Decoding of runbook files. No I/O."""

import json


def decode_text(data: bytes) -> str:
    """Decode ``data`` as UTF-8, UTF-16 or UTF-32, and normalize its line endings.

    Invalid bytes are replaced, because a size limit may have cut the last character.
    """
    text = data.decode(json.detect_encoding(data), errors="replace")
    return text.replace("\0", "").replace("\r\n", "\n").replace("\r", "\n")
