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

from engine.llm.harness_turns import HarnessTarget
from engine.llm.settings import (
    GUARDRAIL,
    HARNESS,
    KNOWLEDGE_BASE,
    LlmConfig,
    with_deployment_defaults,
)
from engine.reports.assistant.mcp_tools.toolbox import open_toolbox
from infra.app import synthesise
from infra.deploy.formatting import cost_lines
from infra.deploy.hazards import cost_of, ineffective_settings
from infra.deploy.health.harness import check_harness
from infra.deploy.preflight import llm_settings_problem
from infra.environments import AccountSettings, Environment, load_environment
from infra.llm_access import required_model_access
from infra.models import EMBEDDING_DIMENSIONS
from infra.names import HARNESS_RESOURCE_TYPE, ResourceNames
from infra.stacks.account_wide import GITHUB, account_settings_problem, singleton_problem
from infra.stacks.calls import AwsResourceScope
from infra.stacks.context import StackContext
from infra.stacks.deploy_role import oidc_subjects
from infra.stacks.harness import build_harness
from infra.stacks.resource_scopes import resource_scopes_for
from infra.stacks.security import build_security
from tests import harness_server as stand_in
from tests.aws.conftest import BUILD, OWNERS
from tests.aws.test_templates import (
    check_with_cfn_lint,
    listed,
    one,
    resources,
    statements,
    template,
)
from tests.deploy.test_harness_check import helpful, with_harness
from tests.tool_model_server import check_shape

DEV = OWNERS["dev"]


def with_owner(environment: Environment, **changes: Any) -> Environment:
    return replace(environment, owner=msgspec.structs.replace(environment.owner, **changes))


@pytest.fixture(scope="module")
def dev_assembly(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Synthesise an account's first environment with all pay-per-use Bedrock features."""
    environment = with_owner(
        load_environment("dev", OWNERS),
        bedrock_agents=True,
        guardrail=True,
        knowledge_base="s3-vectors",
    )
    environment = replace(
        environment, llm_worker=LlmConfig(bedrock=True, fallback_model="anthropic.claude-opus-5-5")
    )
    return synthesise(environment, BUILD, tmp_path_factory.mktemp("dev"))


# --- Bedrock ----------------------------------------------------------------------------------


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


def test_the_bedrock_agents_setting_creates_no_discontinued_agent(dev_assembly: Path) -> None:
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
        "ic-dev-harness",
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
    variables = {it["Name"]: it["Value"] for it in engine["Environment"]}
    parameter = one(
        dev_assembly, "AWS::SSM::Parameter", Name="/incident-commander/dev/knowledge-base"
    )

    assert "GuardrailVersion" in json.dumps(variables[GUARDRAIL])
    assert variables[KNOWLEDGE_BASE] == parameter["Properties"]["Name"]
    reads = [
        it for name, it in statements(dev_assembly) if name == "ic-dev-engine" and "ssm" in str(it)
    ]
    assert {arn.partition(":parameter")[2] for it in reads for arn in listed(it["Resource"])} == {
        variables[KNOWLEDGE_BASE],
        variables[HARNESS],
    }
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
    cost = cost_of({str(index): ({}, it) for index, it in enumerate(templates)}, 400.0)
    cost_text = "\n".join(cost_lines(cost))

    assert (
        "us.anthropic.claude-haiku-5-5: 0.11 USD per million input tokens, 0.55 per million output"
        in cost_text
    )
    assert "at most 50 USD a month" in cost_text
    assert "guardrail ic-dev-scribe: 0.40 USD per million characters" in cost_text
    assert "harness ic_dev_investigator: AgentCore Runtime bills" in cost_text
    assert "knowledge base ic-dev-knowledge: 0.06 USD per GB-month" in cost_text


@pytest.mark.parametrize(
    ("llm", "region", "message"),
    [
        (LlmConfig(bedrock=True), "us-east-1", ""),
        (LlmConfig(bedrock=True), "eu-west-1", ""),
        (LlmConfig(bedrock=True, model="us.a.b"), "eu-west-1", "us.a.b cannot be called"),
        (LlmConfig(bedrock=True, model="eu.a.b", fallback_model="global.a.c"), "eu-west-1", ""),
        (LlmConfig(url="http://127.0.0.1:1/v1"), "eu-west-1", "Set bedrock = true in [llm]"),
        (None, "us-east-1", "Set bedrock = true in [llm]"),
    ],
)
def test_an_unusable_configuration_is_rejected_before_deployment(
    llm: LlmConfig | None, region: str, message: str
) -> None:
    environment = with_owner(load_environment("dev", OWNERS), guardrail=True, region=region)

    objection = llm_settings_problem(environment, llm)

    assert message in objection
    assert bool(message) == bool(objection)


def test_a_custom_inference_profile_is_allowed_and_no_other() -> None:
    arn = "arn:aws:bedrock:us-west-2:111122223333:application-inference-profile/abc"

    access = required_model_access([arn], load_environment("dev", OWNERS))

    assert access.called == access.profiles == (arn,)
    assert access.behind == ("arn:aws:bedrock:*::foundation-model/*",)


# --- the AgentCore harness --------------------------------------------------------------------


def resolved(value: Any) -> Any:
    """Return a part of the Harness template with the stand-in's values for its references."""
    if isinstance(value, list):
        return [resolved(it) for it in value]
    if not isinstance(value, dict):
        return value
    if "Fn::Join" in value:
        return "".join(resolved(value["Fn::Join"][1]))
    if "Fn::GetAtt" in value:
        return {
            "Harness": stand_in.ARN,
            "Guardrail": stand_in.GUARDRAIL_ARN,
            "GuardrailVersion": "1",
        }.get(value["Fn::GetAtt"][0], "arn:aws:iam::111122223333:role/ic-dev-harness")
    return {name: resolved(it) for name, it in value.items()}


def as_request(value: Any) -> Any:
    """Return CloudFormation properties with the API's names, which start with a lowercase letter."""
    if isinstance(value, dict):
        return {name[0].lower() + name[1:]: as_request(it) for name, it in value.items()}
    return [as_request(it) for it in value] if isinstance(value, list) else value


def test_the_harness_has_only_read_only_tools_no_memory_and_limits(dev_assembly: Path) -> None:
    harness = one(dev_assembly, HARNESS_RESOURCE_TYPE)["Properties"]
    names = [it["Name"] for it in harness["Tools"]]

    assert names == [it.name for it in open_toolbox(Path(), log_lines=False).specs()]
    assert {"overview", "runbooks"} <= set(names)
    assert not {"propose_action", "shell"} & set(names)
    assert {it["Type"] for it in harness["Tools"]} == {"inline_function"}
    assert harness["AllowedTools"] == [f"@{it}" for it in names]
    assert harness["Memory"] == {"Disabled": {}}
    limits = [harness[it] for it in ("MaxIterations", "MaxTokens", "TimeoutSeconds")]
    assert limits == [2, 4_000, 120]


def test_the_harness_in_the_template_is_valid_and_passes_the_smoke_test(dev_assembly: Path) -> None:
    check_with_cfn_lint([dev_assembly / "Ic-dev-Harness.template.json"])
    request = as_request(resolved(one(dev_assembly, HARNESS_RESOURCE_TYPE)["Properties"]))
    del request["tags"]  # The API has a map where CloudFormation has a list.
    create = stand_in.operation("bedrock-agentcore-control", "CreateHarness")
    check_shape(request, create.input_shape, "request")
    made = template(dev_assembly, "Harness")["Outputs"]
    outputs = {name: resolved(it["Value"]) for name, it in made.items()}

    with stand_in.harness_server() as server:
        server.defaults, server.models[outputs["HarnessModel"]] = request, helpful
        assert "blocked a denied prompt" in check_harness(with_harness(outputs))


def test_the_llm_worker_can_read_the_parameter_that_names_the_harness(dev_assembly: Path) -> None:
    parameter = one(dev_assembly, "AWS::SSM::Parameter", Name=stand_in.PARAMETER)

    target = msgspec.json.decode(resolved(parameter["Properties"]["Value"]), type=HarnessTarget)

    assert target == HarnessTarget(stand_in.ARN, stand_in.GUARDRAIL)


def test_the_harness_may_call_only_the_configured_models_with_its_guardrail(
    dev_assembly: Path,
) -> None:
    harness_statements = [
        resolved(it) for name, it in statements(dev_assembly) if name == "ic-dev-harness"
    ]
    calls = [it for it in harness_statements if "bedrock:InvokeModel" in it["Action"]]
    engine = [it for name, it in statements(dev_assembly) if name == "ic-dev-engine"]

    assert {action for it in harness_statements for action in listed(it["Action"])} == {
        *("bedrock:InvokeModel", "bedrock:InvokeModelWithResponseStream", "bedrock:ApplyGuardrail"),
        *("kms:Decrypt", "ecr-public:GetAuthorizationToken", "sts:GetServiceBearerToken"),
    }
    assert [it["Action"] for it in harness_statements if it["Resource"] == "*"] == [
        ["ecr-public:GetAuthorizationToken", "sts:GetServiceBearerToken"]
    ]
    assert [it["Resource"] for it in calls] == [
        it["Resource"] for it in engine if it["Action"] == "bedrock:InvokeModel"
    ]
    for call in calls:
        guardrails = call["Condition"]["ArnLike"]["bedrock:GuardrailIdentifier"]
        assert guardrails == [stand_in.GUARDRAIL_ARN, f"{stand_in.GUARDRAIL_ARN}:*"]


def test_only_the_engine_and_the_deploy_role_may_invoke_the_harness(dev_assembly: Path) -> None:
    found = {name: it for name, it in statements(dev_assembly) if "agentcore:" in str(it["Action"])}
    guarding = {name for name, it in statements(dev_assembly) if "ApplyGuardrail" in str(it)}

    assert set(found) == {"ic-dev-engine", "ic-dev-deploy"} == guarding - {"ic-dev-harness"}
    for statement in found.values():
        assert statement["Action"] == [
            "bedrock-agentcore:InvokeAgentRuntime",
            "bedrock-agentcore:InvokeHarness",
        ]
        assert statement["Resource"] == stand_in.ARN.replace("0123456789", "*")


def test_the_emulated_environment_has_no_harness(local_assembly: Path) -> None:
    texts = [it.read_text().lower() for it in local_assembly.glob("*.template.json")]

    assert texts
    assert not [it for it in texts if "harness" in it or "agentcore" in it]


@pytest.mark.parametrize(
    ("llm", "has_harness"),
    [
        (LlmConfig(bedrock=True), True),
        (None, False),
        (LlmConfig(url="http://127.0.0.1:1/v1"), False),
        (LlmConfig(bedrock=True, harness=stand_in.ARN, guardrail="own:1"), False),
    ],
)
def test_the_bedrock_agents_setting_is_accepted_with_any_llm_settings(
    llm: LlmConfig | None, has_harness: bool
) -> None:
    environment = replace(
        with_owner(load_environment("dev", OWNERS), bedrock_agents=True), llm_worker=llm
    )
    scopes = resource_scopes_for(ResourceNames(environment), "engine")

    assert llm_settings_problem(environment, llm) == ""
    assert environment.has_harness == has_harness
    needs_access = bool(llm and llm.bedrock)
    assert (AwsResourceScope.HARNESS in scopes) == needs_access
    assert (AwsResourceScope.GUARDRAILS in scopes) == needs_access


def test_the_plan_has_no_note_if_the_setting_creates_a_harness(dev_assembly: Path) -> None:
    owner = AccountSettings(bedrock_agents=True)

    assert not ineffective_settings(owner, [template(dev_assembly, "Harness")])


def test_the_harness_uses_the_guardrail_that_the_llm_settings_name(tmp_path: Path) -> None:
    environment = with_owner(load_environment("dev", OWNERS), bedrock_agents=True)
    environment = replace(environment, llm_worker=LlmConfig(bedrock=True, guardrail="abc123:1"))
    app = cdk.App(outdir=str(tmp_path))
    part = StackContext(app, environment, BUILD, tmp_path, tmp_path)
    build_harness(part, build_security(part))

    assembly = Path(app.synth().directory)

    outputs = template(assembly, "Harness")["Outputs"]
    assert outputs["HarnessGuardrail"]["Value"] == stand_in.GUARDRAIL
    assert "HarnessDeniedPrompt" not in outputs
    assert not list(resources(assembly, "AWS::Bedrock::Guardrail"))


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
    with_provider = msgspec.structs.replace(DEV, github_provider=True)
    assert makes("prod", {**OWNERS, "prod": with_provider}) == (True, False)


@pytest.mark.parametrize(
    ("wanted", "there", "ours", "message"),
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
    wanted: bool, there: bool, ours: bool, message: str
) -> None:
    objection = singleton_problem("x", "it", wanted=wanted, there=there, ours=ours)

    assert message in objection
    assert bool(objection) == bool(message)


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
