"""Looking up the running ECS task with few enough API calls to stay within the account's quota."""

from engine.core.aws.bindings import Binding, EcsService
from engine.core.aws.instances import AwsInstanceReader
from tests.unit.core.aws.ecs import Ecs
from tests.unit.core.aws.service import clients_of


def fleet_of(size: int) -> dict[str, Binding]:
    return {f"s{index}": EcsService("shop", f"s{index}") for index in range(size)}


def test_one_api_call_covers_a_fleet_whose_tasks_are_unchanged() -> None:
    ecs, bindings = Ecs(), fleet_of(40)
    tasks = {name: ecs.start(name) for name in bindings}
    runs = AwsInstanceReader(clients_of(ecs=ecs))
    runs.fleet(bindings)
    ecs.calls.clear()

    found = runs.fleet(bindings).runs

    assert {name: instance.id for name, instance in found.items() if instance} == tasks
    assert ecs.calls == {"DescribeTasks": 1}


def test_the_next_poll_after_a_restart_finds_the_new_task() -> None:
    ecs, bindings = Ecs(), fleet_of(5)
    tasks = {name: ecs.start(name) for name in bindings}
    runs = AwsInstanceReader(clients_of(ecs=ecs))
    runs.fleet(bindings)

    ecs.end(tasks["s3"])
    gone = runs.fleet(bindings).runs["s3"]
    assert gone is not None
    assert (gone.id, gone.alive) == (tasks["s3"], False)
    new = ecs.start("s3")
    back = runs.fleet(bindings).runs["s3"]

    assert back is not None
    assert (back.id, back.alive) == (new, True)


def test_a_throttled_call_affects_only_its_own_service() -> None:
    ecs, bindings = Ecs(), fleet_of(2)
    tasks = {name: ecs.start(name) for name in bindings}
    runs = AwsInstanceReader(clients_of(ecs=ecs))
    runs.fleet(bindings)
    ecs.end(tasks["s0"])
    ecs.throttled.add("ListTasks")

    fleet = runs.fleet(bindings)

    assert list(fleet.runs) == ["s1"]
    assert list(fleet.refused) == ["s0"]


def test_a_large_cluster_is_polled_by_name_in_rotation() -> None:
    ecs, bindings = Ecs(page=10), fleet_of(9)
    for name in [*bindings, *(f"other{index}" for index in range(40))]:
        ecs.start(name)
    runs = AwsInstanceReader(clients_of(ecs=ecs))

    counts = [len(runs.fleet(bindings).runs) for _ in range(3)]

    assert counts == [3, 6, 9]


def test_all_pages_of_the_tasks_of_a_service_are_read() -> None:
    ecs, binding = Ecs(page=100), EcsService("shop", "orders")
    ended = [ecs.start("orders") for _ in range(230)]
    for arn in ended:
        ecs.end(arn)

    tasks = AwsInstanceReader(clients_of(ecs=ecs)).tasks(binding, "STOPPED")

    assert [task["taskArn"] for task in tasks] == ended
