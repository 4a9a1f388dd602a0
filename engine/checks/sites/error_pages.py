"""Recognises an error page that was sent with a normal status. No I/O."""

import re
import zlib

MAX_EXAMINED_BYTES = 16 << 10
_ERROR_PAGE = re.compile(
    rb"(?i)\A\s*<\?php\s|\A\s*(?:<br ?/?>\s*)?(?:<b>)?(?:fatal|parse) error(?:</b>)?: "
    rb"|<title>\s*(?:error|(?:[\w.-]+ )?(?:setup|fatal|database|internal server|application) error)"
    rb"\s*</title>"
)


def is_error_page(body: bytes, encoding: str) -> bool:
    """Check for a title that is only an error, for PHP's fatal error, or for a script's source code."""
    if encoding.lower() == "gzip":
        try:
            body = zlib.decompressobj(wbits=31).decompress(body, MAX_EXAMINED_BYTES)
        except zlib.error:
            return False
    head = body[:MAX_EXAMINED_BYTES]
    # A later title belongs to a picture or to a script's template.
    end = head.lower().find(b"</title>")
    return _ERROR_PAGE.search(head if end < 0 else head[: end + len(b"</title>")]) is not None
