"""Recognises an error page that was sent with a normal status. No I/O."""

import re
import zlib

MAX_BODY_BYTES, EXAMINED_BYTES = 1 << 20, 8 << 10
_FATAL_START = re.compile(
    rb"(?:\s|<br ?/?>|(?:<b>)?(?:php )?(?:warning|notice|deprecated|strict standards)(?:</b>)?: .*)*+"
    rb"(?:<b>)?(?:php )?(?:fatal|parse) error(?:</b>)?: "
)
"""PHP's own format for a fatal error, after any number of its lesser messages."""
_HEAD = re.compile(rb"(?s)(?:<!--.*?-->|<script.*?</script>|(?!<(?:!--|script|title|body|svg)).)*")
"""Everything before a document's own title, which is in no comment, script or picture."""
_ERROR_TITLE = re.compile(
    rb"<title>\s*(?:error|(?:[\w.-]+ )?(?:setup|fatal|database|internal server|application) error)"
    rb"\s*</title>"
)
_FATAL_END = re.compile(rb"<b>(?:fatal|parse) error</b>: [^<]*(?:<b>[^<]*</b>[^<]*){2}<br />\s*\Z")
_ERROR_DOCUMENT = re.compile(rb"<html[^<]*<head>\s*<title>[\w\\]*(?:error|exception): ")


_BARE_ERROR = re.compile(
    rb"(?:\s|<pre>)*+(?:[^<]{0,200}sqlstate\[\w{5}\]|traceback \(most recent call last\))[^<]*(?:</pre>\s*)?"
)
"""A database driver's error or a traceback, without any page around it."""


_SETUP = r"(?:install(?:er|ation)?|set-?up|wizard|first-?run)"
_SETUP_PATH = re.compile(
    rf"(?i)/(?:[a-z]+[_-]{_SETUP}|{_SETUP}(?:[_-][a-z]+)?|(?:register|create)-admin)(?:[/.]|$)"
)
_SETUP_TITLE = re.compile(rf"<title>[^<]{{0,200}}\b{_SETUP}\b".encode())
_LOGIN_TITLE = re.compile(rb"<title>[^<]{0,200}\b(?:log|sign)[ -]?in\b")
_STEP_TITLE = re.compile(rf"<title>(?:[^<]{{0,200}}[^\w\s])?\s*{_SETUP}\s*[^\w\s]".encode())
"""A title of which one part, between separators, is only the name of the step."""
_SETUP_REFERENCE = re.compile(
    rf"""<script\b[^<>]{{0,300}}[/-]{_SETUP}\.js\b|href=["'][^<>"']{{0,100}}mw-config/""".encode()
)
_SCRIPT_PATH = re.compile(r"(?i)\.(?:php|aspx?|jsp|cgi)$")
_POST_FORM = re.compile(rb"""<form\b[^<>]{0,500}\bmethod=["']?post""")
_DATABASE_FIELD = re.compile(
    rb"""<(?:input|select)\b[^<>]{0,300}\bname=["']?[\w\[]{0,20}(?:db|database)[_\[\]-]{0,2}(host|name|user|pass|type)"""
)
_PASSWORD_FIELD = re.compile(rb"""<input\b[^<>]{0,300}\b(?:type|name)=["']?\w{0,20}passw""")
MAX_INSTALLER_LINKS = 8
"""A manual's page about installing has the manual's navigation, and an installer has none."""


def page_text(body: bytes, encoding: str) -> bytes:
    """Return a response's body without compression and in lower case, or nothing if it is invalid."""
    try:
        is_packed = encoding.lower() == "gzip"
        return (
            zlib.decompressobj(wbits=31).decompress(body, MAX_BODY_BYTES) if is_packed else body
        ).lower()
    except zlib.error:
        return b""


def is_damaged(body: bytes, encoding: str) -> bool:
    """Check whether a whole body is no valid gzip stream, although its header announces one."""
    if encoding.lower() != "gzip" or not 0 < len(body) < MAX_BODY_BYTES:
        return False
    stream = zlib.decompressobj(wbits=31)
    try:
        return len(stream.decompress(body, MAX_BODY_BYTES)) < MAX_BODY_BYTES and not stream.eof
    except zlib.error:
        return True


def is_unfinished(body: bytes) -> bool:
    """Check whether the ``page_text`` of an HTML document stops before its end, and not after a tag."""
    is_document = body.lstrip().startswith((b"<!doctype html", b"<html")) and b"<html" in body
    has_end = b"</html>" in body or b"</body>" in body or body.rstrip().endswith(b">")
    return is_document and not has_end and len(body) < MAX_BODY_BYTES


def is_error_page(body: bytes, content_type: str) -> bool:
    """Check for a ``page_text`` that is only an error or source code, or that an error has cut off."""
    is_html = content_type.lower().startswith("text/html")
    start, end = body[:EXAMINED_BYTES], body[-EXAMINED_BYTES:]
    if start.lstrip().startswith(b"<?php"):
        return not is_html or b"</html>" not in end
    if not is_html:
        return False
    head = _HEAD.match(start)
    if (
        _BARE_ERROR.fullmatch(start)
        or _FATAL_START.match(body)
        or (head and _ERROR_TITLE.match(start, head.end()))
    ):
        return True
    if (found := _ERROR_DOCUMENT.search(end) or _FATAL_END.search(end)) is None:
        return False
    # The error must follow the start of the page, and precede its end.
    before = body[: len(body) - len(end) + found.start()]
    has_begun = b"</title>" in before or found.re is _FATAL_END
    is_cut_off = has_begun and b"</html>" not in before
    return is_cut_off and b"</script>" not in end[found.end() :]


def is_installer_path(path: str) -> bool:
    """Check whether ``path`` is an installer's script, or only an installer's name."""
    return _is_setup_script(path) or bool(re.fullmatch(rf"(?i)/{_SETUP}/?", path))


def is_installer(body: bytes, redirected_to: str) -> bool:
    """Check whether a ``page_text`` sets up a new installation, as an application without its data does.

    ``redirected_to`` is the page's path if a redirect has led to it, and otherwise empty.
    """
    if body.count(b"<a ") > MAX_INSTALLER_LINKS:
        return bool(_SETUP_TITLE.search(body)) and _asks_for_database(body)
    return _is_setup_script(redirected_to) or (
        _has_password_form(body) and _asks_for_database(body)
    )


def resembles_installer(body: bytes, redirected_to: str) -> bool:
    """Check for an installer's title, path or files. A page that works may have them too."""
    if body.count(b"<a ") > MAX_INSTALLER_LINKS or _LOGIN_TITLE.search(body):
        return False
    if _SETUP_PATH.search(redirected_to) and (_POST_FORM.search(body) or b"<script" in body):
        return True
    if _STEP_TITLE.search(body) or _SETUP_REFERENCE.search(body):
        return True
    return bool(_SETUP_TITLE.search(body)) and _has_password_form(body)


def _is_setup_script(path: str) -> bool:
    return bool(_SETUP_PATH.search(path) and _SCRIPT_PATH.search(path))


def _has_password_form(body: bytes) -> bool:
    return bool(_POST_FORM.search(body) and _PASSWORD_FIELD.search(body))


def _asks_for_database(body: bytes) -> bool:
    return len(set(_DATABASE_FIELD.findall(body))) > 1
