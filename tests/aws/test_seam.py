"""The ministack internals that we patch exist, and every resource type we use has a handler."""

import inspect
import json
from pathlib import Path

from lab.aws_emulator.provisioners import HANDLERS


def test_the_private_ministack_attributes_that_we_use_exist() -> None:
    from ministack import app
    from ministack.services import ecs, iam, imds, sts
    from ministack.services.cloudformation import provisioners

    assert all(callable(module._gen_session_token) for module in (iam, imds, sts))
    assert callable(app.app)
    assert {"create", "delete"} <= set(provisioners._RESOURCE_HANDLERS["AWS::SQS::Queue"])
    assert callable(ecs._docker_binds_from_taskdef)
    assert callable(ecs._start_task_credentials)
    assert list(inspect.signature(ecs._register_metadata).parameters)[-1] == "relative"
    assert callable(app.SERVICE_HANDLERS["ssm"])


def test_our_handlers_do_not_duplicate_those_of_ministack() -> None:
    from ministack.services.cloudformation import provisioners

    assert not set(HANDLERS) & set(provisioners._RESOURCE_HANDLERS)


def test_every_type_of_local_is_known_to_the_emulator(local_assembly: Path) -> None:
    from ministack.services.cloudformation import provisioners

    used = {
        resource["Type"]
        for path in local_assembly.glob("*.template.json")
        for resource in json.loads(path.read_bytes())["Resources"].values()
    }

    assert used <= set(HANDLERS) | set(provisioners._RESOURCE_HANDLERS)
    assert len(used) > 30
