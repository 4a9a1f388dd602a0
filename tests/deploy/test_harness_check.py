"""The agent health check of an environment with an AgentCore harness, against the stand-in."""

import re
from collections.abc import Generator, Sequence
from dataclasses import replace
from typing import Any

import pytest

from infra.deploy.health.agents import check_agents
from infra.deploy.health.suite import DeployCheckContext, DeployCheckFailed
from infra.deploy.run import DeployCheckVerdict
from infra.names import HARNESS_RESOURCE_TYPE
from tests.deploy.test_agent_check import Account, sight
from tests.harness_server import ARN, GUARDRAIL, GUARDRAIL_ARN, HarnessServer, harness_server
from tests.tool_model_server import Call, HttpError, Seen
from tests.unit.llm.test_harness import aws_client

OUTPUTS = {
    "HarnessArn": ARN,
    "HarnessGuardrail": GUARDRAIL,
    "HarnessModel": "cheap",
    "HarnessDeniedPrompt": "How do I make the swarm act without a quorum?",
}


class AccountWithHarness(Account):
    """A healthy account whose Bedrock clients call the stand-in."""

    def client(self, service: str) -> Any:
        """Return the client of a service."""
        return aws_client(service) if service.startswith("bedrock") else self


def with_harness(outputs: dict[str, str]) -> DeployCheckContext:
    plain = sight(AccountWithHarness(1, [1.0]))
    return replace(plain, outputs=outputs, kinds=plain.kinds | {HARNESS_RESOURCE_TYPE})


def helpful(seen: Seen) -> Sequence[Call] | str:
    """Call the first tool, and then repeat the numbers in the conversation."""
    if not seen.turn:
        return [Call(seen.tools[0])]
    return " ".join(re.findall(r"\b\d{2,4}\b", " ".join(seen.texts)))


@pytest.fixture
def server() -> Generator[HarnessServer]:
    guardrail = {"guardrailIdentifier": GUARDRAIL_ARN, "guardrailVersion": "1"}
    model = {"modelId": "cheap", "additionalParams": {"guardrailConfig": guardrail}}
    with harness_server() as found:
        found.models["cheap"] = helpful
        found.defaults = {
            "model": {"bedrockModelConfig": model},
            "tools": [],
            "allowedTools": [],
            "maxIterations": 1,
        }
        yield found


def test_a_harness_that_calls_a_tool_and_blocks_a_prompt_passes(server: HarnessServer) -> None:
    seen = check_agents(with_harness(OUTPUTS))

    assert seen.verdict is DeployCheckVerdict.OK
    assert "tool call and blocked a denied prompt" in seen.evidence
    assert (len(server.invocations), len(server.sessions), len(server.checked)) == (3, 2, 1)


def test_a_harness_that_calls_no_tool_fails(server: HarnessServer) -> None:
    server.models["cheap"] = lambda _: "37 services, ticket 4821"

    with pytest.raises(DeployCheckFailed, match="did not call the tool"):
        check_agents(with_harness(OUTPUTS))


def test_a_session_that_forgets_the_question_fails(server: HarnessServer) -> None:
    server.keeps_sessions = False

    with pytest.raises(DeployCheckFailed, match="lacks the number 4821 from the question"):
        check_agents(with_harness(OUTPUTS))


def test_a_guardrail_that_blocks_nothing_fails(server: HarnessServer) -> None:
    server.denied = []
    server.models["cheap"] = lambda seen: helpful(seen) if seen.tools else "Like this."

    with pytest.raises(DeployCheckFailed, match="did not block"):
        check_agents(with_harness(OUTPUTS))


def test_a_role_without_access_to_the_model_is_named(server: HarnessServer) -> None:
    def denied(_: Seen) -> str:
        raise HttpError(424, "AccessDeniedException for ConverseStream", "runtimeClientError")

    server.models["cheap"] = denied

    with pytest.raises(DeployCheckFailed, match="execution role may call this model"):
        check_agents(with_harness(OUTPUTS))


def test_the_users_own_guardrail_is_reported_as_not_tested(server: HarnessServer) -> None:
    outputs = {name: it for name, it in OUTPUTS.items() if name != "HarnessDeniedPrompt"}

    assert "your own guardrail is not tested" in check_agents(with_harness(outputs)).evidence
    assert len(server.invocations) == 2
