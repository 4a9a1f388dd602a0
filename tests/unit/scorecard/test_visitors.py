"""Simulated visitors, tested against a small site on loopback."""

import asyncio
from contextlib import suppress

import pytest
from aiohttp import web

from lab.harness.fleets import Fleet, Journey
from lab.scorecard import visitors
from lab.scorecard.visitors import Visitors
from tests import tls_sites


class Site:
    def __init__(self):
        self.url = ""
        self.release = asyncio.Event()
        self.paths = []
        self.clients = []

    async def handle(self, request):
        self.paths.append(request.path)
        self.clients.append((request.host, request.remote))
        if request.path == "/hang":
            await self.release.wait()
        if request.method == "POST":
            is_valid = (await request.post()).get("csrf") == request.cookies.get("csrf", "none")
            return web.Response(text="Welcome", status=200 if is_valid else 403)
        response = web.Response(text='<input name="csrf" value="t1">')
        response.set_cookie("csrf", "t1")
        response.set_status(500 if request.path == "/error" else 200)
        return response


@pytest.fixture
async def site():
    site = Site()
    runner = web.ServerRunner(web.Server(site.handle))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    site.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    yield site
    site.release.set()
    await runner.cleanup()


async def result_of(url, journey):
    return (await Visitors(Fleet("test", url, 1, (journey,))).visit(journey)).result


@pytest.mark.parametrize(
    ("journey", "result"),
    [
        (Journey("home", "/"), "ok"),
        (Journey("error", "/error"), "500"),
        (Journey("wrong page", "/", expect="Welcome"), "content"),
        (Journey("login", "/", form={"user": "a"}, token_field="csrf", expect="Welcome"), "ok"),
        (Journey("no token", "/", form={"user": "a"}), "403"),
    ],
)
async def test_a_visit_records_what_the_visitor_got(site, journey, result):
    assert await result_of(site.url, journey) == result


async def test_a_failed_handshake_is_a_tls_error(site):
    assert await result_of(site.url.replace("http", "https"), Journey("home", "/")) == "tls"


async def test_a_visit_without_an_answer_times_out(site, monkeypatch):
    monkeypatch.setattr(visitors, "VISIT_TIMEOUT_S", 0.05)
    assert await result_of(site.url, Journey("hang", "/hang")) == "timeout"


async def test_good_visits_are_not_shown_while_an_earlier_one_hangs(site, monkeypatch):
    monkeypatch.setattr(visitors, "VISIT_TIMEOUT_S", 600)
    crowd = Visitors(Fleet("test", site.url, 20, (Journey("a", "/hang"), Journey("b", "/"))))
    task = asyncio.create_task(crowd.run())
    while site.paths.count("/") < 4:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    shown = crowd.since(0)
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task
    assert len(shown) <= 1


async def test_a_visit_asks_for_its_own_site_from_an_address_of_the_visitor_network(site):
    journey = Journey("wiki", "/", host="wiki.example.test")
    crowd = Visitors(Fleet("test", site.url, 1, (journey,), visitor_network="127.0.1.0/24"))
    for _ in range(5):
        await crowd.visit(journey)
    hosts, sources = zip(*site.clients, strict=True)
    assert set(hosts) == {"wiki.example.test"}
    assert all(it.startswith("127.0.1.") for it in sources)
    assert len(set(sources)) > 1


async def test_an_extra_round_makes_every_kind_of_visit_and_counts(site, monkeypatch):
    monkeypatch.setattr(visitors, "ROUND_S", 0.05)
    crowd = Visitors(Fleet("test", site.url, 0.01, (Journey("a", "/"), Journey("b", "/error"))))
    await crowd.add_round()
    await crowd.add_visit("b")
    first, second, _ = made = crowd.since(0)
    assert [(it.journey, it.result) for it in made] == [("a", "ok"), ("b", "500"), ("b", "500")]
    assert second.started_at - first.started_at >= 0.045


async def test_visitors_trust_the_fleets_simple_authority(tmp_path):
    authority, journey = tls_sites.Authority(tmp_path), Journey("home", "/")
    authority.issue("localhost")
    async with tls_sites.site(tls_sites.responds(), authority.context) as port:
        url = f"https://localhost:{port}"
        fleet = Fleet("test", url, 1, (journey,), ca_file=str(authority.ca_file))

        assert not (await Visitors(fleet).visit(journey)).failed
