"""The decisive error is found without a pattern for it."""

import errno

import pytest

from engine.observe.topology.proxy.model import Address
from engine.observe.walk.errors import (
    decisive_error,
    errors_in,
    names_address,
    quoted,
    without_callees,
)
from engine.observe.walk.relevance import unsurvived_first

PYTHON = """\
[WARNING] could not load the optional cache
Traceback (most recent call last):
  File "/srv/a/db.py", line 3, in connect
    raise OperationalError("not this line")
psycopg.OperationalError: connection to server at "127.0.0.1", port 5432 failed: Connection refused
The above exception was the direct cause of the following exception:
django.db.utils.OperationalError: the wrapper"""
JAVA = """\
jakarta.servlet.ServletException: Request processing failed
\tat shop.Cart.add(Cart.java:12)
Caused by: shop.StorageException: no cart
Caused by: java.nio.file.AccessDeniedException: /var/lib/shop/carts"""
NGINX = (
    '2026/01/01 10:00:00 [crit] 7#7: *1 open() "/srv/www/index.html" failed (13: Permission denied)'
    ', client: 127.0.0.1, request: "GET /etc/shadow HTTP/1.1", host: "evil.example:25"'
)


def test_the_innermost_exception_is_decisive():
    error = decisive_error(PYTHON.splitlines())
    assert (error.number, error.source) == (errno.ECONNREFUSED, "/srv/a/db.py")
    assert error.addresses == (Address("127.0.0.1", 5432),)
    assert decisive_error(JAVA.splitlines()).paths == ("/var/lib/shop/carts",)


def test_an_error_of_the_operating_system_precedes_a_finding():
    lines = ["Could not determine the server's name", "Address already in use: could not bind"]
    assert decisive_error(lines).number == errno.EADDRINUSE


def test_a_visitors_request_is_no_mention():
    error = decisive_error([NGINX])
    assert (error.number, error.paths, error.addresses) == (
        errno.EACCES,
        ("/srv/www/index.html",),
        (),
    )


@pytest.mark.parametrize(
    "line",
    ["started", '127.0.0.1 - - [x] "GET /error HTTP/1.1" 200 -', "Failed to start shop.service."],
)
def test_routine_lines_are_no_errors(line):
    assert decisive_error([line]) is None


@pytest.mark.parametrize(
    ("definition", "listens"),
    [
        ("gunicorn -b 127.0.0.1:8001 app", True),
        ("node server.js PORT=8001", True),
        ("puma -b tcp://127.0.0.1:8001", True),
        ("worker API_URL=http://127.0.0.1:8001 DB_PORT=8001", False),
        ("worker --broker redis://localhost:8001/0", False),
        ("gunicorn -b 127.0.0.1:80012 app", False),
    ],
)
def test_a_client_does_not_own_the_address_that_it_calls(definition, listens):
    assert names_address(without_callees(definition), Address("127.0.0.1", 8001)) is listens


def test_the_port_that_is_in_use_may_be_on_the_line_before():
    lines = ["[error] Unable to listen on http://127.0.0.1:1880/", "[error] Error: port in use"]
    assert [it.port for it in decisive_error(lines).addresses] == [1880]


def test_a_quote_leaves_out_a_stack_trace_on_the_same_line():
    error = decisive_error([r"Fatal error: no function arrray()\nStack trace:\n#0 {main}"])
    assert quoted(error) == "“Fatal error: no function arrray()”"


@pytest.mark.parametrize(("progress", "first"), [(3, errno.ENOSPC), (0, errno.ENOENT)])
def test_an_error_after_which_a_server_went_on_yields_to_the_fatal_one(progress, first):
    lines = [
        'FATAL:  role "root" does not exist',
        *["LOG:  checkpoint complete"] * progress,
        "FATAL:  could not write to the log: No space left on device",
    ]
    assert unsurvived_first(errors_in(lines), lines)[0].number == first


@pytest.mark.parametrize(
    ("line", "number", "is_unresolved"),
    [
        ("FileNotFoundError: [Errno 2] No such file or directory: '/srv/a'", errno.ENOENT, False),
        ("java.io.FileNotFoundException: /srv/a (Permission denied)", errno.EACCES, False),
        ("ResourceAccessException: I/O error: Connection refused", errno.ECONNREFUSED, False),
        ("Error: numberOfShards is invalid", 0, False),
        ("Errno::EACCES: cannot open /srv/a", errno.EACCES, False),
        ("Error: querySrv ENOTFOUND db.example.test", 0, True),
    ],
)
def test_the_name_of_an_error_number_counts_only_as_a_whole_word(line, number, is_unresolved):
    (error,) = errors_in([line])
    assert (error.number, error.is_unresolved) == (number, is_unresolved)


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        ('Rack app ("POST /var/log" - (10.0.0.1)): Error: read-only transaction', ()),
        ("ERROR in app: Exception on /etc/shadow [GET]", ()),
        ("Internal Server Error: /srv/data/", ()),
        ("ERROR GET /view?file=/etc/shadow: permission denied: '/etc/shadow'", ()),
        ("ERROR POST /upload: permission denied: '/srv/app/upload'", ("/srv/app/upload",)),
        ("Error: cannot open uri=/srv/app.db?mode=ro", ("/srv/app.db",)),
    ],
)
def test_a_path_that_a_visitor_has_requested_is_no_file(line, paths):
    assert decisive_error([line]).paths == paths


def test_a_line_with_a_tls_code_is_an_error_without_saying_so():
    lines = [
        "curl: (60) SSL certificate problem: self-signed certificate",
        "curl failed to verify the legitimacy of the server and therefore could not",
    ]
    assert decisive_error(lines).line == lines[0]
