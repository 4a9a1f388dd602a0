import csv
import gzip
import io
import itertools
import json
import math
import random
import time
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import pytest

import main
from engine.config.loader import read_settings
from tests.unit.incidents.backtest.prometheus_double import Double, listening

SERVICES = ("front", "orders", "payments")
NOW_S = int(time.time())
FAILS_S = NOW_S - 5 * 3_600
FOR_S = 1_200


def is_unhealthy(service, at_s):
    return service == "payments" and FAILS_S <= at_s < FAILS_S + FOR_S


@cache
def noise(service, at_s, name):
    return random.Random(f"{service}{name}{at_s}").gauss(1.0, 0.05)


def requests(service, at_s):
    return 100 * (1 + 0.3 * math.sin(at_s / 13_750)) * noise(service, at_s, "requests")


def errors(service, at_s):
    return (20 if is_unhealthy(service, at_s) else 0.05) * noise(service, at_s, "errors")


def alerts(service, at_s):
    return (
        1.0
        if is_unhealthy(service, at_s - 600) or (service == "front" and at_s > NOW_S - 3_000)
        else None
    )


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("engine.reports.backtest.prometheus_client.MIN_PAUSE_S", 0.0)
    monkeypatch.setattr(
        "engine.cli.common.parallel.parallel_map", lambda work, pieces: map(work, pieces)
    )
    monkeypatch.chdir(tmp_path)
    counted = {"http_requests_total": requests, "failed:http_requests_total": errors}
    double = Double(SERVICES, {**counted, "up": lambda *_: 1.0, "ALERTS": alerts})
    with listening(double):
        yield double


@pytest.fixture
def unjudged(shop, monkeypatch):
    """Return the shop with analysis disabled, so that querying and writing are quick."""
    monkeypatch.setattr("engine.cli.backtest.command._analyze_all", lambda *_: [])
    return shop


def ask(shop, *more):
    return main.main(["backtest", "--prometheus", shop.url, "--since", "12h", *more])


def test_what_broke_is_noticed_suspected_and_compared_with_alerts(shop, tmp_path, capsys):
    assert ask(shop, "--out", "a.json", "--out", "a.html", "--out", "a.md") == 0
    report = json.loads((tmp_path / "a.json").read_text())
    (incident,) = report["incidents"]
    noticed = incident["noticed"]
    assert FAILS_S <= noticed["at_s"] <= FAILS_S + 300
    assert noticed["suspects"][0]["service"] == "payments"
    assert incident["proposal"]["repair"] == ""
    assert 300 <= incident["ahead_s"] <= 600
    assert [(it["service"], it["times"]) for it in report["alone"]] == [("front", 1)]
    assert len(report["summary"]) == 6
    assert capsys.readouterr().out.splitlines() == report["summary"]
    assert "payments" in (tmp_path / "a.md").read_text()
    page = (tmp_path / "a.html").read_text()
    assert "of requests to payments failed" in page
    assert "<svg" in page
    assert "<script" not in page


def test_an_interrupted_backtest_resumes(shop, monkeypatch, capsys):
    with monkeypatch.context() as while_it_judges:
        while_it_judges.setattr("engine.cli.backtest.command._analyze_all", interrupted)
        assert ask(shop) == main.INTERRUPTED
    assert "run the same command to resume" in capsys.readouterr().err
    before = stretches(shop)
    assert before
    assert ask(shop) == 0
    assert stretches(shop) == before


def test_cached_data_does_not_count_in_the_remaining_time(unjudged, monkeypatch, capsys):
    monkeypatch.setattr("engine.cli.backtest.command.time.time", lambda: float(NOW_S))
    assert ask(unjudged) == 0
    capsys.readouterr()
    ticks = itertools.count()
    clock = SimpleNamespace(monotonic=lambda: float(next(ticks)))
    monkeypatch.setattr("engine.reports.backtest.prometheus_client.time", clock)
    assert ask(unjudged) == 0
    progress_lines = [it for it in capsys.readouterr().err.splitlines() if "queries" in it]
    assert progress_lines
    assert all("about 0 s" in it for it in progress_lines)


def interrupted(*_):
    raise KeyboardInterrupt


def stretches(shop):
    """Return the queries that covered whole time ranges."""
    ranges = [given for path, given in shop.requests if path.endswith("/query_range")]
    return [it for it in ranges if "count_over_time" not in it["query"]]


def test_what_is_too_much_at_once_is_asked_for_in_halves(shop, tmp_path):
    shop.max_samples = 1_000 * len(SERVICES)
    assert ask(shop, "--out", "a.json") == 0
    report = json.loads((tmp_path / "a.json").read_text())
    assert [it["noticed"]["suspects"][0]["service"] for it in report["incidents"]] == ["payments"]
    assert report["basis"]["left_out"] == []


def test_a_server_that_limits_label_queries_gets_smaller_queries(unjudged, tmp_path):
    unjudged.max_scanned_rows = len(SERVICES)
    assert ask(unjudged, "--out", "a.json") == 0
    report = json.loads((tmp_path / "a.json").read_text())
    assert {metric for metric, _ in report["basis"]["queries"]} == {"errors", "requests", "up"}
    assert report["basis"]["left_out"] == []


def test_a_server_that_answers_for_a_month_at_most_is_asked_for_more(unjudged, capsys):
    unjudged.longest_s, unjudged.reaches_to_s = 30 * 86_400, NOW_S - 8 * 3_600
    assert main.main(["backtest", "--prometheus", unjudged.url, "--since", "90d"]) == 0
    assert "(the server has no more of the requested 90 d)" in capsys.readouterr().out


def test_a_failed_call_graph_query_does_not_prevent_the_report(unjudged, tmp_path):
    unjudged.metrics = {**unjudged.metrics, "traces_service_graph_request_total": requests}
    answer = unjudged.answer
    unjudged.answer = lambda path, given: (
        (422, {"error": "too many samples"})
        if given.get("query", "").startswith("count by (client, server)")
        else answer(path, given)
    )
    assert ask(unjudged, "--out", "a.json") == 0
    (left_out,) = json.loads((tmp_path / "a.json").read_text())["basis"]["left_out"]
    assert "the call graph" in left_out


def test_a_release_before_it_is_rolled_back_and_a_page_is_compared(shop, tmp_path):
    with (tmp_path / "releases.csv").open("w") as file:
        csv.writer(file, delimiter=";").writerows(
            [["All releases"], ["Time", "SERVICE", "Version"], [FAILS_S - 60, "Payments", "v42"]]
        )
    page = {
        "created_at": FAILS_S + 900,
        "title": "checkout is down",
        "service": {"summary": "payments"},
    }
    (tmp_path / "pages.json").write_text(json.dumps({"incidents": [page]}))
    (tmp_path / "orders.log").write_text(f"{datetime.now(UTC).isoformat()} INFO served\n")
    brought = ("--releases", "releases.csv", "--pages", "pages.json", "--log", "orders.log")
    assert ask(shop, "--out", "a.json", *brought) == 0
    report = json.loads((tmp_path / "a.json").read_text())
    assert {it["source"]: it["from_s"] is not None for it in report["basis"]["reached"]} == {
        "alerts (ALERTS)": True,
        "releases": True,
        "pages": True,
        "orders.log (orders)": True,
    }
    (incident,) = report["incidents"]
    assert incident["proposal"]["words"] == "roll back payments from v42 to the previous release"
    assert [it["name"] for it in incident["alerts"]] == ["TooManyErrors", "checkout is down"]
    assert "told" not in incident


def test_the_settings_that_it_writes_are_read_by_the_engine(shop, tmp_path):
    assert ask(shop, "--settings", "shop.toml") == 0
    settings, manifest, _ = read_settings(tmp_path / "shop.toml")
    assert [it.name for it in manifest.service] == list(SERVICES)
    assert settings.prometheus[0].discovers
    assert manifest.slo.availability_permille == 995


def test_a_service_that_is_written_in_two_ways_is_in_the_settings_once(unjudged, tmp_path):
    unjudged.services = ("Payments", *SERVICES)
    assert ask(unjudged) == 0
    _, manifest, _ = read_settings(tmp_path / "hindsight.toml")
    assert sorted(it.name for it in manifest.service) == sorted(SERVICES)


def test_the_files_are_written_even_if_the_reader_closes_the_pipe_early(
    unjudged, tmp_path, monkeypatch
):
    class Closed(io.FileIO):
        def write(self, _):
            raise BrokenPipeError

    with Closed(tmp_path / "head", "w") as closed:
        monkeypatch.setattr("sys.stdout", closed)
        ask(unjudged)
    assert (tmp_path / "hindsight.html").exists()
    assert (tmp_path / "hindsight.toml").exists()


def test_a_fleet_that_is_too_large_for_settings_gets_its_report(unjudged, monkeypatch, capsys):
    monkeypatch.setattr("engine.config.services.MAX_SERVICES", len(SERVICES) - 1)
    assert ask(unjudged) == 1
    captured = capsys.readouterr()
    assert len(captured.out.splitlines()) == 6
    assert "3 services are listed" in captured.err


def test_a_log_of_an_unknown_service_is_an_error_with_its_fix(shop, capsys):
    assert ask(shop, "--log", "/var/log/strange.log") == 2
    assert "--log SERVICE=/var/log/strange.log" in capsys.readouterr().err


def test_existing_settings_are_not_overwritten(unjudged, tmp_path):
    (tmp_path / "hindsight.toml").write_text("# mine")
    assert ask(unjudged) == 0
    assert (tmp_path / "hindsight.toml").read_text() == "# mine"


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["--prometheus", "localhost:9090"], "must be a URL"),
        (["--prometheus", "http://me@localhost:9090"], "must not contain a password"),
        (["--prometheus", "http://localhost:1", "--out", "a.pdf"], ".html"),
        (["--prometheus", "http://localhost:1", "--since", "1m"], "at least 30 minutes"),
        (["--prometheus", "http://localhost:1", "--since", "1d", "--until", "2d"], "after --until"),
        (["--prometheus", "http://localhost:1", "--pages", "none.csv"], "cannot read none.csv"),
    ],
)
def test_a_mistake_is_one_line(arguments, expected, capsys):
    assert main.main(["backtest", *arguments]) == 2
    stderr = capsys.readouterr().err
    assert expected in stderr
    assert stderr.count("\n") == 1


@pytest.mark.parametrize(
    ("more", "remedy"), [([], "--out"), (["--out", "/tmp/a.md"], "--settings")]
)
def test_an_unwritable_directory_is_reported_before_any_query(
    shop, tmp_path, monkeypatch, capsys, more, remedy
):
    monkeypatch.setattr("os.access", lambda path, _: path != tmp_path)  # Root can write anywhere.
    assert ask(shop, *more) == 2
    assert (
        f"{tmp_path} is not writable. Choose another file with {remedy}" in capsys.readouterr().err
    )
    assert shop.requests == []


def test_an_unusable_cache_is_reported_with_its_fix(shop, tmp_path, capsys):
    (tmp_path / "cache").write_text("a file, not a folder")
    assert ask(shop) == 1
    assert "XDG_CACHE_HOME" in capsys.readouterr().err


@pytest.mark.parametrize("answer", [(302, {}), (401, {}), (200, "<html>Log in</html>")])
def test_a_login_page_instead_of_the_server_is_reported(shop, capsys, answer):
    shop.answer = lambda *_: answer
    assert ask(shop) == 1
    stderr = capsys.readouterr().err
    assert "may require a login" in stderr
    assert "--token-file" in stderr


def test_a_server_that_is_starting_is_waited_for(unjudged, tmp_path, monkeypatch):
    monkeypatch.setattr("engine.reports.backtest.prometheus_client.WAITS_S", (0.0,))
    answer, calls = unjudged.answer, iter(range(1_000_000))
    unjudged.answer = lambda *args: (503, {}) if next(calls) % 2 == 0 else answer(*args)
    assert ask(unjudged, "--out", "a.json") == 0
    assert json.loads((tmp_path / "a.json").read_text())["basis"]["left_out"] == []


def test_failed_queries_are_retried_next_time(unjudged, tmp_path, monkeypatch):
    monkeypatch.setattr("engine.cli.backtest.command.time.time", lambda: float(NOW_S))
    unjudged.max_samples = 30 * len(SERVICES)
    ask(unjudged, "--out", "a.json")
    unjudged.max_samples = 50_000_000
    assert ask(unjudged, "--out", "b.json") == 0
    left_out = [
        json.loads((tmp_path / it).read_text())["basis"]["left_out"] for it in ("a.json", "b.json")
    ]
    assert left_out[0]
    assert not left_out[1]


def test_a_shorter_retention_is_reported_in_the_first_line(unjudged, capsys):
    unjudged.reaches_to_s = NOW_S - 8 * 3_600
    assert main.main(["backtest", "--prometheus", unjudged.url, "--since", "30d"]) == 0
    assert (
        "(the server has no more of the requested 30 d)" in capsys.readouterr().out.splitlines()[0]
    )
    assert ask(unjudged, "--since", "7h") == 0
    assert "no more" not in capsys.readouterr().out


@pytest.mark.parametrize(
    ("metrics", "expected"),
    [((), "has no samples"), (("go_goroutines",), "only metrics of language runtimes")],
)
def test_a_server_without_metrics_of_services_lists_those_it_has(shop, capsys, metrics, expected):
    shop.metrics = dict.fromkeys(metrics, requests)
    assert ask(shop) == 1
    assert expected in capsys.readouterr().err


def test_a_token_is_sent_to_the_server_and_never_written(unjudged, tmp_path):
    for tenant in ("one", "two"):
        token = tmp_path / tenant
        token.write_text(f"secret-{tenant}\n")
        token.chmod(0o600)
        unjudged.requests.clear()
        assert ask(unjudged, "--token-file", tenant, "--out", "a.json", "--out", "a.html") == 0
        assert stretches(unjudged), "what another token may see was taken for its own"
        token.unlink()
    settings, _, _ = read_settings(tmp_path / "hindsight.toml")
    assert settings.prometheus[0].token_file == str(tmp_path / "one")
    assert unjudged.shown == {"Bearer secret-one", "Bearer secret-two"}
    for path in filter(Path.is_file, tmp_path.rglob("*")):
        data = path.read_bytes()
        assert b"secret-" not in (gzip.decompress(data) if path.suffix == ".gz" else data)


def test_a_wrong_path_in_the_url_is_named(shop, capsys):
    assert main.main(["backtest", "--prometheus", f"{shop.url}/graph"]) == 1
    assert "check the URL's path" in capsys.readouterr().err


def test_a_period_before_the_servers_data_asks_for_a_later_one(shop, capsys):
    answer = shop.answer
    shop.answer = lambda path, given: (
        (200, {"data": []}) if float(given["end"]) < NOW_S - 86_400 else answer(path, given)
    )
    assert ask(shop, "--since", "9d", "--until", "8d") == 1
    assert "it has newer samples, so choose a later --until" in capsys.readouterr().err


def test_progress_is_shown_between_the_queries_and_the_analysis(unjudged, capsys):
    assert ask(unjudged) == 0
    assert "periods loaded" in capsys.readouterr().err


def test_connect_takes_the_services_from_prometheus_and_then_from_the_settings(
    shop, tmp_path, capsys, monkeypatch
):
    monkeypatch.setattr("engine.config.discovery.scan.metrics_addresses", tuple)
    command = ["connect", "a.toml", "--yes", "--no-start", "--only", "prometheus"]
    for _ in range(2):
        assert main.main([*command, "--prometheus", shop.url]) == 0
        assert "for 3 services" in capsys.readouterr().out
        settings, manifest, _ = read_settings(tmp_path / "a.toml")
        assert tuple(it.name for it in manifest.service) == SERVICES
        assert [it.url for it in settings.prometheus] == [shop.url]
