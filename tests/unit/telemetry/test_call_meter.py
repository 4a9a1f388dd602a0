"""Spans, in any order and batching, become the per-link readings that a proxy would give."""

import random
from collections import Counter

from hypothesis import given, settings
from hypothesis import strategies as st

from engine.agents.planning.detect.detection import anomalies
from engine.core.types import ServiceName, SignalKind
from engine.observe.fleet.manifest import (
    CallSpec,
    Manifest,
    ServiceSpec,
    Slo,
)
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.calls.lateness import MIN_WAIT_MS as LAG_MS
from engine.observe.telemetry.calls.meter import SPANS_SILENT_MS, CallMeter
from engine.observe.telemetry.records import SpanKind, TraceSpan
from engine.observe.telemetry.samples import LinkObservation
from engine.observe.telemetry.sliding_window import SlidingWindow

START_MS = 1_800_000_000_000
KINDS = {
    "web": "http",
    "orders": "http",
    "payments": "http",
    "pricing": "http",
    "ledger": "postgres",
}
FLEET = Manifest(
    "tiny",
    Slo("web", 990, 1_000, 5_000),
    tuple(ServiceSpec(ServiceName(name), kind, "1") for name, kind in KINDS.items()),
    tuple(
        CallSpec(caller, ServiceName(callee))
        for caller, callee in (
            ("customers", "web"),
            ("web", "orders"),
            ("orders", "payments"),
            ("orders", "pricing"),
            ("orders", "ledger"),
            ("web", "pricing"),
        )
    ),
)
Link = tuple[str, str]


def span(
    at_ms: int, service: str, kind: SpanKind, identity: str, parent: str = "", **more: object
) -> TraceSpan:
    """Return a 20 ms span that ends ``at_ms`` after the start."""
    begin_s = (START_MS + at_ms - 20) / 1_000
    given: dict[str, object] = {"duration_ms": 20.0, "error": False, "kind": kind, **more}
    trace = identity.partition("/")[0]
    return TraceSpan(begin_s, service, "work", trace, identity, parent, **given)  # type: ignore[arg-type]


def call(number: int, at_ms: int, caller: str, callee: str, **more: object) -> list[TraceSpan]:
    """Return the client and server spans of one call."""
    own = f"{caller}-{callee}-{number}"
    return [
        span(at_ms, caller, SpanKind.CLIENT, f"{own}/c", f"{own}/root", **more),
        span(at_ms - 1, callee, SpanKind.SERVER, f"{own}/s", f"{own}/c"),
    ]


def totals(
    meter: CallMeter, spans: list[TraceSpan], until_ms: int = 20_000
) -> dict[Link, LinkObservation]:
    """Return each link's last reading after all ``spans`` arrive at once."""
    for each in spans:
        meter.take(each)
    found: dict[Link, LinkObservation] = {}
    for at_ms in range(0, until_ms, 250):
        found |= {(s.caller, s.callee): s for s in meter.readings(START_MS + at_ms)}
    return found


def counted(found: dict[Link, LinkObservation]) -> dict[Link, tuple[int, int]]:
    return {link: (seen.requests, seen.errors) for link, seen in found.items()}


def test_client_and_server_spans_count_as_one_call_after_a_fixed_delay() -> None:
    meter = CallMeter(FLEET)
    for each in call(1, 0, "web", "orders", duration_ms=1_500.0):
        meter.take(each)

    # The call started at -20 ms and lasted 1.5 s.
    assert meter.readings(START_MS + LAG_MS) == []
    (seen,) = meter.readings(START_MS + LAG_MS + 2_000)
    assert (seen.caller, seen.callee, seen.requests, seen.errors) == ("web", "orders", 1, 0)
    assert (seen.late, seen.busy_ms, seen.lag_ms) == (1, 1_500, LAG_MS)
    assert meter.readings(START_MS + LAG_MS + 2_250) == [], "one reading a second"


def test_a_callee_that_died_is_known_by_its_address() -> None:
    """With Node's old conventions, the span has only a local address."""
    meter = CallMeter(FLEET)
    alive = [s for n in range(5) for s in call(n, n, "orders", "payments", peer="127.0.0.1:5001")]
    dead = [
        span(3_000 + n, "orders", SpanKind.CLIENT, f"d{n}/c", error=True, peer="127.0.0.1:5001")
        for n in range(4)
    ]

    assert counted(totals(meter, alive + dead)) == {("orders", "payments"): (9, 4)}


def test_external_failures_are_ignored_and_the_fleets_own_domain_is_learned() -> None:
    meter = CallMeter(FLEET)
    answered = call(1, 1, "web", "orders", peer="orders.acme.com:443")
    silent = [
        span(9_000 + n, "orders", SpanKind.CLIENT, f"x{n}/c", error=True, peer=f"{host}:443")
        for n, host in enumerate(["pricing.acme.com", "payments.stripe.com"])
    ]

    found = counted(totals(meter, answered + silent))
    assert found == {("web", "orders"): (1, 0), ("orders", "pricing"): (1, 1)}


def test_an_address_shared_by_two_services_is_attributed_to_neither() -> None:
    meter = CallMeter(FLEET)
    proxied = call(1, 1, "orders", "payments", peer="proxy:80")
    proxied += call(2, 2, "orders", "pricing", peer="proxy:80")
    lost = span(9, "orders", SpanKind.CLIENT, "x/c", error=True, peer="proxy:80")

    found = counted(totals(meter, [*proxied, lost]))

    assert found == {("orders", "payments"): (1, 0), ("orders", "pricing"): (1, 0)}
    assert meter.unknown == 1


def test_a_database_is_found_by_its_kind_and_a_service_by_the_first_label_of_its_host() -> None:
    database = span(1, "orders", SpanKind.CLIENT, "a/c", peer="10.0.0.7:5432")
    named = span(1, "orders", SpanKind.CLIENT, "b/c", peer="pricing.shop.svc.cluster.local:80")
    for each, callee in ((("postgresql",), "ledger"), (("Payments",), "payments")):
        found = totals(
            CallMeter(FLEET), [span(1, "orders", SpanKind.CLIENT, "a/c", peer_names=each)]
        )
        assert list(found) == [("orders", callee)]

    assert list(totals(CallMeter(FLEET), [database])) == []
    assert list(totals(CallMeter(FLEET), [named])) == [("orders", "pricing")]


def test_404_is_not_a_failure_and_every_retry_is_a_call() -> None:
    meter = CallMeter(FLEET)
    missing = call(1, 1, "web", "orders", error=True, failed=False)
    tries = [
        span(n, "orders", SpanKind.CLIENT, f"r/{n}", "r/root", error=True, peer="payments:80")
        for n in range(3)
    ]

    found = counted(totals(meter, missing + tries))

    assert found == {("web", "orders"): (1, 0), ("orders", "payments"): (3, 3)}


def test_nested_client_spans_count_as_one_call() -> None:
    outer = span(5, "orders", SpanKind.CLIENT, "t/outer", peer="payments:80")
    inner = span(4, "orders", SpanKind.CLIENT, "t/inner", "t/outer", peer="payments:80")
    answer = span(3, "payments", SpanKind.SERVER, "t/answer", "t/inner")

    assert counted(totals(CallMeter(FLEET), [inner, answer, outer])) == {
        ("orders", "payments"): (1, 0)
    }


def test_a_server_spans_caller_comes_from_its_parent_or_else_the_manifest() -> None:
    plain = [
        span(9, "orders", SpanKind.SERVER, "p/1"),
        span(8, "pricing", SpanKind.SERVER, "p/2", "p/1"),
    ]
    browser = span(5, "web", SpanKind.SERVER, "b/1", "b/in-the-browser", failed=True)
    anybody = span(5, "pricing", SpanKind.SERVER, "c/1")

    found = counted(totals(CallMeter(FLEET), [*plain, browser, anybody]))

    assert found == {
        ("web", "orders"): (1, 0),
        ("orders", "pricing"): (1, 0),
        ("customers", "web"): (1, 1),
        ("", "pricing"): (1, 0),
    }


def test_spans_of_old_recordings_give_calls_by_parent_and_child() -> None:
    old = [
        TraceSpan(START_MS / 1e3, "orders", "a", "t", "1", "", 30.0, error=False),
        TraceSpan(START_MS / 1e3, "payments", "b", "t", "2", "1", 20.0, error=True),
    ]

    assert counted(totals(CallMeter(FLEET), old)) == {
        ("web", "orders"): (1, 0),
        ("orders", "payments"): (1, 1),
    }


def test_a_late_callee_span_is_counted_late_and_a_duplicate_batch_once() -> None:
    meter = CallMeter(FLEET)
    caller, answer = call(1, 1, "orders", "payments", peer="10.0.0.9:80")
    assert totals(meter, [caller, caller]) == {}
    assert meter.unknown == 1

    meter.take(answer)
    (seen,) = meter.readings(START_MS + 21_000)

    assert (seen.requests, meter.unknown) == (1, 0)


def test_an_idle_link_keeps_its_totals_and_one_without_spans_goes_stale() -> None:
    meter = CallMeter(FLEET)
    totals(meter, call(1, 0, "web", "orders"))
    meter.take(span(20_000, "payments", SpanKind.INTERNAL, "other/1"))

    idle = meter.readings(START_MS + 21_000)
    silent = meter.readings(START_MS + 21_000 + SPANS_SILENT_MS + 1_000)

    assert [(seen.callee, seen.requests) for seen in idle] == [("orders", 1)]
    assert silent == []


def test_services_missing_from_the_manifest_are_only_counted() -> None:
    meter = CallMeter(FLEET)
    unknown_spans = call(1, 1, "stranger", "strange")
    external = span(1, "orders", SpanKind.CLIENT, "o/c", peer="api.example.com:443")

    assert totals(meter, [*unknown_spans, external]) == {}
    assert meter.unknown == 3


LINKS = [("web", "orders"), ("orders", "payments"), ("orders", "pricing"), ("web", "pricing")]


@settings(max_examples=40, derandomize=True)
@given(
    calls=st.lists(
        st.tuples(st.sampled_from(LINKS), st.integers(20, 30_000), st.booleans()), max_size=60
    ),
    phases=st.lists(st.integers(0, 4_999), min_size=4, max_size=4),
    skew_ms=st.integers(-300, 300),
    seed=st.integers(0, 99),
)
def test_the_totals_match_the_calls_whatever_the_batching(
    calls: list[tuple[Link, int, bool]], phases: list[int], skew_ms: int, seed: int
) -> None:
    """Each service sends its spans every five seconds, in any order. One clock is slightly off."""
    phase: dict[str, int] = dict(zip(("web", "orders", "payments", "pricing"), phases, strict=True))
    due: dict[int, list[TraceSpan]] = {}
    requests: Counter[Link] = Counter()
    failed: Counter[Link] = Counter()
    for number, (link, at_ms, has_failed) in enumerate(calls):
        requests[link] += 1
        failed[link] += has_failed
        for each in call(number, at_ms, *link, error=has_failed):
            sent_ms = at_ms + (phase[each.service] - at_ms) % 5_000
            off_s = skew_ms / 1_000 if each.service == "orders" else 0.0
            due.setdefault(sent_ms // 250, []).append(
                TraceSpan(each.t + off_s, *[getattr(each, n) for n in each.__struct_fields__[1:]])
            )
    meter, last = CallMeter(FLEET), dict[Link, LinkObservation]()
    shuffled = random.Random(seed)
    for tick in range(180):
        batch = due.pop(tick, [])
        shuffled.shuffle(batch)
        for each in batch:
            meter.take(each)
        for seen in meter.readings(START_MS + 250 * (tick + 1)):
            link = (seen.caller, seen.callee)
            if link in last:
                assert seen.requests >= last[link].requests
            last[link] = seen

    assert not due
    assert counted(last) == {link: (requests[link], failed[link]) for link in requests}


class Traffic:
    """Simulated traffic from customers to web to orders. Every service sends its spans in batches."""

    def __init__(self, per_second: float, batch_ms: int = 5_000) -> None:
        self.batch_ms = batch_ms
        self.random = random.Random(7)
        self.per_second = per_second
        self.fail_share = 0.0
        self.meter, self.window = CallMeter(FLEET), SlidingWindow(FLEET, cadence=UNDECLARED)
        self.now_ms = START_MS
        self._next_ms = 0.0
        self._waiting: dict[str, list[TraceSpan]] = {"web": [], "orders": []}
        self._number = 0

    def step(self) -> None:
        """Advance by a quarter of a second."""
        self.now_ms += 250
        while self._next_ms < self.now_ms - START_MS:
            self._ask(round(self._next_ms))
            self._next_ms += self.random.expovariate(self.per_second) * 1_000
        for index, waiting in enumerate(self._waiting.values()):
            if (self.now_ms - START_MS - 1_750 * index) % self.batch_ms == 0:
                for each in waiting:
                    self.meter.take(each)
                waiting.clear()
        for seen in self.meter.readings(self.now_ms):
            self.window.add(seen)

    def _ask(self, at_ms: int) -> None:
        self._number += 1
        fails = self.random.random() < self.fail_share
        trace = str(self._number)
        self._waiting["web"] += [
            span(at_ms, "web", SpanKind.SERVER, f"{trace}/1", failed=fails),
            span(at_ms - 1, "web", SpanKind.CLIENT, f"{trace}/2", f"{trace}/1", failed=fails),
        ]
        answer = span(at_ms - 2, "orders", SpanKind.SERVER, f"{trace}/3", f"{trace}/2")
        self._waiting["orders"].append(answer)


def _five_healthy_minutes(per_second: float, batch_ms: int = 5_000) -> Traffic:
    traffic = Traffic(per_second, batch_ms)
    for _ in range(4 * 300):
        traffic.step()
        assert anomalies(traffic.window, FLEET, traffic.now_ms) == ()
    return traffic


def test_healthy_traffic_in_batches_is_no_anomaly_and_failures_are_one_within_15_s() -> None:
    traffic = _five_healthy_minutes(20.0)
    assert traffic.window.links["web", ServiceName("orders")].baseline.requests > 3_000

    traffic.fail_share = 0.4
    for _ in range(4 * 15):
        traffic.step()
    found = anomalies(traffic.window, FLEET, traffic.now_ms)

    assert ("orders", SignalKind.ERRORS) in {(a.signal.service, a.signal.kind) for a in found}


def test_a_call_every_three_seconds_is_no_anomaly() -> None:
    traffic = _five_healthy_minutes(1 / 3)
    assert not traffic.window.is_stale(traffic.now_ms)


def test_slower_batches_are_waited_for_longer() -> None:
    traffic = _five_healthy_minutes(5.0, batch_ms=10_000)
    (seen, *_) = traffic.meter.readings(traffic.now_ms + 1_000)
    assert 10_000 <= seen.lag_ms <= 11_000
