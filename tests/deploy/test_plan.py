"""A deployment plan: its changes, hazards, permissions, cost and stable digest."""

from typing import Any

import msgspec
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from infra.deploy.cost import idle_cost_usd
from infra.deploy.formatting import plan_lines
from infra.deploy.hazards import cost_of, hazards_of, ineffective_settings
from infra.deploy.permissions import broadened_permissions
from infra.deploy.plan import (
    DeployPlan,
    Hazard,
    HazardLevel,
    IdleCostEstimate,
    PlannedResourceChange,
    StackPlan,
    changes_of,
    deploy_plan_digest,
)
from infra.environments import AccountSettings

FREE = IdleCostEstimate(0.0, 0.0, 100.0, ())
TABLE = "AWS::DynamoDB::Table"


def hazards(
    *changes: PlannedResourceChange, new: bool = False, cost: IdleCostEstimate = FREE
) -> list[Hazard]:
    stack = StackPlan("S", new, changes)
    return list(hazards_of([stack], {"S": ({"Resources": {}}, {})}, {}, cost))


def policy(*statements: dict[str, Any]) -> dict[str, Any]:
    document = {"Statement": list(statements)}
    resource = {"Type": "AWS::IAM::Policy", "Properties": {"PolicyDocument": document}}
    return {"Resources": {"Policy": resource}}


def allow(action: object, resource: object = "arn:table", **more: object) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": action, "Resource": resource, **more}


# --- changes ---------------------------------------------------------------------------------------


def test_a_change_set_is_read_in_the_order_of_its_logical_ids() -> None:
    described: list[dict[str, Any]] = [
        {"ResourceChange": {"LogicalResourceId": "B", "ResourceType": TABLE, "Action": "Add"}},
        {"Type": "Hook"},
        {
            "ResourceChange": {
                "LogicalResourceId": "A",
                "ResourceType": TABLE,
                "Action": "Modify",
                "Replacement": "Conditional",
                "PolicyAction": "ReplaceAndDelete",
                "Details": [
                    {"Target": {"Attribute": "Properties", "Name": "KeySchema"}},
                    {"Target": {"Attribute": "Tags"}},
                    {"Target": {"Attribute": "Properties", "Name": "KeySchema"}},
                ],
            }
        },
    ]

    first, second = changes_of(described)

    assert first == PlannedResourceChange(
        "A", TABLE, "Modify", "Conditional", "ReplaceAndDelete", ("KeySchema", "Tags")
    )
    assert second == PlannedResourceChange("B", TABLE, "Add")


# --- hazards ---------------------------------------------------------------------------------------


def test_deleting_a_resource_with_data_is_a_danger() -> None:
    (hazard,) = hazards(PlannedResourceChange("T", TABLE, "Remove"))

    assert (hazard.level, hazard.kind) == (HazardLevel.DANGER, "deletion")
    assert "data" in hazard.why


def test_what_is_retained_is_only_a_warning() -> None:
    (hazard,) = hazards(PlannedResourceChange("T", TABLE, "Remove", policy="Retain"))

    assert hazard.level is HazardLevel.WARNING
    assert "retained outside the stack" in hazard.why


def test_a_replacement_is_found_in_either_of_its_two_fields() -> None:
    by_field = hazards(
        PlannedResourceChange("T", TABLE, "Modify", "True", properties=("KeySchema",))
    )
    by_policy = hazards(PlannedResourceChange("T", TABLE, "Modify", "", "ReplaceAndDelete"))

    assert [hazard.kind for hazard in (*by_field, *by_policy)] == ["replacement", "replacement"]
    assert by_field[0].level is HazardLevel.DANGER
    assert "KeySchema" in by_field[0].why


def test_a_conditional_replacement_of_data_is_a_warning() -> None:
    (hazard,) = hazards(PlannedResourceChange("T", TABLE, "Modify", "Conditional"))

    assert hazard.level is HazardLevel.WARNING


def test_additions_and_in_place_changes_are_not_hazards() -> None:
    assert (
        hazards(
            PlannedResourceChange("T", TABLE, "Add"),
            PlannedResourceChange("U", TABLE, "Modify", "False"),
        )
        == []
    )


def test_a_bucket_policy_holds_no_data() -> None:
    (hazard,) = hazards(PlannedResourceChange("P", "AWS::S3::BucketPolicy", "Remove"))

    assert hazard.level is HazardLevel.WARNING


def test_a_stuck_stack_is_shown_with_its_recovery_step() -> None:
    found = hazards_of([], {}, {"S": "ROLLBACK_COMPLETE", "T": "UPDATE_ROLLBACK_FAILED"}, FREE)

    assert [(hazard.level, hazard.stack) for hazard in found] == [
        (HazardLevel.DANGER, "S"),
        (HazardLevel.WARNING, "T"),
    ]


def test_dangers_come_first() -> None:
    found = hazards(
        PlannedResourceChange("A", "AWS::SQS::QueuePolicy", "Remove"),
        PlannedResourceChange("B", TABLE, "Remove"),
    )

    assert [hazard.level for hazard in found] == [HazardLevel.DANGER, HazardLevel.WARNING]


def test_a_cost_over_the_budget_is_a_warning_and_a_rise_a_note() -> None:
    (over,) = hazards(cost=IdleCostEstimate(0, 200, 100, ()))
    (rise,) = hazards(cost=IdleCostEstimate(10, 20, 100, ()))

    assert over.level is HazardLevel.WARNING
    assert rise.level is HazardLevel.NOTE
    assert hazards(cost=IdleCostEstimate(20, 20, 100, ())) == []


# --- permissions -----------------------------------------------------------------------------------


def test_an_added_action_broadens_permissions_and_a_removed_one_does_not() -> None:
    old, new = policy(allow("s3:GetObject")), policy(allow(["s3:GetObject", "s3:PutObject"]))

    assert broadened_permissions(old, new) == [("Policy", "allow s3:PutObject on arn:table")]
    assert broadened_permissions(new, old) == []


def test_the_same_permissions_written_otherwise_are_no_broadening() -> None:
    old = policy(allow(["a:B", "a:C"], ["x", "y"]))
    new = policy(allow("a:C", ["y", "x"]), allow("a:B", "x"), allow("a:B", "y"))

    assert broadened_permissions(old, new) == []


def test_a_condition_or_a_denial_that_is_gone_is_a_broadening() -> None:
    condition = {"StringEquals": {"aws:SourceAccount": "1"}}
    deny = {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}

    assert broadened_permissions(policy(allow("a:B", Condition=condition)), policy(allow("a:B")))
    ((_, words),) = broadened_permissions(policy(allow("a:B"), deny), policy(allow("a:B")))
    assert words.startswith("no longer denies")


def test_open_ports_and_resource_permissions_also_count_as_broadening() -> None:
    group = {
        "Resources": {
            "G": {
                "Type": "AWS::EC2::SecurityGroup",
                "Properties": {
                    "SecurityGroupIngress": [
                        {"IpProtocol": "tcp", "FromPort": 22, "ToPort": 22, "CidrIp": "0.0.0.0/0"}
                    ]
                },
            },
            "P": {
                "Type": "AWS::Lambda::Permission",
                "Properties": {"Action": "lambda:InvokeFunction", "Principal": "*"},
            },
            "R": {
                "Type": "AWS::IAM::Role",
                "Properties": {
                    "ManagedPolicyArns": ["arn:aws:iam::aws:policy/AdministratorAccess"]
                },
            },
        }
    }

    words = dict(broadened_permissions({}, group))

    assert "22-22 in from 0.0.0.0/0" in words["G"]
    assert "to * from any source" in words["P"]
    assert "AdministratorAccess" in words["R"]


json_values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=8),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(
            st.sampled_from(
                ["Statement", "Action", "Resource", "Effect", "Policies", "PolicyDocument", "x"]
            ),
            inner,
            max_size=3,
        )
    ),
    max_leaves=12,
)
templates = st.fixed_dictionaries(
    {
        "Resources": st.dictionaries(
            st.sampled_from("AB"),
            st.fixed_dictionaries(
                {
                    "Type": st.sampled_from(
                        ["AWS::IAM::Role", "AWS::EC2::SecurityGroup", "AWS::ECS::Service"]
                    ),
                    "Properties": st.dictionaries(
                        st.sampled_from(
                            [
                                "PolicyDocument",
                                "Policies",
                                "SecurityGroupIngress",
                                "TaskDefinition",
                                "DesiredCount",
                            ]
                        ),
                        json_values,
                        max_size=3,
                    ),
                }
            ),
            max_size=2,
        )
    }
)


# A busy machine must not fail this test. Nothing here is slow by itself.
@settings(suppress_health_check=[HealthCheck.too_slow], max_examples=50)
@given(templates, templates)
def test_any_template_can_be_compared_and_never_broadens_itself(
    old: dict[str, Any], new: dict[str, Any]
) -> None:
    assert broadened_permissions(old, old) == []
    assert isinstance(broadened_permissions(old, new), list)
    assert idle_cost_usd(new)[0] >= 0


# --- cost ------------------------------------------------------------------------------------------


def test_idle_costs_are_priced_and_usage_based_costs_are_listed() -> None:
    template = {
        "Resources": {
            "Nat": {"Type": "AWS::EC2::NatGateway"},
            "Stream": {"Type": "AWS::Kinesis::Stream", "Properties": {"ShardCount": 2}},
            "Task": {
                "Type": "AWS::ECS::TaskDefinition",
                "Properties": {"Cpu": "1024", "Memory": "2048"},
            },
            "Service": {
                "Type": "AWS::ECS::Service",
                "Properties": {"DesiredCount": 2, "TaskDefinition": {"Ref": "Task"}},
            },
            "Gateway": {"Type": "AWS::EC2::VPCEndpoint", "Properties": {}},
            "Table": {"Type": TABLE},
        }
    }

    usd, by_use = idle_cost_usd(template)

    fargate = 2 * 730 * (0.04048 + 2 * 0.004445)
    assert abs(usd - (32.85 + 2 * 10.95 + fargate)) < 0.01
    assert by_use == {TABLE}
    cost = cost_of({"S": ({}, template)}, 50.0)
    assert msgspec.structs.replace(cost, parts=()) == IdleCostEstimate(
        0.0, round(usd, 2), 50.0, (TABLE,)
    )


def test_the_cost_estimate_lists_its_parts_and_their_cost_when_paused() -> None:
    template = {
        "Resources": {
            "Nat": {"Type": "AWS::EC2::NatGateway"},
            "Address": {"Type": "AWS::EC2::EIP"},
            "Key": {"Type": "AWS::KMS::Key"},
            "Service": {"Type": "AWS::ECS::Service", "Properties": {"DesiredCount": 2}},
        }
    }
    cost = cost_of({"S": ({}, template), "T": ({}, template)}, 50.0)

    assert [(part.count, part.what) for part in cost.parts] == [
        (2, "NAT gateways"),
        (4, "Fargate tasks"),
        (2, "public IP addresses"),
        (2, "KMS keys"),
    ]
    assert abs(sum(part.usd for part in cost.parts) - cost.after_usd) < 0.05
    assert abs(cost.paused_usd - (2 * 3.65 + 2 * 1.0)) < 0.01
    text = "\n".join(plan_lines(a_plan(cost=cost), "d" * 64))
    assert "   65.70     0.00  2 NAT gateways" in text
    assert text.index("NAT gateways") < text.index("d" * 64)


def test_a_plan_from_before_the_bill_had_parts_keeps_its_digest() -> None:
    old = b'{"before_usd":0.0,"after_usd":1.0,"budget_usd":2.0,"by_use":[]}'

    assert msgspec.json.encode(msgspec.json.decode(old, type=IdleCostEstimate)) == old


# --- the digest ------------------------------------------------------------------------------------


def a_plan(**changes: object) -> DeployPlan:
    stack = StackPlan("S", new=False, changes=(PlannedResourceChange("T", TABLE, "Remove"),))
    plan = DeployPlan("dev", "AWS", "aa", (stack,), tuple(hazards(*stack.changes)), FREE)
    return msgspec.structs.replace(plan, **changes)


def test_equal_plans_have_equal_digests_and_different_plans_do_not() -> None:
    assert deploy_plan_digest(a_plan()) == deploy_plan_digest(a_plan())
    assert (
        len(
            {
                deploy_plan_digest(a_plan(**{name: "x"}))
                for name in ("environment", "target", "assembly")
            }
        )
        == 3
    )
    assert deploy_plan_digest(a_plan(stacks=())) != deploy_plan_digest(a_plan())


def test_the_digest_is_unchanged_after_saving_and_loading_the_plan() -> None:
    plan = a_plan(cost=IdleCostEstimate(0, 0, 400, ()))

    assert deploy_plan_digest(
        msgspec.json.decode(msgspec.json.encode(plan), type=DeployPlan)
    ) == deploy_plan_digest(plan)


def test_a_plan_is_printed_with_its_hazards_and_digest() -> None:
    text = "\n".join(plan_lines(a_plan(), deploy_plan_digest(a_plan())))

    assert "- AWS::DynamoDB::Table T" in text
    assert "✖ danger" in text
    assert deploy_plan_digest(a_plan()) in text


def test_the_plan_notes_if_the_bedrock_agents_setting_creates_no_harness() -> None:
    plan = DeployPlan(
        "dev", "", "", (), ineffective_settings(AccountSettings(bedrock_agents=True)), FREE
    )

    assert "bedrock_agents has no effect" in "\n".join(plan_lines(plan, "0" * 64))
    assert ineffective_settings(AccountSettings()) == ()
