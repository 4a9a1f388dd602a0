"""A page has the errors of runtimes, libraries and servers, but no application's own text."""

import pytest
from msgspec.structs import replace

from engine.core.redaction.prose import edit_quotations, without_free_text
from engine.observe.telemetry.logs import mask
from engine.outputs.notify.ask_subprocess import AskOutput, AskSection, AskStatement
from engine.outputs.notify.channel import Notification
from engine.outputs.notify.channels.slack_reply import render_answer_error, render_slack_answer
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import (
    TRACE,
    EscalationAlarm,
    NotificationField,
    NotificationStage,
)
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.page_text import for_page
from engine.stream.findings import FindingObject, ShownFinding

TECHNICAL = """
nginx: [emerg] unknown directive "proxy_pas" in /etc/nginx/conf.d/shop.conf:7
psycopg2.OperationalError: connection to server at "db" (10.0.0.5), port 5432 failed: FATAL: password authentication failed for user "website"
pymysql.err.OperationalError: (1045, "Access denied for user 'app'@'localhost' (using password: YES)")
[ALERT] (8) : backend 'app' has no server available!
Server app/web2 is DOWN, reason: Layer4 connection problem, info: "Connection refused". 0 requeued
no "ssl_certificate" is defined for the "listen ... ssl" directive in /etc/nginx/sites-enabled/shop:6
sqlite3.OperationalError: no such table: reviews
psycopg2.errors.UndefinedColumn: column orders.discount does not exist
TypeError: unsupported operand type(s) for +: 'int' and 'str'
AttributeError: 'NoneType' object has no attribute 'price'
TypeError: Cannot read properties of undefined (reading 'price')
ReferenceError: discount is not defined
KeyError: 'PAYMENT_URL'
FileNotFoundError: [Errno 2] No such file or directory: '/srv/shop/templates/cart.html'
redis.exceptions.ResponseError: OOM command not allowed when used memory > 'maxmemory'.
Error: getaddrinfo ENOTFOUND api.payments.test
panic: runtime error: invalid memory address or nil pointer dereference
java.lang.OutOfMemoryError: Java heap space
PHP Fatal error: Uncaught Error: Call to undefined function cart_total() in /var/www/index.php:12
NoMethodError (undefined method `price' for nil:NilClass):
[Fri Jan 01 10:01:16.622 2027] [proxy:error] [pid 14582:tid 14597] (111)Connection refused: AH00957
2027-01-01 01:08:09.281 UTC [23318] shop@shop ERROR: relation "slots" does not exist
shop.orders.models.DoesNotExist: matching query does not exist
sqlite3.IntegrityError: UNIQUE constraint failed: users.email
ImportError: cannot import name 'slugify' from 'shop.utils'
at com.shop.Cart.total(Cart.java:41)
ImportError: libvips.so.42: cannot open shared object file: No such file or directory
/lib/aarch64-linux-gnu/libstdc++.so.6: version `GLIBCXX_3.4.30' not found
Error: listen EADDRINUSE: address already in use :::8080
ORA-12541: TNS:no listener
Can't locate Text/Slugify.pm in @INC (you may need to install the Text::Slugify module)
Can't locate DBI.pm in @INC (you may need to install the DBI module)
Can't reach database server at `orders`:`5432`
Unable to resolve service for type 'Shop.IMailer' while attempting to activate 'Shop.CartController'.
PKIX path building failed: unable to find valid certification path to requested target
RuntimeError: CUDA out of memory
CLUSTERDOWN The cluster is down
/bin/sh: 1: pdftotext: not found
KeyError: 'MAILJET_SK'
Error: MAILJET_SK is not set
Error: missing value for DATABASE_URL
Error: timed out waiting for orders:5432
Error: connect ECONNREFUSED billing.example.de:443
CardDeclined: invalid request
exited with code 1603
unsupported version 10.11.6-2
cannot use web:8000
Permission denied: '/data/gitea-repositories'
Permission denied: '/var/www/blog'
Permission denied: '/var/lib/gitea/data'
No space left on device: '/var/backups/blog.dump'
Permission denied: '/srv/wiki/LocalSettings.php'
""".strip().splitlines()


@pytest.mark.parametrize("line", TECHNICAL)
def test_a_technical_error_stays(line):
    assert without_free_text(line) == line


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ("ValueError: patient erika muster has no valid insurance", "ValueError: <text>"),
        ("shop.OutOfStock: nothing left for Erika", "shop.OutOfStock: <text>"),
        ("could not send it to Erika Long: connection refused", "<text>: connection refused"),
        ("Error: Rechnung für Müller fehlgeschlagen", "Error: <text>"),
        ("error: 无法发货给 张伟", "error: <text>"),
        ("Error: user emuster not found", "Error: user <value> not found"),
        ("Error: number 06 12 34 56 78 is invalid", "Error: number <value> is invalid"),
        ("KeyError: 'emuster'", "KeyError: '<value>'"),
        (
            "Permission denied: '/srv/shop/erika/visa.pdf'",
            "Permission denied: '/srv/shop/<value>/<value>'",
        ),
        (
            "Uncaught Exception: No slot for Erika in /srv/a.php:3",
            "Uncaught Exception: <text> /srv/a.php:3",
        ),
    ],
)
def test_other_text_and_values_are_masked(line, shown):
    assert without_free_text(line) == shown


@pytest.mark.parametrize(
    "path",
    [
        "/var/uploads/Erika-Muster-scan.pdf",
        "/var/uploads/erika/scan.pdf",
        "/var/mail/erika",
        "/var/www/erika.pdf",
        "/data/Erika Muster scan.pdf",
        "/data/erika-muster.pdf",
        "/srv/Erika_Muster/scan.pdf",
        "/srv/Erika_Muster/notes.log",
        "/opt/shop/reports/erika_muster.html",
        "/usr/src/app/uploads/erika.pdf",
        "/srv/shop/uploads/erika.sql",
        "/dev/shm/erika.pdf",
        "erika.muster.md",
    ],
)
def test_the_name_of_a_customers_file_is_masked(path):
    shown = without_free_text(f"No such file or directory: '{path}'")

    assert shown.startswith("No such file or directory: ")
    assert "erika" not in shown.lower()


@pytest.mark.parametrize(
    ("template", "private"),
    [
        ("user {} is locked", "ERIKA_MUSTER"),
        ("user {} is locked", "ERIKA_LONG"),
        ("user {} is locked", "Long"),
        ("account '{}' is locked", "ERIKA_LONG"),
        ("{} is locked", "ERIKA_MUSTER"),
        ("user not found: {}", "erika.b.muster.at"),
        ("user not found: {}", "Erika.B.Muster"),
        ("no such entry: {}", "erika.b.muster.at"),
        ("login failed for {}", "erika:1964"),
        ("login failed for {}: connection closed", "erika:1964"),
        ("invalid entry {}", "erika:1964"),
        ("{}: not found", "ErikaMuster"),
        ("Error: {}: not found", "erika"),
        ("invalid code {}", "7395"),
        ("invalid verification code: {}", "7395"),
        ("invalid pin ({})", "7395"),
        ("invalid value {}", "612.345.678"),
        ("invalid value {}", "612.345.678.901"),
    ],
)
def test_a_person_is_masked_among_technical_words(template, private):
    assert private not in without_free_text(template.format(private))


def test_an_answer_in_slack_is_reduced_like_a_page():
    text = "shop logs “StockError: sold out for Erika Muster” and “no such table: reviews”."
    statements = (AskStatement(text, ("e1",)),)
    answer = AskOutput(statements, (AskSection(text, statements),), marks=(text,), understood=text)

    for reply in (render_slack_answer(answer), render_answer_error(text)):
        assert "Erika" not in str(reply)
        assert "StockError" in str(reply)
        assert "no such table: reviews" in str(reply)


def message(**fields):
    return replace(NotificationMessage("1", "shop", NotificationStage.PEOPLE, "down"), **fields)


def test_no_field_has_the_text_but_the_page_has_its_type_its_location_and_a_command():
    line = "StockError: sold out for Erika Muster"
    trace = (
        'File "/srv/shop/cart.py", line 7, in add',
        'File "/usr/lib/python3/a.py", line 1',
        line,
    )
    sentence = f"shop reports “{line}”."
    page = for_page(
        message(
            title=sentence,
            numbers=(4,),
            facts=(
                NotificationField("Log", f"“{line}”"),
                NotificationField(TRACE, "\n".join(trace)),
            ),
            finding=ShownFinding(
                "", "", FindingObject("", ""), sentence, chain=("…Erika Muster”",)
            ),
            alarm=EscalationAlarm("", "asks", sentence, line=line),
        )
    )

    assert "Erika" not in str(page)
    assert page.facts[0].words == "“StockError: <text>” at /srv/shop/cart.py:7"
    assert b"incident show 4" in body_of(Notification(DeliveryAction.OPEN, page, "1"), 1)


@pytest.mark.parametrize(
    "title",
    [
        "the alert “Checkout Slow” about shop is firing",
        "a release with 2 commits: “4f3efd4 Add coupons” and “5a1bc22 Thank Erika”",
        "Notes: “Erika is on it”",
    ],
)
def test_what_was_written_for_responders_stays(title):
    assert for_page(message(title=title)).title == title


@pytest.mark.parametrize(
    ("route", "shown"),
    [
        ("GET /orders/anna-lindqvist", "GET /orders/<value>"),
        ("POST /api/u/Erika/settings", "POST /api/u/<value>/settings"),
        ("GET /users/erika.muster/posts/:id", "GET /users/<value>/posts/:id"),
        ("GET /users/search", None),
        ("GET /api/invoices", None),
        ("GET /forums/viewtopic.php", None),
    ],
)
def test_a_route_names_no_person(route, shown):
    assert for_page(message(title=f"{route} fails.")).title == f"{shown or route} fails."


def test_a_plugins_status_line_keeps_its_figures_but_no_free_text():
    load = "The check load is critical: “CRITICAL - load average: 9.1, 8.0, 7.2”."
    assert edit_quotations(load, without_free_text) == load
    order = "The check orders is critical: “CRITICAL - order of Jane Doe is stuck”."
    assert edit_quotations(order, without_free_text).endswith("“CRITICAL - <text>”.")


def test_a_quotation_mark_in_a_logged_line_does_not_end_its_masking():
    template = mask("ValueError: size 5” is not in stock for Jane Doe")
    assert "Jane" in template
    assert "Jane" not in edit_quotations(f"web logs “{template}”.", without_free_text)
