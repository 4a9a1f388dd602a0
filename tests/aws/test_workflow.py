"""The GitHub workflows use no secrets, pin their actions, deploy one assembly and can roll back."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from infra.environments import NAMES

PATH = Path(__file__).resolve().parents[2] / ".github" / "workflows" / "deploy.yml"
RELEASE = PATH.with_name("release.yml")
ALL = "\n".join(it.read_text() for it in sorted(PATH.parent.glob("*.yml")))

FIRST_ON_NODE_24 = {
    "actions/checkout": 5,
    "actions/setup-python": 6,
    "actions/upload-artifact": 6,
    "actions/download-artifact": 7,
    "actions/attest-build-provenance": 3,
    "aws-actions/configure-aws-credentials": 6,
    "pypa/gh-action-pypi-publish": 1,  # Runs a container.
}
"""The first major version of each action that runs on Node 24, by its release notes."""
PLANS, DEPLOYS = "${{ vars.PLAN_ROLE_ARN }}", "${{ vars.DEPLOY_ROLE_ARN }}"


@pytest.fixture(scope="module")
def workflow() -> dict[Any, Any]:
    # YAML 1.1 parses the key `on` as true. All other keys are unchanged.
    found: dict[Any, Any] = yaml.safe_load(PATH.read_text())
    return found


def steps(workflow: dict[Any, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    for name, job in workflow["jobs"].items():
        for step in job["steps"]:
            yield name, step


def commands(workflow: dict[Any, Any], job: str) -> str:
    return "\n".join(step.get("run", "") for name, step in steps(workflow) if name == job)


def test_every_action_is_pinned_by_the_hash_of_a_commit_with_its_tag_beside_it() -> None:
    used = re.findall(r"uses: (\S+)(.*)", ALL)

    assert used
    for action, comment in used:
        assert re.fullmatch(r"[\w.-]+/[\w.-]+@[0-9a-f]{40}", action)
        assert re.fullmatch(r" # v\d+\.\d+\.\d+", comment)


def test_every_action_runs_on_a_supported_node_version() -> None:
    used = re.findall(r"uses: (\S+)@\S+ # v(\d+)", ALL)

    assert {action for action, _ in used} == set(FIRST_ON_NODE_24)
    for action, major in used:
        assert int(major) >= FIRST_ON_NODE_24[action], f"{action} v{major} needs Node 20"


def test_one_action_has_one_hash() -> None:
    used = set(re.findall(r"uses: (\S+)@(\S+)", ALL))

    assert len({action for action, _ in used}) == len(used)


def test_no_secret_is_used() -> None:
    assert "secrets." not in ALL
    assert "aws-access-key-id" not in ALL
    assert "AWS_ACCESS_KEY_ID" not in ALL
    assert "pull_request_target" not in ALL


def test_only_a_tag_publishes_and_only_after_the_checks_pass() -> None:
    release = yaml.safe_load(RELEASE.read_text())
    jobs = release["jobs"]

    def comes_after(name: str) -> set[str]:
        needed = jobs[name].get("needs", [])
        needed = {needed} if isinstance(needed, str) else set(needed)
        return needed.union(*map(comes_after, needed))

    assert release[True] == {"push": {"tags": ["v*"]}}
    assert release["permissions"] == {}
    writing = {name for name, job in jobs.items() if "write" in job["permissions"].values()}
    assert writing == {"image", "publish-image", "publish-chart", "publish-package"}
    assert all("test" in comes_after(name) for name in writing)
    assert comes_after("publish-package") == set(jobs) - {"publish-package"}


def test_a_job_may_do_what_it_needs_and_no_more(workflow: dict[Any, Any]) -> None:
    assert workflow["permissions"] == {"contents": "read"}
    allowed = {name: job.get("permissions") for name, job in workflow["jobs"].items()}

    assert allowed == {
        "test": None,
        "synth": None,
        "compare": {"contents": "read", "id-token": "write"},
        "comment": {"pull-requests": "write"},
        "plan": {"contents": "read", "id-token": "write"},
        "deploy": {"contents": "read", "id-token": "write"},
    }


def test_jobs_that_assume_the_deploy_role_run_in_the_protected_environment(
    workflow: dict[Any, Any],
) -> None:
    roles = {
        name: step["with"]["role-to-assume"]
        for name, step in steps(workflow)
        if "configure-aws-credentials" in step.get("uses", "")
    }

    assert roles == {"compare": PLANS, "plan": DEPLOYS, "deploy": DEPLOYS}
    for name in ("plan", "deploy"):
        assert workflow["jobs"][name]["environment"] == "${{ inputs.environment }}"


def test_a_pull_request_reaches_no_role_that_can_change_anything(
    workflow: dict[Any, Any],
) -> None:
    jobs = workflow["jobs"]
    for name, job in jobs.items():
        if "environment" in job:
            assert job["if"] == "github.event_name == 'workflow_dispatch'", name

    assert "github.event_name == 'pull_request'" in jobs["compare"]["if"]
    assert "head.repo.full_name == github.repository" in jobs["compare"]["if"]
    assert 'deploy plan "$TARGET" --read-only' in commands(workflow, "compare")


def test_the_job_that_may_comment_runs_no_code_from_the_branch(workflow: dict[Any, Any]) -> None:
    used = [step.get("uses", "") for name, step in steps(workflow) if name == "comment"]

    assert not any("checkout" in action for action in used)
    assert "python" not in commands(workflow, "comment")
    assert "gh pr comment" in commands(workflow, "comment")


def test_the_jobs_follow_each_other(workflow: dict[Any, Any]) -> None:
    jobs = workflow["jobs"]

    assert jobs["synth"]["needs"] == "test"
    assert jobs["plan"]["needs"] == jobs["compare"]["needs"] == "synth"
    assert jobs["comment"]["needs"] == "compare"
    assert jobs["deploy"]["needs"] == ["synth", "plan"]
    assert jobs["deploy"]["if"] == "github.event_name == 'workflow_dispatch'"
    assert "make check" in commands(workflow, "test")
    assert "make test" in commands(workflow, "test")


def test_what_is_planned_and_applied_is_what_was_synthesised(workflow: dict[Any, Any]) -> None:
    assert "sha256sum" in commands(workflow, "synth")
    for job in ("compare", "plan", "deploy"):
        script = commands(workflow, job)
        assert "sha256sum --check --strict" in script
        assert "--assembly assembly" in script
        assert "infra.app" not in script


def test_only_the_plan_that_was_shown_is_applied(workflow: dict[Any, Any]) -> None:
    plan, deploy = commands(workflow, "plan"), commands(workflow, "deploy")

    assert 'main.py deploy plan "$TARGET"' in plan
    assert "$GITHUB_STEP_SUMMARY" in plan
    assert '--approve "$DIGEST"' in deploy
    assert workflow["jobs"]["plan"]["outputs"]["digest"] == "${{ steps.plan.outputs.digest }}"


def test_a_failure_rolls_back_and_its_records_are_kept(workflow: dict[Any, Any]) -> None:
    names = [
        step.get("id") or step.get("name") for name, step in steps(workflow) if name == "deploy"
    ]
    [back] = [step for _, step in steps(workflow) if "deploy rollback" in step.get("run", "")]

    assert names.index("apply") < names.index("health") < names.index(back["name"])
    assert back["if"].startswith("failure()")
    assert "steps.health.outcome == 'failure'" in back["if"]
    assert workflow["jobs"]["deploy"]["steps"][-1]["if"] == "always()"


def test_two_deployments_of_one_environment_wait_for_each_other(workflow: dict[Any, Any]) -> None:
    assert workflow["concurrency"]["cancel-in-progress"] is False
    assert "inputs.environment" in workflow["concurrency"]["group"]


def test_only_cloud_environments_can_be_selected(workflow: dict[Any, Any]) -> None:
    choices = workflow[True]["workflow_dispatch"]["inputs"]["environment"]["options"]

    assert choices == [name for name in NAMES if name != "local"]


def test_no_external_input_is_interpolated_into_a_shell_command(workflow: dict[Any, Any]) -> None:
    for _, step in steps(workflow):
        assert "${{" not in step.get("run", "")
