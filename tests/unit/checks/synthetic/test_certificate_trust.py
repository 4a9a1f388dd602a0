"""A site's chain is verified as a client does it, within the collector's time."""

import pytest
from cryptography import x509

from engine.observe.checks.synthetic.certificates import TlsEndpoint
from engine.observe.checks.synthetic.read import certificates, tls
from tests.replayed import replayed
from tests.unit.checks.synthetic.servers import PEM, issue, presenting, serving
from tests.unit.checks.synthetic.test_certificates import CRITICAL, ROOT, SITE, WARNING, found

MIDDLE = issue("Middle", 900, 1_000, ROOT)
LEAF = issue(SITE, 60, by=MIDDLE)
LOGGED = x509.UnrecognizedExtension(x509.PrecertificateSignedCertificateTimestamps.oid, b"\4\2\0\0")


def collector(*ports):
    sites = [TlsEndpoint(host="127.0.0.1", port=it, server_name=SITE, is_site=True) for it in ports]
    return certificates.CertificateCollector(sites, None, is_site_tls=False)


@pytest.mark.parametrize(
    ("chain", "check", "at_first"),
    [
        ([issue(SITE, 60)], "untrusted", []),
        ([issue(SITE, 60, by=issue("Origin", 60))], "untrusted", []),
        ([issue(SITE, 60, by=MIDDLE, extension=LOGGED)], "untrusted", [WARNING]),
        ([issue(SITE, 95, by=MIDDLE, extension=LOGGED), MIDDLE], "untrusted", [WARNING]),
        ([issue("default.test", 60)], "wrong_name", [WARNING]),
    ],
    ids=["self-signed", "private", "incomplete", "not valid yet", "placeholder"],
)
def test_only_a_loss_of_trust_is_critical(tmp_path, monkeypatch, chain, check, at_first):
    (tmp_path / "ca.pem").write_bytes(ROOT[0].public_bytes(PEM))
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.setattr(tls, "TIMEOUT_S", 60)
    bad, good = presenting(tmp_path, *chain), presenting(tmp_path, LEAF, MIDDLE)
    with serving(tls=bad) as server:
        checker = collector(server.server_port)
        assert [it[1] for it in found(checker)] == at_first
        lost = [(f"certificate.{check}", CRITICAL, SITE, "")]
        for later_s, context, expected in (
            (4_000, good, []),
            (8_000, bad, lost),
            (8_060, good, []),
        ):
            server.tls = context
            assert found(checker, later_s) == expected


def test_the_reason_for_distrust_replays(tmp_path, monkeypatch):
    monkeypatch.setattr(tls, "TIMEOUT_S", 60)
    with serving(tls=presenting(tmp_path, issue(SITE, 60))) as server:
        endpoint = TlsEndpoint(host="127.0.0.1", port=server.server_port, server_name=SITE)
        assert replayed(lambda: tls.read_distrust(endpoint)) == "it is self-signed"


def test_silent_sites_are_tried_in_turns_and_ever_less_often(monkeypatch):
    tried = []

    def time_out(endpoint, _now_ms):
        tried.append(endpoint.port)
        raise TimeoutError

    def count(later_s):
        tried.clear()
        context = certificates.CheckContext(now_ms=10**12 + 1_000 * later_s)
        assert len(checker.collect(context).unavailable) == 100
        return len(tried)

    monkeypatch.setattr(tls, "read_chain", time_out)
    checker = collector(*range(100))
    assert [count(it) for it in (0, 1, 60, 61, 120, 180)] == [64, 36, 64, 36, 0, 64]
    monkeypatch.setattr(certificates, "READ_BUDGET_S", 0)
    assert count(9_000) == 0
