"""The HTTP routes for changes, on a real ingest endpoint with a real change log."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from engine.core.net.access import AccessScope, Grant, ListenConfig
from engine.core.net.token import load_or_create_token
from engine.core.types import ChangeKind, ChangeVerdict, Digest
from engine.observe.changes.model import ChangeReport, ServiceState
from engine.observe.changes.store.change_log import ChangeCoverage
from engine.observe.telemetry.adapters.api_request import MAX_API_BODY_BYTES
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.listener import serve_ingest
from engine.server.changes.change_api import MAX_RECORDS_PER_MINUTE, ChangeApi
from engine.stream.issued_tokens import IssuedTokens
from engine.stream.queries import InventoryQuery, QueryFailed
from tests.cluster_harness import MANIFEST
from tests.example_changes import HEALTHY, INCONCLUSIVE, UNHEALTHY, entry, store
from tests.unit.server.change_engine import ChangeEngine

INGEST_TOKEN = "token-of-every-application"
FLAG = {"service": "payments", "name": "new-checkout"}


class Api(ChangeEngine):
    """An engine's change log behind its ingest endpoint, with two access tokens."""

    url = ""
    unseen: tuple[Any, ...] | None = ()
    """The changes that the next scan finds, or None if it fails."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        load_or_create_token(self.paths.stream_token)
        self.issued = IssuedTokens(
            self.paths.stream_token, directory / "t", self.paths.revoked_tokens
        )
        self.viewer, self.operator = (
            self.issued.issue(Grant(it, it.name.lower())).read_text().strip()
            for it in (AccessScope.VIEWER, AccessScope.OPERATOR)
        )

    async def scan(self, query: InventoryQuery) -> None:
        assert query.rescans
        if self.unseen is None:
            raise QueryFailed("the actuator does not answer")
        for it in self.unseen:
            store(self.paths.change_log, it)

    async def send(self, path: str, token: str = "", body: object = None) -> tuple[int, Any]:
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        method, url = "GET" if body is None else "POST", f"{self.url}/v1/changes{path}"
        async with aiohttp.request(method, url, json=body, headers=headers) as response:
            return response.status, await response.json()

    async def verdict(self, query: str = "") -> object:
        return (await self.send(f"/verdict?service=payments{query}", self.viewer))[1]["verdict"]


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    found = Api(tmp_path)
    routes = ChangeApi(found.paths, found.views, found.clock, found.scan).answer
    server = serve_ingest(Intake(), INGEST_TOKEN, ListenConfig(), found.clock, api=routes)
    async with server as (_, port):
        found.url = f"http://127.0.0.1:{port}"
        yield found
    found.intake.close()


async def test_only_a_valid_access_token_reads_or_records(api: Api) -> None:
    api.issued.revoke("operator", 0)
    for token in ("", INGEST_TOKEN, api.operator):
        assert (await api.send("", token, FLAG))[0] == 401
        assert (await api.send("/verdict?service=payments", token))[0] == 401
        hook = {"name": "payments", "metadata": {"token": token}}
        assert (await api.send("/flagger", body=hook))[0] == 401

    assert (await api.send("", api.viewer, FLAG))[0] == 403
    assert await api.verdict() == "no-change"


async def test_a_recorded_change_has_its_author_and_no_secret_and_cannot_be_undone(
    api: Api,
) -> None:
    body = FLAG | {"description": "on\nwith password=hunter2hunter2", "author": "ana"}
    status, change = await api.send("", api.operator, body)

    assert (status, change["author"], change["can_undo"]) == (201, "ana via token operator", False)
    assert change["summary"].startswith("new-checkout: on with ")
    assert "hunter2" not in change["summary"]
    assert await api.verdict(f"&change={change['id']}") == "pending"


@pytest.mark.parametrize("verdict", [HEALTHY, UNHEALTHY, INCONCLUSIVE, None])
async def test_argo_rollouts_reads_the_verdict_and_flagger_passes_only_if_it_is_healthy(
    api: Api, verdict: ChangeVerdict | None
) -> None:
    store(api.paths.change_log, entry("payments", api.clock.unix_ms() - 60_000, verdict))
    hook = {"name": "payments", "namespace": "shop", "phase": "Progressing", "checksum": "85d5"}
    status, _ = await api.send("/flagger", body=hook | {"metadata": {"token": api.viewer}})

    assert await api.verdict() == (verdict or "pending")
    assert status == (200 if verdict is HEALTHY else 412)


async def test_the_previous_deployment_does_not_answer_for_one_that_is_not_seen_yet(
    api: Api,
) -> None:
    now_ms = api.clock.unix_ms()
    store(api.paths.change_log, entry("payments", now_ms - 300_000, HEALTHY))
    assert await api.verdict() == "healthy"
    api.unseen = None
    assert await api.verdict() == "pending"
    api.unseen = (entry("payments", now_ms - 1_000, None),)
    assert await api.verdict() == "pending"


async def test_an_older_deployment_does_not_answer_for_a_version_or_a_time(api: Api) -> None:
    at_ms = api.clock.unix_ms() - 3_600_000
    old = entry("payments", at_ms, HEALTHY, ChangeKind.RELEASE, new_version="shop/payments:41")
    store(api.paths.change_log, old)
    queries = ("", "&since=10m", "&version=42", "&version=4", "&version=41", "&since=2h")

    assert [await api.verdict(it) for it in queries] == [*["no-change"] * 4, *["healthy"] * 2]


@pytest.mark.parametrize(
    ("query", "words"),
    [
        ("", "service is missing"),
        ("service=paymnets", "unknown service"),
        ("service=payments&since=soon", "not a time"),
        ("service=payments&version=", "version is empty"),
        ("service=payments&verison=41", "unknown parameter"),  # codespell:ignore
        ("change=abcdef", "not found"),
    ],
)
async def test_a_wrong_query_is_rejected(api: Api, query: str, words: str) -> None:
    status, body = await api.send(f"/verdict?{query}", api.viewer)

    assert status == 400
    assert words in body["message"]


async def test_the_size_and_the_rate_of_recorded_changes_are_limited(api: Api) -> None:
    assert (await api.send("", api.operator, {"name": "x" * MAX_API_BODY_BYTES}))[0] == 413
    assert (await api.send("", api.operator, FLAG | {"kind": "toggle"}))[0] == 400
    sent = [await api.send("", api.operator, FLAG) for _ in range(MAX_RECORDS_PER_MINUTE + 1)]

    assert [status for status, _ in sent] == [*[201] * MAX_RECORDS_PER_MINUTE, 429]


@pytest.mark.parametrize(
    ("name", "matching", "others"),
    [
        ("shop:42 (4f3efd4c01aa)", "42 shop:42 ghcr.io/ops/shop:42 4f3efd4", "4 shop 41 4f3efd5"),
        ("shop:42, envoy:1.31", "42 shop:42", "envoy:42"),
        ("4f3efd4c01", f"4f3efd4 4f3efd4c01{'0' * 30}", "4f3e"),
        ("20261226", "20261226", "202612261 20261226120000"),
    ],
)
async def test_a_version_is_found_in_the_names_that_observers_give(
    api: Api, name: str, matching: str, others: str
) -> None:
    release = entry("payments", api.clock.unix_ms(), HEALTHY, ChangeKind.RELEASE, new_version=name)
    store(api.paths.change_log, release)

    assert {await api.verdict(f"&version={it}") for it in matching.split()} == {"healthy"}
    assert {await api.verdict(f"&version={it}") for it in others.split()} == {"no-change"}


async def test_a_new_service_is_observed_only_since_its_first_reading(api: Api) -> None:
    now_ms = api.clock.unix_ms()
    state = ServiceState(service="payments", current=Digest(b""), since_ms=now_ms - 60_000)
    report = ChangeReport(at_ms=now_ms, states=(state,))
    api.reports.add(report, now_ms, MANIFEST)
    api.intake.coverage = ChangeCoverage(1, ())
    history = api.views.history(now_ms)

    assert history is not None
    assert history.observed_ms == {"payments": now_ms - 60_000}


async def test_many_feature_flags_do_not_hide_a_bad_release(api: Api) -> None:
    at_ms = api.clock.unix_ms() - 300_000
    flags = (entry("payments", at_ms + 60_000 + it, HEALTHY, ChangeKind.FLAG) for it in range(20))
    store(api.paths.change_log, entry("payments", at_ms, UNHEALTHY, ChangeKind.RELEASE), *flags)

    assert await api.verdict() == "unhealthy"
