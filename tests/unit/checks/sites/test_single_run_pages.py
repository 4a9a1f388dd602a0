"""``inspect`` compares pages with those that an instance has learned, or says that it cannot."""

from engine.cli.common.instance_config import data_dir_for
from engine.cli.inspect.command import find_credentials_dir, find_learned_dir
from engine.core.paths import DataPaths
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.collectors import machine_collectors
from engine.observe.checks.model import CheckReport
from engine.observe.checks.printing import InspectionStatus, overall_status, report_lines
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.synthetic.collectors import STATE_DIRECTORY
from engine.server.inspection import uncompared_pages
from tests.unit.checks.sites.test_page_shapes import NOTICE
from tests.unit.checks.sites.test_real_verdicts import reply, server  # noqa: F401


def inspect(site, learned_dir):
    collectors = machine_collectors(
        [ServiceTarget(name="nginx")], ChecksConfig(host=False), None, learned_dir=learned_dir
    )
    [probes] = (it for it in collectors if isinstance(it, SiteCollector))
    probes._probe_timeout_s, probes._visits = 60, None
    sites = (site.step(0, probes),)
    gaps = tuple(uncompared_pages([probes], sites, site.now_ms))
    return CheckReport(at_ms=site.now_ms, sites=sites, collectors=gaps)


def test_an_instance_without_monitoring_accounts_reveals_an_error_page(server, monkeypatch):  # noqa: F811
    monkeypatch.setenv("XDG_STATE_HOME", str(server.directory))
    config = server.directory / "club.toml"
    state_dir = DataPaths(data_dir_for(config)).actuator / STATE_DIRECTORY
    server.probes = SiteCollector((), state_dir, probe_timeout_s=60)
    server.start().until("up")
    stored = (state_dir / "probes.json").read_bytes()
    healthy = inspect(server, find_learned_dir(config))
    server.app.pages["/"] = reply(body=NOTICE)
    broken = inspect(server, find_learned_dir(config))

    assert find_credentials_dir(config) is None
    assert (healthy.sites[0].state, healthy.collectors) == ("up", ())
    assert broken.sites[0].state == "down"
    assert (state_dir / "probes.json").read_bytes() == stored


def test_an_error_page_lowers_the_availability_that_status_shows(server):  # noqa: F811
    server.start().visit("/")
    server.until("up")
    server.app.pages["/"] = reply(body=NOTICE)
    server.until("down")
    server.app.pages.clear()
    server.until("up")

    assert server.step().availability_permille < 1_000


def test_without_an_instance_the_content_is_listed_as_not_checked(server):  # noqa: F811
    report = inspect(server.start(), None)

    assert "Not checked: page content of club.test (" in "".join(
        report_lines(report, verbose=False)
    )
    assert overall_status(report) is InspectionStatus.OK
