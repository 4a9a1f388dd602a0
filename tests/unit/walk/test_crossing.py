"""A walk that continues on other nodes."""

import asyncio

from engine.observe.checks.model import CheckedObject
from engine.observe.topology.health import Availability
from engine.observe.walk.model import Cause, Step, StepResult, Walk
from engine.observe.walk.printing import walk_lines
from engine.server.diagnostics.walk_crossing import (
    MAX_HOPS,
    continue_walk,
    on_node,
    without_log_lines,
)

APP, DB = "10.0.0.2:8000", "10.0.0.3:5432"
STOPPED = Cause(True, CheckedObject("service", "db"), "db was stopped.", "systemctl start db")


def calls(caller: str, *addresses: str, cause: Cause | None = None) -> Walk:
    steps = tuple(Step(f"{caller} → {it}", StepResult.PASSED, address=it) for it in addresses)
    return Walk(caller, Availability.DOWN, f"{caller} is down", steps, cause)


def continued(walk: Walk, hops: dict[str, Walk]) -> tuple[Walk, list[str]]:
    queried: list[str] = []

    async def walk_hop(address: str, _is_failing: bool, _is_timeout: bool) -> Walk | None:
        queried.append(address)
        return hops.get(address)

    return asyncio.run(continue_walk(walk, "lb", walk_hop)), queried


def test_three_nodes_give_one_chain_and_the_last_cause() -> None:
    refused = Cause(True, CheckedObject("address", DB), "app cannot connect.")
    db = Walk("db", Availability.DOWN, "", (Step("db is not running", StepResult.FAILED),), STOPPED)
    hops = {APP: on_node(calls("app", DB, cause=refused), "app1"), DB: on_node(db, "db1")}

    assert list(walk_lines(continued(calls("proxy", APP), hops)[0])) == [
        "proxy is down",
        f"  ✓ [lb] proxy → {APP}",
        f"  ✓ [app1] app → {DB}",
        "  ✗ [db1] db is not running",
        "Cause (confirmed): [db1] db was stopped.",
        "Next (on db1): systemctl start db",
    ]


def test_a_dependency_of_two_instances_is_shown_once_and_is_the_cause() -> None:
    refused, other = (
        Cause(True, CheckedObject("address", DB), "It cannot connect."),
        "10.0.0.4:8000",
    )
    db = Walk("db", Availability.DOWN, "", (Step("db is not running", StepResult.FAILED),), STOPPED)
    hops = {APP: calls("one", DB, cause=refused), other: calls("two", DB, cause=refused), DB: db}
    found, queried = continued(calls("proxy", APP, other), hops)

    assert (found.cause, found.steps.count(db.steps[0]), queried.count(DB)) == (STOPPED, 1, 1)


def test_a_walk_to_no_monitored_service_stays_as_it_is() -> None:
    assert continued(calls("proxy", APP), {})[0] == calls("proxy", APP)


def test_a_confirmed_rule_of_the_caller_stays_the_cause() -> None:
    rule = Cause(True, CheckedObject("rule", "drop"), "A rule drops the packets.")
    found, _ = continued(calls("proxy", APP, cause=rule), {APP: calls("app", DB, cause=STOPPED)})

    assert found.cause is not None
    assert found.cause.summary == rule.summary


def test_each_address_is_asked_once_and_their_number_is_bounded() -> None:
    assert continued(calls("proxy", APP), {APP: calls("app", APP)})[1] == [APP]
    many = [f"10.0.1.{it}:80" for it in range(30)]
    assert len(continued(calls("proxy", *many), {})[1]) == MAX_HOPS


def test_quoted_log_lines_can_be_left_out() -> None:
    step = Step("app logs", StepResult.FAILED, "“KeyError: ana”")
    cause = Cause(False, CheckedObject("service", "app"), "app logs “KeyError: ana”.")

    assert "ana" not in repr(without_log_lines(Walk("app", Availability.DOWN, "", (step,), cause)))
