"""Out-of-order updates of one alert: a resolved alert does not fire again, but a new occurrence does."""

from engine.observe.telemetry.alert_order import MAX_REMEMBERED, REMEMBERED_MS, AlertOrder
from engine.observe.telemetry.records import AlertRecord

NOW_MS = 1_800_000_000_000


def fires(at_s: float, fingerprint: str = "a") -> AlertRecord:
    return AlertRecord(at_s, "orders", "Slow", True, fingerprint)


def ends(at_s: float, fingerprint: str = "a") -> AlertRecord:
    return AlertRecord(at_s, "orders", "Slow", False, fingerprint)


def acceptance_of(*alerts: AlertRecord) -> list[bool]:
    order = AlertOrder()
    return [order.is_news(alert, NOW_MS) for alert in alerts]


def test_a_firing_update_that_arrives_after_its_resolution_is_ignored() -> None:
    assert acceptance_of(ends(20), fires(10)) == [True, False]
    assert acceptance_of(fires(10), ends(20), fires(10)) == [True, True, False]


def test_an_alert_that_begins_after_its_end_is_a_new_one() -> None:
    assert acceptance_of(fires(10), ends(20), fires(30), ends(40)) == [True] * 4


def test_resolving_an_earlier_occurrence_does_not_resolve_the_current_one() -> None:
    assert acceptance_of(fires(10), fires(30), ends(20), ends(40)) == [True, True, False, True]


def test_another_alert_is_not_affected() -> None:
    assert acceptance_of(ends(20), fires(10, "b")) == [True, True]


def test_an_alert_that_is_still_firing_much_later_is_accepted() -> None:
    order = AlertOrder()
    assert order.is_news(ends(20), NOW_MS)

    assert not order.is_news(fires(10), NOW_MS + REMEMBERED_MS)
    assert order.is_news(fires(10), NOW_MS + REMEMBERED_MS + 1)
    assert order.late == 1


def test_only_the_most_recent_alerts_are_remembered() -> None:
    order = AlertOrder()
    for number in range(MAX_REMEMBERED + 1):
        order.is_news(ends(20, str(number)), NOW_MS)

    assert order.is_news(fires(10, "0"), NOW_MS)
    assert not order.is_news(fires(10, str(MAX_REMEMBERED)), NOW_MS)
