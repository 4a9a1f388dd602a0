"""``doctor`` names what a role cannot read or fix, without a write."""

from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError

from engine.cli.doctor.settings import examine_settings
from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.integrations.aws.model import IGNORE_TAG, MANAGED_TAG, READ_ONLY_TAG
from engine.integrations.aws.permissions import read_policy
from infra.deploy.connected.facts import require_complete
from infra.deploy.connected.grants import read_grants
from lab.aws_account.permissions.policies import Access, is_allowed
from tests.deploy.test_connected import SETTINGS
from tests.unit.aws.full_account import HANDWRITTEN, ROLE, FullAccount


class AccountWithIam(FullAccount):
    def __init__(self):
        super().__init__()
        self.statements, self.role_tags, self.principals = [], [], set()

    def respond(self, operation, request):
        if code := self.errors.get(operation):
            raise ClientError({"Error": {"Code": code}}, operation)
        if operation == "iam:GetRole":
            return {"Role": {"Arn": f"{ROLE}path/{request['RoleName']}", "Tags": self.role_tags}}
        if operation != "iam:SimulatePrincipalPolicy":
            return super().respond(operation, request)
        self.principals.add(request["PolicySourceArn"].removeprefix(f"{ROLE}path/"))
        context = {
            it["ContextKeyName"]: it["ContextKeyValues"][0] for it in request["ContextEntries"]
        }
        accesses = (Access(it, *request["ResourceArns"], context) for it in request["ActionNames"])
        return {
            "EvaluationResults": [
                {
                    "EvalActionName": it.action,
                    "EvalDecision": "allowed"
                    if is_allowed(self.statements, it)
                    else "implicitDeny",
                }
                for it in accesses
            ]
        }

    def revoke(self, action):
        for it in self.statements:
            it["Action"] = [other for other in it["Action"] if other != action]


@pytest.fixture
def account():
    return AccountWithIam()


@pytest.fixture
def doctor(connected, monkeypatch, tmp_path):
    monkeypatch.setattr("engine.core.aws.clients.new_session", lambda *_: connected)
    (file := tmp_path / "shop.toml").write_text(SETTINGS)
    found, cloud = (
        connected.survey().account.resources,
        SimpleNamespace(client=connected.client, session=connected),
    )
    grants = read_grants(read_settings(file)[0], [*found.values()], cloud, read_only=False)
    connected.statements = [
        it for each in (read_policy(), *grants.fix_policies) for it in each["Statement"]
    ]

    def run(deployment="small", more=""):
        file.write_text(SETTINGS + more)
        lines = [it.detail for it in examine_settings(file, deployment) if it.name == "AWS rights"]
        verbs = ("Describe", "Filter", "Get", "List", "Simulate")
        assert all(it.partition(":")[2].startswith(verbs) for it, _ in connected.requests)
        return lines

    return run


@pytest.mark.parametrize(
    ("deployment", "roles"),
    [("small", {"ic-small-engine"}), ("dev", {"ic-dev-actuator", "ic-dev-agent"}), ("", {"sre"})],
)
def test_complete_rights_take_one_line(account, doctor, deployment, roles):
    account.responses["GetCallerIdentity"] = {
        "Account": "111122223333",
        "Arn": "arn:aws:sts::111122223333:assumed-role/sre/ana",
    }

    assert doctor(deployment) == [
        f"{min(roles)} in eu-west-1: no right to read or fix a resource is missing"
    ]
    assert account.principals == roles


@pytest.mark.parametrize(
    ("event", "names", "reason"),
    [
        (lambda it: it.revoke("iam:PassRole"), "orders, reports:", "lacks iam:PassRole"),
        (lambda it: it.revoke("rds:DescribeEvents"), "shop-db:", "lacks rds:DescribeEvents"),
        (lambda it: it.tags.append({"Key": IGNORE_TAG, "Value": "true"}), "orders:", IGNORE_TAG),
        (lambda it: it.responses.pop("ListAliases"), "thumbs:", "no alias"),
        (
            lambda it: it.role_tags.append({"Key": READ_ONLY_TAG, "Value": "true"}),
            "orders, reports, shop, thumbs:",
            "read-only",
        ),
        (
            lambda it: it.function.update(
                FunctionName="x", FunctionArn=it.function["FunctionArn"] + "2"
            ),
            "thumbs:",
            "after the deployment",
        ),
        (
            lambda it: it.errors.update({"iam:SimulatePrincipalPolicy": "AccessDenied"}),
            "orders, reports, shop, thumbs:",
            "not checked",
        ),
        (
            lambda it: it.function.update(KMSKeyArn="key", Environment={"Error": {}}),
            "thumbs:",
            "KMS key",
        ),
        (
            lambda it: it.errors.update({"ecs:DescribeServices": "AccessDenied"}),
            "orders:",
            "ecs:DescribeServices",
        ),
        (lambda it: it.errors.update({"iam:GetRole": "NoSuchEntity"}), "account", "no role"),
    ],
)
def test_each_obstacle_is_named_with_its_resources(account, doctor, event, names, reason):
    event(account)

    first = doctor()[0]

    assert first.startswith(names)
    assert reason in first


def test_a_handwritten_service_needs_the_tag_on_its_tasks_too(account, doctor, monkeypatch):
    monkeypatch.setattr("engine.cli.doctor.settings._aws", lambda _: ())
    account.service["tags"] = [{"key": MANAGED_TAG, "value": "small"}]

    assert doctor(more=HANDWRITTEN)[:-1] == [
        f"legacy: cannot be fixed: the tag {MANAGED_TAG}=small is missing on the tasks"
    ]


@pytest.mark.parametrize(
    "operation",
    [
        "ecs:DescribeTaskDefinition",
        "lambda:ListEventSourceMappings",
        "resourcegroupstaggingapi:GetResources",
    ],
)
def test_a_deployment_derives_no_rights_from_a_partial_reading(account, operation):
    require_complete([account.survey()])
    account.errors[operation] = "AccessDenied"

    with pytest.raises(Malformed, match=operation.partition(":")[2]):
        require_complete([account.survey()])
