"""The soak test's scenario file, the built-in scenarios, and the results table."""

import re

import pytest

from engine.config.loader import EngineSettings, ProbeConfig
from engine.core.codec import Malformed
from engine.core.types import ServiceName
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.fleet.manifest import CallSpec, Manifest, ServiceSpec, Slo
from lab.soak.scenarios import (
    BuiltinSoakScenario,
    CustomSoakScenario,
    SoakTestConfig,
    read_soak_config,
    soak_scenarios,
)
from lab.soak.scoring import SoakOutcome, SoakVerdict
from lab.soak.table import MonitoringCost, summary_lines, table_lines
from tests.fleet.post_office import HERE

FLEET = Manifest(
    name="site",
    slo=Slo("customers", 990, 1_000, 5_000),
    service=(
        ServiceSpec(ServiceName("front"), "http", "1"),
        ServiceSpec(ServiceName("database"), "postgres", "1", stateful=True),
        ServiceSpec(ServiceName("worker"), "http", "1"),
        ServiceSpec(ServiceName("bank"), "http", "1"),
    ),
    call=(CallSpec("worker", ServiceName("database")), CallSpec("front", ServiceName("database"))),
)
SETTINGS = EngineSettings(
    probe=ProbeConfig(url="http://127.0.0.1/", service="front"),
    resources={name: Supervisord("/run/s.sock", name) for name in ("front", "database", "worker")},
)
FAULT = CustomSoakScenario(name="disk", begin="fill", blame="database", fixes="people")


def test_a_managed_service_gets_a_manual_restart_scenario_without_configuration() -> None:
    found = soak_scenarios(SoakTestConfig(), FLEET, SETTINGS)

    assert [it.name for it in found] == [
        "restart-front", "restart-database", "restart-worker", "planned-work", "agent-restarts", "engine-restarts",
    ]  # fmt: skip
    work = next(it for it in found if it.planned)
    assert isinstance(work, BuiltinSoakScenario)
    assert work.service == "worker", "neither where users ask first nor where data is"


def test_faults_run_between_quiet_scenarios_and_excluded_ones_are_skipped() -> None:
    others = tuple(
        CustomSoakScenario(name=f"fault-{n}", begin="-", blame="front", fixes="restart")
        for n in (1, 2)
    )
    day = SoakTestConfig(scenario=(FAULT, *others), without=("restart-database", "engine-restarts"))

    found = [it.name for it in soak_scenarios(day, FLEET, SETTINGS)]

    assert found == [
        "restart-front", "disk", "restart-worker", "fault-1", "planned-work", "fault-2", "agent-restarts",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ('[[scenario]]\nname = "a"\nbegin = "x"', "a: set quiet = true, or set both blame and fixes - at `$.scenario[0]`"),
        ('[[scenario]]\nname = "a"\nbegin = "x"\nquiet = true\nblame = "front"', "a is a quiet scenario"),
        ('[[scenario]]\nname = "a"\nbegin = "x"\nblame = "front"\nfixes = "luck"', "fixes has 'luck'; choose from"),
        ('[[scenario]]\nname = "a b"\nbegin = "x"', "name"),
        ('[[scenario]]\nname = "a"\nbegins = "x"', "begin"),
        ("[[scenario", "invalid TOML"),
        ('[[scene]]\nname = "a"\nbegin = "x"', "at `$.scene[0]`"),
        ('[[scenario]]\nmends = "people"\nfixes = "people"', "two spellings of one setting"),
        ('without = ["lunch"]', "without has 'lunch'; choose from restart-front"),
        ('[[scenario]]\nname = "a"\nbegin = "x"\nblame = "frond"\nfixes = "restart"', "the fleet has front"),
        ('[[scenario]]\nname = "restart-front"\nbegin = "x"\nquiet = true', "two scenarios are named restart-front"),
    ],
)  # fmt: skip
def test_a_scenario_that_cannot_be_scored_is_rejected_with_its_location(
    text: str, why: str
) -> None:
    with pytest.raises(Malformed, match=re.escape(why)):
        soak_scenarios(read_soak_config(text), FLEET, SETTINGS)


def test_a_file_with_the_released_keys_means_the_same() -> None:
    text = '[[{}]]\nname = "a"\nbegin = "x"\nblame = "front"\n{} = "restart"'

    released = read_soak_config(text.format("scene", "mends"))

    assert released == read_soak_config(text.format("scenario", "fixes"))
    assert released.scenario[0].remedies == ("restart",)


def test_the_post_office_example_has_a_valid_scenario_file() -> None:
    assert len(read_soak_config((HERE / "day.toml").read_text()).scenario) > 10


def test_the_table_shows_each_scenarios_result_and_the_summary_counts_them() -> None:
    results = [
        SoakVerdict("restart-front", SoakOutcome.FALSE_ALARM, right=False, quiet=True, blamed=("front",),
               done=("restarted front",), needless=1, false_alarms=1),
        SoakVerdict("killed", SoakOutcome.FIXED, right=True, quiet=False, noticed_s=4.0, fixed_s=18.0,
               blamed=("front",), done=("restarted front",)),
        SoakVerdict("lock", SoakOutcome.ESCALATED, right=False, quiet=False, noticed_s=6.0,
               blamed=("front",), wrongly=("front",)),
        SoakVerdict("hang", SoakOutcome.MISSED, right=False, quiet=False),
        SoakVerdict("disk", SoakOutcome.NOT_KNOWN, right=None, quiet=False, why="the command timed out"),
    ]  # fmt: skip

    assert list(table_lines(results)) == [
        "   scenario       noticed  blamed   actions          outcome",
        "✖  restart-front  –        front    restarted front  1 false alarm, 1 needless action",
        "✓  killed         4.0 s    front    restarted front  fixed after 18 s",
        "✖  lock           6.0 s    front ✖  –                escalated",
        "✖  hang           –        –        –                missed",
        "○  disk           –        –        –                inconclusive: the command timed out",
    ]
    counts = "1 false alarm, 1 needless action, 1 missed, 1 wrongly blamed, 0 not fixed; 1 fixed and 1 escalated"
    assert list(summary_lines(results, MonitoringCost(60, 6, 30, 5))) == [
        f"4 faults, 1 quiet scenario: {counts}; 1 inconclusive",
        "noticed after 5.0 s (median), 6.0 s at most",
        "monitoring costs 10 % of one core; 10 requests a minute to the monitored services",
    ]
