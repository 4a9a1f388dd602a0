"""The soak test's scenario file, the built-in scenarios, and the results table."""

import re

import pytest

from engine.config.loader import EngineSettings, ProbeConfig
from engine.consensus.cluster.fleet_manifest import CallSpec, Manifest, Objective, ServiceSpec
from engine.core.codec import Malformed
from engine.core.types import ServiceName
from engine.remediation.resources.bindings import Supervisord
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
    objective=Objective("customers", 990, 1_000, 5_000),
    service=(
        ServiceSpec(ServiceName("front"), "http", "1"),
        ServiceSpec(ServiceName("database"), "postgres", "1", stateful=True),
        ServiceSpec(ServiceName("worker"), "http", "1"),
        ServiceSpec(ServiceName("bank"), "http", "1"),
    ),
    call=(CallSpec("worker", ServiceName("database")), CallSpec("front", ServiceName("database"))),
)
SETTINGS = EngineSettings(
    promise=ProbeConfig(url="http://127.0.0.1/", service="front"),
    resources={name: Supervisord("/run/s.sock", name) for name in ("front", "database", "worker")},
)
FAULT = CustomSoakScenario(name="disk", begin="fill", blame="database", mends="people")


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
        CustomSoakScenario(name=f"fault-{n}", begin="-", blame="front", mends="restart")
        for n in (1, 2)
    )
    day = SoakTestConfig(scene=(FAULT, *others), without=("restart-database", "engine-restarts"))

    found = [it.name for it in soak_scenarios(day, FLEET, SETTINGS)]

    assert found == [
        "restart-front", "disk", "restart-worker", "fault-1", "planned-work", "fault-2", "agent-restarts",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ('[[scene]]\nname = "a"\nbegin = "x"', "a: write quiet = true, or whom to blame"),
        ('[[scene]]\nname = "a"\nbegin = "x"\nquiet = true\nblame = "front"', "a is quiet"),
        ('[[scene]]\nname = "a"\nbegin = "x"\nblame = "front"\nmends = "luck"', "mends is 'luck'; it can be"),
        ('[[scene]]\nname = "a b"\nbegin = "x"', "name"),
        ('[[scene]]\nname = "a"\nbegins = "x"', "begin"),
        ("[[scene", "no TOML"),
        ('without = ["lunch"]', "without has 'lunch'; it can have restart-front"),
        ('[[scene]]\nname = "a"\nbegin = "x"\nblame = "frond"\nmends = "restart"', "the fleet has front"),
        ('[[scene]]\nname = "restart-front"\nbegin = "x"\nquiet = true', "two scenes are called restart-front"),
    ],
)  # fmt: skip
def test_a_scenario_that_cannot_be_scored_is_rejected_with_its_location(
    text: str, why: str
) -> None:
    with pytest.raises(Malformed, match=re.escape(why)):
        soak_scenarios(read_soak_config(text), FLEET, SETTINGS)


def test_the_post_office_example_has_a_valid_scenario_file() -> None:
    assert len(read_soak_config((HERE / "day.toml").read_text()).scene) > 10


def test_the_table_shows_each_scenarios_result_and_the_summary_counts_them() -> None:
    results = [
        SoakVerdict("restart-front", SoakOutcome.VAIN, right=False, quiet=True, blamed=("front",),
               done=("restarted front",), needless=1, in_vain=1),
        SoakVerdict("killed", SoakOutcome.MENDED, right=True, quiet=False, noticed_s=4.0, mended_s=18.0,
               blamed=("front",), done=("restarted front",)),
        SoakVerdict("lock", SoakOutcome.HANDED_OVER, right=False, quiet=False, noticed_s=6.0,
               blamed=("front",), wrongly=("front",)),
        SoakVerdict("hang", SoakOutcome.MISSED, right=False, quiet=False),
        SoakVerdict("disk", SoakOutcome.NOT_KNOWN, right=None, quiet=False, why="its command took too long"),
    ]  # fmt: skip

    assert list(table_lines(results)) == [
        "   scene          noticed  blamed   done             what came of it",
        "✖  restart-front  –        front    restarted front  1 alarm in vain, 1 needless action",
        "✓  killed         4.0 s    front    restarted front  mended after 18 s",
        "✖  lock           6.0 s    front ✖  –                handed over",
        "✖  hang           –        –        –                missed",
        "○  disk           –        –        –                not known: its command took too long",
    ]
    counts = "1 alarm in vain, 1 needless action, 1 missed, 1 wrongly blamed, 0 not mended; 1 mended and 1 handed over"
    assert list(summary_lines(results, MonitoringCost(60, 6, 30, 5))) == [
        f"4 faults, 1 quiet scene: {counts}; 1 not known",
        "noticed after 5.0 s (median), 6.0 s at most",
        "watching costs 10 % of one core; 10 requests a minute at the watched side",
    ]
