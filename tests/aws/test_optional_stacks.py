"""Account-wide, discontinued and expensive resources are created only on request."""

import json
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import aws_cdk as cdk
import boto3
import msgspec
import pytest
from botocore.stub import Stubber

from engine.llm.settings import GUARDRAIL, KNOWLEDGE_BASE, LlmConfig, with_deployment_defaults
from infra.app import synthesise
from infra.deploy.formatting import cost_lines
from infra.deploy.hazards import cost_of
from infra.deploy.preflight import llm_settings_problem
from infra.environments import AccountSettings, Environment, load_environment
from infra.llm_access import required_model_access
from infra.models import EMBEDDING_DIMENSIONS
from infra.stacks.account_wide import GITHUB, account_settings_problem, singleton_problem
from infra.stacks.context import StackContext
from infra.stacks.converse import build_converse
from infra.stacks.deploy_role import oidc_subjects
from infra.stacks.security import build_security
from tests.aws.conftest import BUILD, OWNERS
from tests.aws.test_templates import one, resources, statements, template

DEV = OWNERS["dev"]


def with_owner(place: Environment, **changes: Any) -> Environment:
    return replace(place, owner=msgspec.structs.replace(place.owner, **changes))


@pytest.fixture(scope="module")
def dev_assembly(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Synthesise an account's first environment with all pay-per-use Bedrock features."""
    place = with_owner(
        load_environment("dev", OWNERS),
        bedrock_agents=True,
        guardrail=True,
        knowledge_base="s3-vectors",
    )
    place = replace(place, scribe=LlmConfig(bedrock=True, strong="anthropic.claude-opus-5-5"))
    return synthesise(place, BUILD, tmp_path_factory.mktemp("dev"))


# --- Bedrock ----------------------------------------------------------------------------------


def test_a_custom_stack_can_have_its_own_guardrail(tmp_path: Path) -> None:
    app = cdk.App(outdir=str(tmp_path))
    part = StackContext(app, load_environment("dev", OWNERS), BUILD, tmp_path, tmp_path)
    build_converse(part, build_security(part))

    assembly = Path(app.synth().directory)

    assert len(list(resources(assembly, "AWS::Bedrock::Guardrail"))) == 1
    assert len(list(resources(assembly, "AWS::Bedrock::GuardrailVersion"))) == 1


def test_discontinued_and_expensive_resources_are_absent_by_default(prod_assembly: Path) -> None:
    kinds = {
        resource["Type"]
        for path in prod_assembly.glob("*.template.json")
        for resource in json.loads(path.read_bytes())["Resources"].values()
    }

    assert not {kind for kind in kinds if kind.startswith("AWS::OpenSearch")}
    assert not {kind for kind in kinds if kind.startswith("AWS::Bedrock")}
    allowed = [json.dumps(it) for name, it in statements(prod_assembly) if name != "ic-prod-deploy"]
    assert allowed
    assert not [it for it in allowed if "bedrock:" in it]


def test_the_bedrock_agents_setting_is_accepted_and_creates_no_agent(dev_assembly: Path) -> None:
    assert not list(resources(dev_assembly, "AWS::Bedrock::Agent"))
    assert not list(resources(dev_assembly, "AWS::OpenSearchServerless::Collection"))


def test_the_exports_that_an_existing_bedrock_stack_uses_are_kept(
    prod_assembly: Path, local_assembly: Path
) -> None:
    """CloudFormation refuses to delete an export that another stack uses."""
    used = re.findall(
        r'"Fn::ImportValue": "([^"]+)"', json.dumps(template(local_assembly, "Bedrock"))
    )
    exported = {
        output["Export"]["Name"]
        for output in template(prod_assembly, "Security")["Outputs"].values()
        if "Export" in output
    }

    assert used
    assert {name.replace("local", "prod") for name in used} <= exported


def test_a_changed_guardrail_gets_a_new_version(tmp_path: Path) -> None:
    import aws_cdk as cdk
    from aws_cdk import aws_bedrock as bedrock

    from infra.stacks.guardrail import build_guardrail_version

    def described(message: str) -> str:
        stack = cdk.Stack(cdk.App(outdir=str(tmp_path)), "S")
        guardrail = bedrock.CfnGuardrail(
            stack,
            "G",
            name="g",
            blocked_input_messaging=message,
            blocked_outputs_messaging="no",
        )
        return str(build_guardrail_version(stack, guardrail).description)

    assert described("no") == described("no")
    assert described("no") != described("never")


def test_the_llm_worker_may_call_only_the_configured_models(dev_assembly: Path) -> None:
    found = [(name, it) for name, it in statements(dev_assembly) if "InvokeModel" in str(it)]
    [by_name, by_profile] = [it for name, it in found if name == "ic-dev-engine"]
    profile = (
        "arn:aws:bedrock:us-west-2:111122223333:inference-profile/us.anthropic.claude-haiku-5-5"
    )

    assert {name for name, _ in found} == {
        "ic-dev-engine",
        "ic-dev-knowledge",
    }
    assert by_name["Resource"] == [
        profile,
        "arn:aws:bedrock:us-west-2::foundation-model/anthropic.claude-opus-5-5",
    ]
    # Allowed in any region of the geography, but only through the inference profile.
    assert by_profile["Resource"] == (
        "arn:aws:bedrock:*::foundation-model/anthropic.claude-haiku-5-5"
    )
    assert by_profile["Condition"] == {"StringLike": {"bedrock:InferenceProfileArn": [profile]}}


def test_a_knowledge_base_over_s3_has_vectors_of_its_models_length(dev_assembly: Path) -> None:
    [index] = resources(dev_assembly, "AWS::S3Vectors::Index")
    [base] = resources(dev_assembly, "AWS::Bedrock::KnowledgeBase")
    model = base["Properties"]["KnowledgeBaseConfiguration"]["VectorKnowledgeBaseConfiguration"]

    assert index["Properties"]["Dimension"] == EMBEDDING_DIMENSIONS
    assert model["EmbeddingModelArn"].endswith("/amazon.titan-embed-text-v1")
    assert base["Properties"]["StorageConfiguration"]["Type"] == "S3_VECTORS"


def test_the_created_resources_are_passed_to_the_llm_worker_automatically(
    dev_assembly: Path,
) -> None:
    task = one(dev_assembly, "AWS::ECS::TaskDefinition", Family="ic-dev-engine")
    [engine] = task["Properties"]["ContainerDefinitions"]
    told = {it["Name"]: it["Value"] for it in engine["Environment"]}
    parameter = one(
        dev_assembly, "AWS::SSM::Parameter", Name="/incident-commander/dev/knowledge-base"
    )

    assert "GuardrailVersion" in json.dumps(told[GUARDRAIL])
    assert told[KNOWLEDGE_BASE] == parameter["Properties"]["Name"]
    reads = [
        it for name, it in statements(dev_assembly) if name == "ic-dev-engine" and "ssm" in str(it)
    ]
    assert [it["Resource"].endswith(f":parameter{told[KNOWLEDGE_BASE]}") for it in reads] == [True]
    made = with_deployment_defaults(
        LlmConfig(bedrock=True), {GUARDRAIL: "abc123:4", KNOWLEDGE_BASE: "KB12345678"}
    )
    assert (made.guardrail, made.knowledge_base) == ("abc123:4", "KB12345678")
    own = with_deployment_defaults(
        LlmConfig(bedrock=True, guardrail="own:1"), {GUARDRAIL: "abc123:4"}
    )
    assert own.guardrail == "own:1"


def test_the_plan_lists_usage_based_costs(dev_assembly: Path) -> None:
    templates = [json.loads(it.read_bytes()) for it in sorted(dev_assembly.glob("*.template.json"))]
    cost = cost_of({str(place): ({}, it) for place, it in enumerate(templates)}, 400.0)
    told = "\n".join(cost_lines(cost))

    assert (
        "us.anthropic.claude-haiku-5-5: 0.11 USD per million input tokens, 0.55 per million output"
        in told
    )
    assert "at most 50 USD a month" in told
    assert "guardrail ic-dev-scribe: 0.40 USD per million characters" in told
    assert "knowledge base ic-dev-knowledge: 0.06 USD per GB-month" in told


@pytest.mark.parametrize(
    ("models", "region", "said"),
    [
        (LlmConfig(bedrock=True), "us-east-1", ""),
        (LlmConfig(bedrock=True), "eu-west-1", ""),
        (LlmConfig(bedrock=True, model="us.a.b"), "eu-west-1", "us.a.b cannot be called"),
        (LlmConfig(bedrock=True, model="eu.a.b", strong="global.a.c"), "eu-west-1", ""),
        (LlmConfig(url="http://127.0.0.1:1/v1"), "eu-west-1", "Set bedrock = true in [llm]"),
        (None, "us-east-1", "Set bedrock = true in [llm]"),
    ],
)
def test_an_unusable_configuration_is_rejected_before_deployment(
    models: LlmConfig | None, region: str, said: str
) -> None:
    place = with_owner(load_environment("dev", OWNERS), guardrail=True, region=region)

    objection = llm_settings_problem(place, models)

    assert said in objection
    assert bool(said) == bool(objection)


def test_a_custom_inference_profile_is_allowed_and_no_other() -> None:
    arn = "arn:aws:bedrock:us-west-2:111122223333:application-inference-profile/abc"

    access = required_model_access([arn], load_environment("dev", OWNERS))

    assert access.called == access.profiles == (arn,)
    assert access.behind == ("arn:aws:bedrock:*::foundation-model/*",)


# --- account-wide resources -----------------------------------------------------------------------


def test_an_account_gets_one_identity_provider_and_one_role_for_logs(
    dev_assembly: Path, prod_assembly: Path
) -> None:
    for kind in ("AWS::IAM::OIDCProvider", "AWS::ApiGateway::Account"):
        assert len(list(resources(dev_assembly, kind))) == 1
        assert not list(resources(prod_assembly, kind))
    trust = one(prod_assembly, "AWS::IAM::Role", RoleName="ic-prod-deploy")["Properties"]
    [statement] = trust["AssumeRolePolicyDocument"]["Statement"]
    assert statement["Principal"] == {
        "Federated": f"arn:aws:iam::111122223333:oidc-provider/{GITHUB}"
    }


def test_a_websocket_api_logs_only_once_the_account_lets_it(dev_assembly: Path) -> None:
    stack = template(dev_assembly, "Api")["Resources"]
    [(setting, account)] = [
        (name, it) for name, it in stack.items() if it["Type"] == "AWS::ApiGateway::Account"
    ]
    [stage] = [
        it
        for it in stack.values()
        if it["Type"] == "AWS::ApiGatewayV2::Stage" and it["Properties"]["StageName"] == "live"
    ]
    role = stack[account["Properties"]["CloudWatchRoleArn"]["Fn::GetAtt"][0]]

    assert setting in stage["DependsOn"]
    # The account's other APIs log through this role, so it outlives the stack.
    assert role["DeletionPolicy"] == account["DeletionPolicy"] == "Retain"


def test_only_one_environment_creates_the_account_wide_resources() -> None:
    elsewhere = msgspec.structs.replace(DEV, account="444455556666")

    def makes(name: str, owners: dict[str, AccountSettings]) -> tuple[bool | None, bool | None]:
        owner = load_environment(name, owners).owner
        return owner.github_provider, owner.api_log_role

    assert makes("dev", OWNERS) == (True, True)
    assert makes("prod", OWNERS) == (False, False)
    assert makes("prod", {**OWNERS, "prod": elsewhere}) == (True, True)
    # IAM is global, but API Gateway is regional.
    other_region = msgspec.structs.replace(DEV, region="eu-west-1")
    assert makes("prod", {**OWNERS, "prod": other_region}) == (False, True)
    told = msgspec.structs.replace(DEV, github_provider=True)
    assert makes("prod", {**OWNERS, "prod": told}) == (True, False)


@pytest.mark.parametrize(
    ("wanted", "there", "ours", "said"),
    [
        (True, False, False, ""),
        (True, True, True, ""),
        (False, True, False, ""),
        (True, True, False, "it already exists in the account. Set x = false"),
        (False, True, True, "would remove it. Set x = true"),
        (False, False, False, "it does not exist in the account. Set x = true"),
    ],
)
def test_an_unsuitable_account_is_reported_with_the_fix(
    wanted: bool, there: bool, ours: bool, said: str
) -> None:
    objection = singleton_problem("x", "it", wanted=wanted, there=there, ours=ours)

    assert said in objection
    assert bool(objection) == bool(said)


def test_the_account_is_checked_before_anything_is_deployed() -> None:
    session = boto3.Session("AKIAEXAMPLE", "secret", region_name="us-west-2")
    clients = {name: session.client(name) for name in ("iam", "cloudformation", "apigateway")}
    arn = f"arn:aws:iam::111122223333:oidc-provider/{GITHUB}"
    with Stubber(clients["iam"]) as iam, Stubber(clients["cloudformation"]) as formation:
        iam.add_response(
            "list_open_id_connect_providers", {"OpenIDConnectProviderList": [{"Arn": arn}]}
        )
        formation.add_client_error("list_stack_resources", "ValidationError")

        objection = account_settings_problem(load_environment("dev", OWNERS), clients.__getitem__)

        iam.assert_no_pending_responses()
    assert "Set [dev] github_provider = false" in objection


def test_a_repository_with_numeric_ids_is_matched_exactly() -> None:
    assert oidc_subjects("example@17/shop@4711", "environment:dev") == [
        "repo:example/shop:environment:dev",
        "repo:example@17/shop@4711:environment:dev",
    ]
    numbered = AccountSettings(account="111122223333", repository="example@17/shop@4711")
    assert numbered.objection() == ""
    assert "is not owner/name" in AccountSettings(repository="example@17/shop").objection()
