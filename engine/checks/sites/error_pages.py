"""Recognises an error page that was sent with a normal status. No I/O."""

import re
import zlib

MAX_BODY_BYTES, EXAMINED_BYTES = 1 << 20, 8 << 10
_START = re.compile(
    rb"(?i)\A\s*<\?php\s|\A\s*(?:<br ?/?>\s*)?(?:<b>)?(?:fatal|parse) error(?:</b>)?: "
    rb"|<title>\s*(?:error|(?:[\w.-]+ )?(?:setup|fatal|database|internal server|application) error)"
    rb"\s*</title>"
)
_FATAL_END = re.compile(rb"<b>(?:Fatal|Parse) error</b>: [^<]*(?:<b>[^<]*</b>[^<]*){2}<br />\s*\Z")
_ERROR_DOCUMENT = re.compile(rb"<html[^<]*<head>\s*<title>[\w\\]*(?:Error|Exception): ")


def is_error_page(body: bytes, encoding: str) -> bool:
    """Check for a page that is only an error or a script's source code, or that an error has cut off."""
    if encoding.lower() == "gzip":
        try:
            body = zlib.decompressobj(wbits=31).decompress(body, MAX_BODY_BYTES)
        except zlib.error:
            return False
    start, end = body[:EXAMINED_BYTES], body[-EXAMINED_BYTES:]
    # A later title belongs to a picture or to a script's template.
    title = start.lower().find(b"</title>")
    if _START.search(start if title < 0 else start[: title + len(b"</title>")]):
        return True
    # An error handler appends its own document to a page that has begun.
    document = _ERROR_DOCUMENT.search(end)
    if document is not None and body.count(b"<html") > body.count(b"</html>"):
        return b"</script>" not in end[document.end() :]
    return _FATAL_END.search(end) is not None
