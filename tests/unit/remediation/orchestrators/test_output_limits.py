"""Orchestrator output is parsed in linear time, with limits on its length and number of elements."""

import asyncio
import json
import sys
from xmlrpc.client import dumps

import pytest

from engine.core.io.command_output import (
    MAX_BYTES,
    MAX_OBJECTS,
    output_size_error,
    parse_json_output,
)
from engine.integrations.docker.state import parse_containers
from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from engine.integrations.kubernetes.rollouts import workloads_in
from engine.integrations.supervisord.client import MAX_ANSWER_BYTES, parse_rpc_response
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError
from tests.parser_limits import assert_held_at_its_limit


def listed(item: str, count: int) -> str:
    return f'{{"items": [{",".join([item] * count)}]}}'


def test_the_maximum_number_of_objects_is_parsed_in_time() -> None:
    def build(share: float) -> str:
        return listed('{"kind":"Pod"}', int(MAX_OBJECTS * share) - 2)

    text = build(1.0)
    assert not output_size_error(text)
    assert len(text) < MAX_BYTES
    assert_held_at_its_limit(parse_objects, lambda share: [build(share)])


def test_containers_are_read_in_time() -> None:
    def build(share: float) -> str:
        state, labels = {"Status": "", "Running": True}, {f"{it}": "" for it in range(100)}
        it = {"Id": "a", "Name": "b", "Image": "c", "State": state, "Config": {"Labels": labels}}
        one = json.dumps(it)
        return f"[{','.join([one] * int(5_000 * share))}]"

    assert_held_at_its_limit(parse_containers, build)


def test_parsing_time_for_deployments_is_linear_in_their_number() -> None:
    def build(share: float) -> str:
        made = (("Deployment", ""), ("ReplicaSet", "Deployment"), ("Pod", "ReplicaSet"))
        items = [
            {
                "kind": kind,
                "spec": {},
                "metadata": {
                    "name": f"{at}",
                    "uid": f"{kind}{at}",
                    "ownerReferences": [{"uid": f"{owner}{at}"}],
                },
            }
            for at in range(int(2_000 * share))
            for kind, owner in made
        ]
        return json.dumps({"items": items})

    found = workloads_in(build(0.005))
    assert [len(it.pods) for it in found.values()] == [1] * 10
    assert_held_at_its_limit(workloads_in, build)


def test_an_answer_of_supervisord_is_read_in_time() -> None:
    def build(share: float) -> bytes:
        count = int((MAX_ANSWER_BYTES * share - 200) / len("<value><i4>1</i4></value>\n"))
        return dumps(([1] * count,), methodresponse=True).replace("int>", "i4>").encode()

    assert_held_at_its_limit(parse_rpc_response, build)


@pytest.mark.parametrize(
    "answer",
    [bytes(MAX_ANSWER_BYTES + 1), b'<!DOCTYPE x [<!ENTITY a "aaaa">]><x>&a;</x>'],
    ids=["too long", "entities"],
)
def test_a_response_that_is_not_from_supervisord_is_rejected(answer: bytes) -> None:
    with pytest.raises(ValueError, match=r"exceeds 2 MiB|contains a DOCTYPE"):
        parse_rpc_response(answer)


@pytest.mark.parametrize("text", ["[" * 200_000, '{"a":' * 200_000], ids=["lists", "objects"])
def test_what_is_nested_too_deep_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="nested too deeply"):
        parse_json_output(text)
    assert parse_objects([text]).dropped == 1


@pytest.mark.parametrize(
    ("program", "why"),
    [
        ("import os\nwhile True: os.write(1, bytes(1 << 20))", "64 M"),
        (f"print('{{}},' * {MAX_OBJECTS + 1})", f"the limit is {MAX_OBJECTS:,}"),
    ],
    ids=["without end", "many objects"],
)
def test_a_tool_that_prints_too_much_is_refused(program: str, why: str) -> None:
    argv = (sys.executable, "-c", program)
    with pytest.raises(StateUnavailableError, match=why):
        asyncio.run(tools.run(argv, 60))
