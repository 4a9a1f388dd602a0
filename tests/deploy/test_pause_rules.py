"""The shutdown order of a pause, when an environment counts as paused, and its cost."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from infra.app import synthesise
from infra.deploy.assembly import stacks_of, template_of
from infra.deploy.cost import cost_breakdown
from infra.deploy.pause_plan import (
    PauseState,
    pause_state_of,
    pause_steps,
    without_gateways,
    workloads_of,
)
from infra.environments import AccountSettings, load_environment

DEV = {"dev": AccountSettings(account="111122223333", region="us-west-2", repository="example/it")}


@pytest.fixture(scope="module")
def templates(tmp_path_factory: pytest.TempPathFactory) -> dict[str, dict[str, Any]]:
    """Return the templates of ``dev`` by stack."""
    assembly = synthesise(load_environment("dev", DEV), "b1", tmp_path_factory.mktemp("dev"))
    return {stack.name: template_of(stack) for stack in stacks_of(assembly)}


def test_agents_stop_first_and_the_bus_stops_after_all_its_clients(
    templates: dict[str, dict[str, Any]],
) -> None:
    found = [one for name, template in templates.items() for one in workloads_of(name, template)]
    steps = {step.name: [one.service for one in step.workloads] for step in pause_steps(found)}

    assert list(steps) == ["engine and agents", "actuator", "bus"]
    assert len(steps["engine and agents"]) == 6
    assert steps["actuator"] == ["ic-dev-actuator"]
    assert steps["bus"] == ["ic-dev-bus-1", "ic-dev-bus-2", "ic-dev-bus-3"]
    assert {(one.cluster, one.count) for one in found} == {("ic-dev-swarm", 1)}


def test_a_paused_dev_costs_less_than_forty_dollars_beside_its_optional_search(
    templates: dict[str, dict[str, Any]],
) -> None:
    swarm = [template for name, template in templates.items() if not name.endswith("-Bedrock")]

    assert sum(part.usd for part in cost_breakdown(swarm)) > 100
    assert 0 < sum(part.paused_usd for part in cost_breakdown(swarm)) < 40


def test_a_pause_removes_only_nat_gateways_and_their_routes_from_the_network(
    templates: dict[str, dict[str, Any]],
) -> None:
    whole = templates["Ic-dev-Networking"]
    paused_template = without_gateways(whole)

    gone = [
        it for name, it in whole["Resources"].items() if name not in paused_template["Resources"]
    ]
    assert sorted(it["Type"] for it in gone) == ["AWS::EC2::NatGateway", *["AWS::EC2::Route"] * 3]
    assert "NATGateway" not in str(paused_template), "nothing that stays may speak of what is gone"
    assert without_gateways(templates["Ic-dev-Compute"]) is templates["Ic-dev-Compute"]


def test_a_manually_stopped_actuator_is_not_a_pause() -> None:
    awake = {"ic-dev-engine": 1, "ic-dev-actuator": 1, "ic-dev-bus-1": 1}

    assert pause_state_of(awake) is PauseState.NONE
    assert pause_state_of({**awake, "ic-dev-actuator": 0}) is PauseState.NONE
    assert pause_state_of({**awake, "ic-dev-engine": 0}) is PauseState.HALF
    assert pause_state_of(dict.fromkeys(awake, 0)) is PauseState.WHOLE
    assert pause_state_of({}) is PauseState.NONE, "where nothing is deployed, nothing rests"


@given(st.dictionaries(st.text(max_size=4), st.integers(0, 2), min_size=1))
def test_paused_means_that_every_desired_count_is_zero(wanted: dict[str, int]) -> None:
    assert (pause_state_of(wanted) is PauseState.WHOLE) == (not any(wanted.values()))


@pytest.mark.parametrize("command", [["bus", "--run-dir", "/data"], ["serve", "bus"]])
def test_a_task_has_its_role_in_the_template_of_any_release(command: list[str]) -> None:
    resources = {
        "Task": {"Properties": {"ContainerDefinitions": [{"Command": command}]}},
        "Service": {"Type": "AWS::ECS::Service", "Properties": {"TaskDefinition": {"Ref": "Task"}}},
    }

    assert [it.role for it in workloads_of("stack", {"Resources": resources})] == ["bus"]
