import asyncio
import gzip

import aiohttp
import pytest

from engine.config.loader import read_settings
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.observe.checks.synthetic import expectation
from engine.observe.checks.synthetic.expectation import BodyExpectation
from engine.observe.telemetry import probe_failures
from engine.observe.telemetry.adapters.health_checks import HealthChecker
from engine.observe.telemetry.adapters.health_probe import probe
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from tests.single_reads import check_once
from tests.unit.checks.synthetic.servers import serving

REPORT = b'{"status": "DOWN", "db": {"up": true}, "nodes": [{"lag": 0}], "a.b": "c"}'
LATIN = {"Content-Type": "text/html; charset=iso-8859-1", "Content-Encoding": "gzip"}


def with_session(call):
    async def run():
        async with aiohttp.ClientSession() as session:
            return await call(session)

    return asyncio.run(run())


@pytest.mark.parametrize(
    ("headers", "body", "expect", "reason"),
    [
        (LATIN, gzip.compress("Grüße".encode("latin-1")), {"text": "Grüße"}, ""),
        ({}, '<meta charset="koi8-r">Привет'.encode("koi8-r"), {"text": "Привет"}, ""),
        ({"Content-Type": "text/html; charset=zip"}, b"Q&amp;A", {"text": "Q&A"}, ""),
        (LATIN, gzip.compress(b" " * 2**21 + b"end"), {"text": "end"}, expectation.TEXT_MISSING),
        ({}, b"Fatal error", {"absent_text": ("Warning", "Fatal")}, expectation.TEXT_PRESENT),
        ({}, REPORT, {"json": {"db": {"up": True}, "$.nodes[0].lag": 0, "a.b": "c"}}, ""),
        ({}, REPORT, {"json": {"db.up": 1}}, expectation.JSON_DIFFERS),
        ({}, REPORT, {"json": {"db.up.more": True}}, expectation.JSON_DIFFERS),
        ({}, REPORT, {"text": "db"}, probe_failures.REPORTS_DOWN),
        ({}, b"<html>", {"json": {"a": 1}}, expectation.NOT_JSON),
    ],
    ids=range(10),
)
def test_the_probe_evaluates_the_page_after_a_redirect(headers, body, expect, reason):
    def respond(request):
        return (200, headers, body) if request.path == "/a" else (302, {"Location": "/a"}, b"")

    with serving(respond) as server:
        result = with_session(lambda it: probe(it, server.url, expect=BodyExpectation(**expect)))
    assert result.reason == reason
    assert probe_failures.reason_in(f"probe: {reason}") == reason


def test_a_health_check_fails_with_its_reason_but_a_new_expectation_must_pass_first():
    before = HealthyOnceUrls()

    def failures(text):
        found, expect = probe_failures.CheckFailures(), {"api": BodyExpectation(text)}
        checker = HealthChecker(
            {"api": server.url}, found.note, SystemClock(), before=before, expect=expect
        )
        with_session(lambda session: check_once(checker, session))
        return [it.text for it in found.current()]

    with serving(lambda _: (200, {}, b"ready")) as server:
        assert failures("ready") == failures("raedy") == []
        server.respond = lambda _: (200, {}, b"starting")
        assert failures("ready") == [f"health check: {expectation.TEXT_MISSING}"]


def test_the_settings_accept_expectations_only_for_http(tmp_path):
    text = (
        '[probe]\nurl = "http://a/"\nexpect.text = "Hi"\n'
        '[[service]]\nname = "api"\nhealth = "http://a:1"\nexpect.json = { db.up = true }\n'
    )
    (path := tmp_path / "settings.toml").write_text(text)
    settings = read_settings(path)[0]
    assert settings.probe.probe_source(None).expect == BodyExpectation("Hi")
    assert settings.expect["api"].mismatch('{"db": {"up": false}}').expected == "db.up"
    path.write_text(text.replace("http://a:1", "tcp://a:1"))
    with pytest.raises(Malformed, match="needs an HTTP health check"):
        read_settings(path)
