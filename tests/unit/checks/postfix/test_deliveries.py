"""The outcomes in Postfix's log show whether an empty queue has delivered its mail."""

import pytest

from engine.integrations.postfix.deliveries import (
    KEPT_MS,
    MailLog,
    bounce_finding,
    parse_log,
    with_later,
)
from engine.observe.checks.model import FindingSeverity

INFO, WARNING = FindingSeverity.INFO, FindingSeverity.WARNING
RELAY = "out.relay.test[9.9.9.9]:587"
OUTCOMES = {
    "s": f"relay={RELAY}, delay=1, delays=0/0/0/1, dsn=2.0.0, status=sent (250 queued)",
    "o": "relay=mx.other.test[9.9.9.8]:25, delay=1, delays=0/0/0/1, dsn=2.0.0, status=sent (250 ok)",
    "l": "relay=local, delay=1, delays=0/0/0/1, dsn=2.0.0, status=sent (delivered to mailbox)",
    "b": f"relay={RELAY}, conn_use=2, delay=1, delays=0/0/0/1, dsn=5.7.9, status=bounced (host "
    "out.relay.test[9.9.9.9] said: 554 5.7.9 Account paused, so no mail for dora (in reply to DATA command))",
    "u": f"relay={RELAY}, delay=1, delays=0/0/0/1, dsn=5.1.1, status=bounced (550 no such user)",
    "n": "relay=none, delay=1, delays=0/0/0/1, dsn=5.4.6, status=bounced (mail loops back to myself)",
    "d": f"relay={RELAY}, delay=1, delays=0/0/0/1, dsn=4.7.0, status=deferred (try later)",
}


def lines_of(outcomes, prefix=""):
    return [
        (number, f"{prefix}{number:010X}: to=<dora{number}@example.org>, {OUTCOMES[letter]}")
        for number, letter in enumerate(outcomes)
    ]


def finding_of(lines, relay=""):
    return bounce_finding(parse_log(lines).deliveries, "mail", relay, "", 61_000)


@pytest.mark.parametrize(
    ("outcomes", "severity"),
    [
        ("sssbbbbb", WARNING),
        ("blbobdbub", WARNING),
        ("sb" * 6 + "s", WARNING),
        ("u" * 25, WARNING),
        ("nlnnnn", WARNING),
        ("ssbb", INFO),
        ("b" * 40 + "s", None),
        ("uuuuuuu", None),
        ("no" * 9, None),
        ("ssssb" * 9 + "s", None),
        ("ddddddd", None),
    ],
)
def test_only_lasting_refusals_on_one_route_warn(outcomes, severity):
    finding = finding_of(lines_of(outcomes))

    assert (finding and finding.severity) == severity


@pytest.mark.parametrize(
    "prefix",
    ["", "Jan  2 03:04:05 mx postfix/smtp[7]: ", "2027-01-02T03:04:05Z mx postfix-b/smtp[7]: "],
)
def test_the_reply_is_quoted_without_the_recipient(prefix):
    assert finding_of(lines_of("sbbbbbb", prefix)).summary == (
        "mail has bounced the last 6 messages for out.relay.test:587, most recently 60 s ago "
        "(status 5.7.9): “554 5.7.9 Account paused, so no mail for …”."
    )


def rejections(client):
    reply = "451 4.3.0 <dora@example.org>: Temporary lookup failure; from=<a@shop.test> proto=ESMTP"
    return [(at, f"NOQUEUE: reject: RCPT from {client}: {reply}") for at in range(6)]


def test_mail_that_is_rejected_from_a_local_program_warns_until_some_is_accepted():
    lines = rejections("localhost[127.0.0.1]")
    assert finding_of(lines).severity == WARNING
    assert finding_of(lines).summary == (
        "mail has rejected the last 6 messages from programs on its own host, most recently 60 s "
        "ago (status 4.3.0): “451 4.3.0 … Temporary lookup failure”."
    )
    assert finding_of([*lines, (9, "00000000AB: client=localhost[127.0.0.1]")]) is None


def test_mail_that_is_rejected_from_a_stranger_is_no_loss():
    assert finding_of(rejections("unknown[203.0.113.9]")) is None


def test_a_new_relay_ends_the_losses_of_the_old_one():
    assert finding_of(lines_of("bbbbbo"), relay="mx.other.test") is None
    assert finding_of(lines_of("obbbbbo"), relay="mx.other.test").severity is WARNING


def test_refused_notifications_about_other_mail_are_no_loss():
    senders = [(0, f"{number:010X}: from=<>, size=9, nrcpt=1") for number in range(9)]

    assert finding_of(senders + lines_of("b" * 9)) is None


def test_overlapping_readings_count_each_delivery_once_and_for_a_day():
    part = parse_log(lines_of("bbb"))
    joined = with_later(part, part, 0)

    assert len(joined.deliveries) == 3
    assert with_later(joined, MailLog(), KEPT_MS + 9).deliveries == ()
