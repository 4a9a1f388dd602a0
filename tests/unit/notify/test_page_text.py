"""A page has the errors of runtimes, libraries and servers, but no application's own text."""

import pytest
from msgspec.structs import replace

from engine.core.redaction.prose import without_free_text
from engine.notify.channel import Notification
from engine.notify.delivery import DeliveryAction
from engine.notify.engine_status import TRACE, EscalationAlarm, NotificationField, NotificationStage
from engine.notify.json_payload import body_of
from engine.notify.message import NotificationMessage
from engine.notify.page_text import for_page
from engine.stream.findings import FindingObject, ShownFinding

TECHNICAL = """
nginx: [emerg] unknown directive "proxy_pas" in /etc/nginx/conf.d/shop.conf:7
psycopg2.OperationalError: connection to server at "db" (10.0.0.5), port 5432 failed: FATAL: password authentication failed for user "website"
pymysql.err.OperationalError: (1045, "Access denied for user 'app'@'localhost' (using password: YES)")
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
at com.shop.Cart.total(Cart.java:41)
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


def message(**fields):
    return replace(NotificationMessage("1", "shop", NotificationStage.PEOPLE, "down"), **fields)


def test_no_field_has_the_text_but_the_page_has_its_type_its_place_and_a_command():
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
        "The check toner is critical: “Magenta is at 2 %”.",
    ],
)
def test_what_was_written_for_responders_stays(title):
    assert for_page(message(title=title)).title == title
