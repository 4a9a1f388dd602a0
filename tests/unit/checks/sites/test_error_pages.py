"""Error pages that are sent with the status 200."""

import gzip

import pytest

from engine.observe.checks.sites.error_pages import is_error_page, is_unfinished, page_text

HTML = "text/html; charset=utf-8"


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (b"<html><head><title>DokuWiki Setup Error</title>", True),
        (b"<title>\n Database Error\n</title>", True),
        (b"<br />\n<b>Fatal error</b>:  Uncaught Error", True),
        (b"\nDeprecated: a in /a on line 1\n\nNotice: b\n\nFatal error: c", True),
        (b"<br />\n<b>Warning</b>:  a<br />\n<html><p>Fatal error: a novel</html>", False),
        (b"<?php\nrequire 'config.php';", True),
        (b"<html><title>A</title><p><html>\n<head><title>Error: no class</title></html>", True),
        (b"<title>A</title><b>Fatal error</b>:  x in <b>/a.php</b> on line <b>3</b><br />\n", True),
        (b"<html><head><title>TypeError: explained</title></head></html>", False),
        (b"<html><title>A</title><script>'<html><head><title>Error: x'</script></html>", False),
        (b"<b>Blog</b><b>Fatal error</b>:  x in <b>/a</b> on line <b>3</b><br /></html>", False),
        (b"<title>How I fixed a database error</title>", False),
        (b"<title>Trial and Error</title>", False),
        (b"<title>Shop</title><svg><title>Error</title></svg>", False),
        (b"<title>Blog</title><pre><?php echo 1; Fatal error: x</pre>", False),
        (b'<?xml version="1.0"?><feed/>', False),
        (b"<body><svg><title>Error</title></svg>", False),
        (
            b"<!-- <title>Error</title> --><script>'<title>Error</title>'</script><title>A</title>",
            False,
        ),
        (
            b"<title>A</title></html><b>Fatal error</b>:  x in <b>/a</b> on line <b>3</b><br />",
            False,
        ),
        (b"<?php // header ?><html></html>", False),
        (b"<html><head><title>TypeError: explained</title>", False),
        (b"", False),
    ],
)
def test_only_a_page_that_is_nothing_but_an_error_counts(body, expected):
    assert is_error_page(page_text(body, ""), HTML) is expected
    assert is_error_page(page_text(gzip.compress(body), "gzip"), HTML) is expected
    assert not is_error_page(page_text(body, "gzip"), HTML)


def test_a_title_in_a_feed_is_no_error_page():
    assert not is_error_page(b"<rss><title>error</title>", "application/rss+xml")
    assert is_error_page(b"<?php\nrequire 'x';", "application/octet-stream")


def test_only_a_document_that_stops_in_its_text_is_unfinished():
    page = b"<!doctype html><html><title>a</title><body><p>some text</p></body></html>\n"
    assert is_unfinished(page[:50])
    assert not any(map(is_unfinished, (page, page[:43], page + b"served in 2 ms", b"plain text")))


def test_a_driver_error_counts_only_without_a_page_around_it():
    error = b"<pre>no connection: sqlstate[08006] [7] fatal: login failed</pre>"
    assert is_error_page(error, "text/html")
    assert not is_error_page(b"<h1>help</h1>" + error, "text/html")
