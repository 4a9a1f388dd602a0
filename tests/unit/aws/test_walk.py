"""The walk through an account names a cause only as firmly as AWS shows it."""

import pytest

from engine.integrations.aws.read import state_of
from engine.integrations.aws.survey import Surveyor
from engine.observe.topology.health import Availability
from tests.unit.aws.account import DB_HOST, ORDERS, SITE, THUMBS, arn


def site_state(account, surveyor=None):
    return next(it.state for it in account.survey(surveyor).outcomes if it.target == SITE)


def test_a_healthy_account_is_mapped_without_reading_any_log(account):
    report = account.inspect().report

    assert not report.findings
    assert {(it.caller, it.callee) for it in report.system_map.connections} == {
        ("shop", "orders"),
        ("orders", "shop-db"),
        ("thumbs", "jobs"),
    }
    assert site_state(account) is Availability.UP
    assert not account.calls["logs:FilterLogEvents"]


def test_a_site_without_requests_is_not_known_to_be_up(account):
    account.metrics.clear()

    assert site_state(account) is Availability.UNKNOWN


@pytest.mark.parametrize(
    ("code", "advice"),
    [
        ("AccessDenied", "denied cloudwatch:GetMetricData"),
        ("Throttling", "throttled"),
        ("ExpiredToken", "aws sso login"),
    ],
)
def test_a_failed_call_is_not_checked(account, code, advice):
    account.errors["cloudwatch:GetMetricData"] = code

    assert any(advice in it.error for it in account.inspect().report.collectors)
    assert site_state(account) is Availability.UNKNOWN


def test_the_denial_of_any_call_is_reported_and_confirms_no_cause(account):
    account.fail(f"connection to {DB_HOST} timed out")
    account.inspect()

    for operation in list(account.calls):
        account.errors = {operation: "AccessDeniedException"}
        found = account.inspect()
        assert any(it.permission for it in found.report.collectors), operation
        assert not any(it.cause and it.cause.is_confirmed for it in found.walks), operation


def test_a_removed_rule_is_named_with_its_author_and_its_command(account):
    account.admitted.clear()
    account.record_call("RevokeSecurityGroupIngress", 6, groupId="sg-db")
    account.record_call("RevokeSecurityGroupIngress", 1, groupId="sg-other")
    account.fail(f"connection to {DB_HOST} timed out")

    cause = account.cause()

    assert cause.is_confirmed
    assert "The security group shop-db does not admit orders on port 5432." in cause.summary
    assert "role ci-deploy called RevokeSecurityGroupIngress 6 min ago" in cause.summary
    assert cause.next_command.startswith(
        "aws ec2 authorize-security-group-ingress --group-id sg-db"
    )


def test_a_missing_rule_does_not_explain_another_error(account):
    account.admitted.clear()
    account.fail("KeyError: 'currency'")

    cause = account.cause()

    assert (cause.check, cause.is_confirmed) == ("aws.logged_error", False)


def test_the_quoted_error_is_the_new_one(account):
    account.log("orders", "the coupon has expired", minutes=30)
    account.fail("KeyError: 'currency'")

    assert "KeyError: 'currency'" in account.cause().summary


@pytest.mark.parametrize(("minutes", "is_suspected"), [(5.5, True), (15, False), (2, False)])
def test_a_release_is_suspected_only_if_the_failure_began_with_it(account, minutes, is_suspected):
    account.deploy(2, minutes)
    account.fail("KeyError: 'currency'")

    assert (account.cause().check == "aws.bad_release") is is_suspected


def test_a_stopped_database_excuses_a_release(account):
    account.deploy(2, 5.5)
    account.database["DBInstanceStatus"] = "stopped"
    account.fail(f"could not connect to {DB_HOST}")

    assert account.cause().next_command.startswith("aws rds start-db-instance")


def test_a_crash_loop_is_explained_before_any_metric_shows_it(account):
    account.crash_loop(
        exitCode=137, reason="OutOfMemoryError: Container killed due to memory usage"
    )

    cause = account.cause()

    assert cause.is_confirmed
    assert "(orders:2) keep exiting with code 137: “OutOfMemoryError" in cause.summary


def test_a_failing_deployment_beside_working_tasks_is_only_a_warning(account):
    account.crash_loop()
    account.service["runningCount"] = 2

    assert [it.severity.name for it in account.inspect().report.findings] == ["WARNING"]


@pytest.mark.parametrize(
    ("percent", "tasks", "is_one"),
    [(50, ["t0"], True), (50, ["t0", "t1"], False), (100, ["t0"], False)],
)
def test_one_task_is_blamed_only_if_the_others_work(account, percent, tasks, is_one):
    account.fail("Too many open files", percent, tasks)

    assert ("stop-task --cluster shop --task t0" in account.cause().next_command) is is_one


def test_unhealthy_targets_are_quoted(account):
    account.target_health = {
        "State": "unhealthy",
        "Description": "Health checks failed with these codes: [404]",
    }
    account.fail()

    cause = account.cause()

    assert "these codes: [404]" in cause.summary
    assert "Health check of orders" in cause.parts


def test_what_is_switched_off_and_unused_is_no_outage(account):
    account.service |= {"desiredCount": 0, "runningCount": 0}
    account.database["DBInstanceStatus"], account.mapping["State"] = "stopped", "Disabled"
    account.concurrency = {"ReservedConcurrentExecutions": 0}
    account.metrics.clear()

    assert {it.severity.name for it in account.inspect().report.findings} == {"INFO"}


def test_a_disabled_mapping_explains_waiting_messages(account):
    account.mapping["State"], account.messages = "Disabled", 40
    account.raise_metric("ApproximateAgeOfOldestMessage", 1_000)

    assert account.cause().check == "aws.mapping_disabled"


def test_a_log_line_gets_no_grant_for_a_resource_that_the_function_does_not_use(account):
    account.raise_metric("Errors", 50)
    account.log(
        f"/aws/lambda/{THUMBS.name}",
        "assumed-role/thumbs/s is not authorized to perform: iam:CreateUser on resource: * because no identity-based policy allows it",
    )

    assert account.cause().next_command.startswith("aws iam simulate-principal-policy")


@pytest.mark.parametrize(
    ("action", "count"), [(arn("autoscaling", "scalingPolicy:1"), 0), (arn("sns", "pager"), 1)]
)
def test_a_scaling_alarm_is_no_symptom(account, action, count):
    account.service["loadBalancers"] = []
    dimensions = [
        {"Name": "ClusterName", "Value": "shop"},
        {"Name": "ServiceName", "Value": "orders"},
    ]
    account.alarms.append({"AlarmName": "load", "AlarmActions": [action], "Dimensions": dimensions})

    assert len(account.inspect().walks) == count


def test_a_recovery_needs_requests_from_after_the_fix(account):
    surveyor = Surveyor()
    account.crash_loop()
    assert site_state(account, surveyor) is Availability.DOWN

    account.sleep(30)
    account.deploy(1, minutes=0)
    assert site_state(account, surveyor) is Availability.DOWN

    assert account.survey(surveyor).outcomes[0].trail.origin.is_past

    account.sleep(150)
    assert site_state(account, surveyor) is Availability.UP


def test_the_author_of_a_change_is_added_when_cloudtrail_has_it(account):
    surveyor = Surveyor()
    account.survey(surveyor)
    account.sleep(60)
    account.service["desiredCount"] = 1
    assert not account.survey(surveyor).authors

    account.sleep(300)
    account.record_call("UpdateService", 5.2, cluster="shop", service="orders", desiredCount=1)

    assert account.survey(surveyor).authors == {(ORDERS, "Desired count"): "role ci-deploy"}


def test_a_bare_timeout_confirms_a_missing_rule_only_if_it_was_removed_lately(account):
    account.admitted.clear()
    account.fail("the request timed out")
    assert not account.cause().is_confirmed

    account.record_call("RevokeSecurityGroupIngress", 6, groupId="sg-db")
    assert account.cause().is_confirmed


def test_the_load_balancers_timeouts_count_against_the_release_that_does_not_answer(account):
    account.deploy(2, 5.5)
    account.raise_metric("HTTPCode_ELB_5XX_Count", 100)

    assert account.cause().check == "aws.bad_release"


def test_scanners_at_a_catch_all_rule_are_no_outage(account):
    account.metrics["RequestCount"] = account.metrics["HTTPCode_Target_2XX_Count"] = lambda _: 3
    for code in ("5XX", "503"):
        account.raise_metric(f"HTTPCode_ELB_{code}_Count", 8)

    assert not account.inspect().walks


def test_a_failed_call_does_not_end_an_outage(account):
    surveyor = Surveyor()
    account.fail("KeyError: 'currency'")
    account.survey(surveyor)
    account.errors["elbv2:DescribeListeners"] = "InternalFailure"

    for _ in range(2):
        assert ORDERS in account.survey(surveyor).doubtful

    account.errors.clear()
    assert not account.survey(surveyor).doubtful


def test_a_start_from_zero_is_no_crash(account):
    account.service["runningCount"] = account.deployment["runningCount"] = 0
    assert state_of(account.survey(), ORDERS).alive

    account.crash_loop()
    assert not state_of(account.survey(), ORDERS).alive


def test_a_circuit_breaker_does_not_hide_why_the_tasks_failed(account):
    account.deploy(2, minutes=1, running=0)
    account.deployment["rolloutState"] = "FAILED"
    account.add_task(
        1,
        "STOPPED",
        stoppedAt=account.now,
        stopCode="TaskFailedToStart",
        stoppedReason="CannotPullContainerError",
    )

    assert "CannotPullContainerError" in account.cause().summary


@pytest.mark.parametrize(
    ("routes", "is_suspected"), [(["GET /"], True), (["GET /", "GET /x"], False)]
)
def test_an_apis_errors_point_to_the_release_of_its_only_function(account, routes, is_suspected):
    api = {
        "apigatewayv2:GetApis": [{"ApiId": "a1", "Name": "images", "ProtocolType": "HTTP"}],
        "apigatewayv2:GetIntegrations": [
            {"IntegrationId": "0", "IntegrationUri": account.function["FunctionArn"]}
        ],
        "apigatewayv2:GetRoutes": [
            {"RouteKey": it, "Target": f"integrations/{at}"} for at, it in enumerate(routes)
        ],
    }
    account.function["LastModified"] = account.ago(5.5).isoformat()
    account.metrics["Count"] = lambda _: 50
    account.raise_metric("5xx", 50)

    survey = account.survey(
        fetch=lambda it, *rest: {"Items": api[it]} if it in api else account.send(it, *rest)
    )

    origins = (it.trail.origin for it in survey.outcomes if it.state is Availability.DOWN)
    assert [it and it.problem.check.id for it in origins] == [
        "aws.bad_release" if is_suspected else None
    ]


def test_a_sites_requests_are_those_of_five_minutes(account):
    assert [it.requests for it in account.inspect().report.sites] == [500]


def test_an_observed_removal_of_a_rule_is_confirmed_before_cloudtrail_has_it(account):
    account.survey(surveyor := Surveyor())
    account.sleep(360)
    account.admitted.clear()
    account.fail("the request timed out")

    assert account.survey(surveyor).outcomes[0].trail.origin.problem.is_confirmed
