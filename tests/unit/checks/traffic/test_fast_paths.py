"""The shortcuts for busy logs give the same results as the plain calculations."""

import random
from bisect import bisect_left
from collections import Counter
from ipaddress import IPv4Address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.net.host_names import _parse_public_network, public_network
from engine.observe.checks.traffic import batches, load
from engine.observe.checks.traffic.clients import is_health_path, is_own_probe
from engine.observe.checks.traffic.load import CLIENT, ROUTE, USER_AGENT, SiteLoad, Tally
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.monitor import LogMonitor
from engine.observe.checks.traffic.routes import (
    RouteTable,
    has_long_number,
    is_asset,
    segments_of,
    shape_of,
)
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.statistics import LATENCY_BOUNDS_MS, TrafficHistory
from engine.observe.checks.traffic.visited_pages import _is_plain_page

NOW_MS = 1_767_268_800_000
_WORDS = ("/", "/", "/", "/api/v", "v", "s", "oauth", "i", "n", "fa", "-", ".", "post", "/health")
_ENDINGS = (".mp", ".woff", ".js", ".json", "1", "2", "3", "18", "123", "98765", "\u0663")
PATHS = st.lists(st.sampled_from(_WORDS + _ENDINGS), max_size=9).map(lambda it: "/" + "".join(it))


@given(PATHS)
def test_a_path_is_classified_like_its_shape(path: str) -> None:
    for classify in (segments_of, is_asset, is_health_path):
        assert classify(shape_of(path)) == classify(path)


@given(PATHS)
def test_a_path_with_a_long_number_is_no_plain_page(path: str) -> None:
    assert not (has_long_number(path) and _is_plain_page(path))


def test_ipv4_addresses_are_classified_as_the_standard_library_parses_them() -> None:
    prefixes = [str(IPv4Address(it << 16 | 258)) for it in range(1 << 16)]
    odd = ("0.0.0.0", "01.2.3.4", "1.2.3.256", "1.2.3", "1.2.3.4.5", "1.2.3.4 ", "::ffff:1.2.3.4")
    for address in (*prefixes, *odd, "", "..."):
        assert public_network(address) == _parse_public_network(address), address


@given(st.lists(st.sampled_from([0, 9, 10, 11, 250, 9_999, 10_000, 10_001]), min_size=1))
def test_the_histogram_has_each_duration_in_its_bucket(durations_ms: list[int]) -> None:
    history = TrafficHistory()
    history.add(NOW_MS, (len(durations_ms), 0, 0), durations_ms)
    buckets = Counter(bisect_left(LATENCY_BOUNDS_MS, it) for it in durations_ms)
    expected = tuple(buckets[it] for it in range(len(LATENCY_BOUNDS_MS) + 1))
    assert history.between(NOW_MS, NOW_MS + 1).histogram == expected


@given(st.lists(st.binary(max_size=12)))
def test_each_batch_is_as_full_as_its_limits_allow(lines: list[bytes]) -> None:
    expected: list[list[bytes]] = []
    for line in (it if len(it) <= 10 else b"" for it in lines):
        if not expected or len(expected[-1]) == 3 or len(b"".join(expected[-1]) + line) > 10:
            expected.append([])
        expected[-1].append(line)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(batches, "MAX_BATCH_LINES", 3)
        patch.setattr(batches, "MAX_BATCH_BYTES", 10)
        assert list(batches.in_batches(lines)) == expected


def _random_request(rng: random.Random, number: int) -> Request:
    return Request(
        rng.choice(("GET", "HEAD", "POST")),
        rng.choice(("/", "/cart", f"/items/{rng.randrange(9_999)}", f"/{_name(rng)}/{_name(rng)}")),
        rng.choice((200, 200, 200, 302, 499, 500, 504)),
        client=f"client-{number}" if number % 9 else "-",
        agent=rng.choice(("Firefox", "Chrome", "", "incident-commander")),
        duration_ms=rng.choice((-1, 0, 30, 1_500, 2_000)),
        upstream=rng.choice(("", "a", "b")),
        forwarded_for=rng.choice(("", "", "-", "10.0.0.1")),
    )


def _name(rng: random.Random) -> str:
    return "".join(rng.choices("abcdefgh", k=2))


@pytest.mark.parametrize("count", [60, 3 * load.MAX_OPEN_SOURCES])
def test_the_busiest_sources_are_counted_as_if_each_request_was_added_alone(count: int) -> None:
    rng = random.Random(count)
    expected, site = load._Bin(NOW_MS, Tally(), {}), SiteLoad()
    requests = [_random_request(rng, number) for number in range(count) if number % 9]
    requests += [_random_request(rng, 0), *[Request("GET", "/", 200, "late and busy")] * 3]
    for it in requests:
        part = Tally(1, *load._outcome(it), max(0, it.duration_ms))
        part.is_forwarded, part.upstream = it.forwarded_for not in ("", "-"), it.upstream
        expected.total.add(part)
        for source in ((CLIENT, it.client), (USER_AGENT, it.agent), (ROUTE, it.method)):
            if source[1] in ("", "-") or is_own_probe(it.agent):
                continue
            part.variants = {it.agent if source[0] == CLIENT else it.client}
            expected.sources.setdefault(source, Tally()).add(part)
    site.add(NOW_MS, [(it, it.client, it.method) for it in requests])
    (found,) = site._bins
    assert found.total == expected.total
    assert found.sources == {it: expected.sources[it] for it in found.sources}
    assert all(expected.count(it) == 1 for it in expected.sources.keys() - found.sources.keys())
    assert (found.sources == expected.sources) == (count == 60)


@pytest.mark.parametrize("seed", range(3))
def test_routes_are_counted_as_if_each_request_was_looked_up_alone(seed: int) -> None:
    rng, table, monitor = random.Random(seed), RouteTable(), LogMonitor(TrafficConfig(()))
    requests = [_random_request(rng, number) for number in range(3_000)]
    expected = Counter(
        table.route_of(it.method, it.target, is_served=it.status < 400)
        for it in requests
        if not is_own_probe(it.agent)
    )
    monitor.add(NOW_MS, requests)
    assert {name: it.requests for name, it in monitor.routes.items()} == expected
