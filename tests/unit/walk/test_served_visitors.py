"""The visitors' requests and the site's name show whether an expired certificate shuts anybody out."""

import pytest

from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.synthetic.certificates import (
    Certificate,
    ServedChain,
    TlsEndpoint,
    certificate_findings,
)
from engine.observe.checks.traffic.request_samples import LoggedRequest, RequestSample
from engine.observe.topology.model import Site
from engine.server.walks.served_visitors import weighed_expiry

_, WARNING, CRITICAL = FindingSeverity
NOW_MS, EXPIRED_S = 10**12, 600
SECURE, PLAIN = Site("a.test", "proxy", ("a.test",), is_tls=True), Site("b.test", "proxy")
CDN, OTHER, OWN = "104.16.0.1", "198.51.100.1", "127.0.0.1"


def severity(ages_s=(), address=OWN, issuer="CA", sites=(SECURE,), is_discovered=True):
    leaf = Certificate(
        name="a.test",
        names=("a.test",),
        subject="a.test",
        issuer=issuer,
        fingerprint="",
        not_before_ms=0,
        not_after_ms=NOW_MS - 1_000 * EXPIRED_S,
    )
    endpoint = TlsEndpoint(host=OWN, port=443, server_name="a.test", is_discovered=is_discovered)
    chains = [ServedChain(endpoint=endpoint, chain=(leaf,), service="proxy", has_users=True)]
    samples = (
        RequestSample(0, NOW_MS - 1_000 * it, "GET", "GET /", 200, 1, "", False, False)
        for it in ages_s
    )
    requests = [LoggedRequest("proxy", "", it) for it in samples]
    [finding] = certificate_findings(chains, NOW_MS)
    resolve, is_own = lambda _: [address], lambda it: it == OWN
    return weighed_expiry(finding, chains, sites, requests, resolve, is_own, NOW_MS).severity


@pytest.mark.parametrize(
    ("ages_s", "expected"),
    [
        (range(1, 20, 2), WARNING),
        (range(50, 500, 60), WARNING),
        (range(10, 30), CRITICAL),
        ((1, 300), CRITICAL),
        ((20, 40, *range(300, 500)), CRITICAL),
        ((601, 602, 603, 604, 3_000), CRITICAL),
    ],
    ids=["busy", "quiet", "ceased", "a scanner", "tried by hand", "before the expiry"],
)
def test_visits_count_until_they_cease(ages_s, expected):
    assert severity(ages_s) is expected


def test_visits_do_not_count_if_they_may_be_those_of_a_plain_site():
    assert severity(range(20), sites=(SECURE, PLAIN)) is CRITICAL


@pytest.mark.parametrize(
    ("address", "issuer", "expected"),
    [(CDN, "CA", WARNING), (OTHER, "a.test", WARNING), (OTHER, "CA", CRITICAL), (OWN, "a.test", CRITICAL)],
)  # fmt: skip
def test_without_visits_the_name_decides(address, issuer, expected):
    assert severity(address=address, issuer=issuer) is expected


def test_a_cdn_is_no_excuse_if_the_visits_have_ended_with_the_certificate():
    assert severity(range(EXPIRED_S + 1, EXPIRED_S + 60), address=CDN) is CRITICAL


def test_a_pause_of_a_quiet_site_does_not_show_that_visits_have_ended():
    assert severity(range(EXPIRED_S + 1, EXPIRED_S + 420, 60), address=CDN) is WARNING


def test_a_configured_endpoint_stays_critical():
    assert severity(address=CDN, is_discovered=False) is CRITICAL


def test_visits_have_ceased_after_a_silence_that_is_longer_than_each_pause():
    assert severity((250, 260, 270, 280, 290, 300, 310, 430)) is CRITICAL
