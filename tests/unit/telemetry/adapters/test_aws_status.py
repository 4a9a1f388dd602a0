"""Fleet status from AWS. A rejected API call does not affect the other services."""

import random

from engine.core.aws.bindings import EcsService
from engine.core.clock import SystemClock
from engine.observe.telemetry.adapters.aws_status import AwsStatus
from engine.observe.telemetry.samples import MissedScrape, Observation, StatusObservation
from tests.unit.core.aws.ecs import Ecs
from tests.unit.core.aws.service import clients_of


async def test_services_whose_api_page_is_rejected_are_left_out_and_the_others_reported() -> None:
    ecs, seen = Ecs(), list[Observation]()
    bindings = {name: EcsService("shop", name) for name in ("orders", "stock")}
    ended = ecs.start("orders")
    ecs.start("stock")
    status = AwsStatus(bindings, clients_of(ecs=ecs), seen.append, SystemClock(), random.Random(1))
    await status.ask()
    ecs.end(ended)

    ecs.throttled = {"ListTasks"}
    await status.ask()
    ecs.throttled = {"ListTasks", "DescribeTasks"}
    await status.ask()

    whole, part, missed = seen
    assert isinstance(whole, StatusObservation)
    assert isinstance(part, StatusObservation)
    assert [(it.name, it.alive) for it in whole.status.services] == [
        ("orders", True),
        ("stock", True),
    ]
    assert [(it.name, it.alive) for it in part.status.services] == [("stock", True)]
    assert isinstance(missed, MissedScrape)
    assert "ThrottlingException" in status.circuit.why
