"""The cloud assemblies synthesise without findings and can be deployed one after another."""

import json
import tomllib
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest

from infra.findings import read_rule_violations


def templates(assembly: Path) -> dict[str, dict[str, Any]]:
    """Return each stack's template by stack name."""
    return {
        path.name.removesuffix(".template.json"): json.loads(path.read_bytes())
        for path in sorted(assembly.glob("*.template.json"))
    }


@pytest.fixture(params=["local", "prod"])
def assembly(request: pytest.FixtureRequest) -> Path:
    path = request.getfixturevalue(f"{request.param}_assembly")
    assert isinstance(path, Path)
    return path


def test_no_rule_is_violated(assembly: Path) -> None:
    assert read_rule_violations(assembly) == []


def test_the_api_has_the_routes_of_the_released_manual(assembly: Path) -> None:
    manual = Path(__file__).parents[1] / "hygiene" / "released_manual.toml"
    routes = {
        resource["Properties"]["RouteKey"]
        for template in templates(assembly).values()
        for resource in template["Resources"].values()
        if resource["Type"] == "AWS::ApiGatewayV2::Route"
    }

    assert set(tomllib.loads(manual.read_text())["routes"]["aws"]) <= routes


def test_synthesis_needs_no_account_lookups(assembly: Path) -> None:
    manifest = json.loads((assembly / "manifest.json").read_bytes())

    assert not manifest.get("missing"), "the command line would write its answers into the tree"


def test_every_suppressed_finding_has_a_reason(assembly: Path) -> None:
    reasons = [
        rule["reason"]
        for template in templates(assembly).values()
        for resource in template["Resources"].values()
        for rule in resource.get("Metadata", {}).get("cdk_nag", {}).get("rules_to_suppress", [])
    ]

    assert reasons
    assert all(len(reason) > 20 for reason in reasons)


def test_an_update_changes_no_resource_that_stores_data(prod_assembly):
    """Update a released digest only for a change that CloudFormation makes without a replacement."""
    released = json.loads(Path(__file__).with_name("stored_resources.json").read_text())

    now = {
        f"{stack}.{name}": sha256(
            json.dumps(it.get("Properties"), sort_keys=True).encode()
        ).hexdigest()[:12]
        for stack, template in templates(prod_assembly).items()
        for name, it in template["Resources"].items()
    }

    assert {it: now.get(it) for it in released} == released
