"""What only looks like a cause is not confirmed, and what only looks healthy is not up."""

import json

import pytest

from engine.integrations.aws.budget import POLLING, BudgetedCalls
from engine.integrations.aws.model import Key, Kind
from engine.integrations.aws.parts import part_of
from engine.integrations.aws.report import SurveyReport
from engine.integrations.aws.resources.error_logs import error_in
from engine.integrations.aws.survey import Surveyor
from engine.observe.changes.undo_risks import undo_risks
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.fleet import service_rows
from tests.cluster_harness import MANIFEST, PAYMENTS
from tests.unit.aws.account import DB_HOST, ORDERS, REGION, THUMBS, arn


def warnings(account):
    return " ".join(
        it.summary for it in account.inspect().report.findings if it.severity.name == "WARNING"
    )


def aliases(account, **versions):
    account.responses["ListAliases"] = {
        "Aliases": [{"Name": name, "FunctionVersion": it} for name, it in versions.items()]
    }
    account.function["Version"] = versions["live"]


def balancer(account, **more):
    (old,) = account.respond("elbv2:DescribeLoadBalancers", {})["LoadBalancers"]
    account.responses["DescribeLoadBalancers"] = {"LoadBalancers": [old | more]}


@pytest.mark.parametrize(
    ("variable", "is_confirmed"), [("DB_PASSWORD", True), ("SENTRY_DSN", False)]
)
def test_only_the_secret_of_a_store_confirms_a_restart(account, variable, is_confirmed):
    account.container["secrets"] = [
        {"name": variable, "valueFrom": arn("secretsmanager", "secret:x")}
    ]
    account.responses["DescribeSecret"] = {"Name": "x", "LastChangedDate": account.ago(6)}
    account.fail('FATAL: password authentication failed for user "shop"')
    assert account.cause().is_confirmed is account.cause().is_repair is is_confirmed


@pytest.mark.parametrize(
    ("tag", "moves"),
    [
        ("", True),
        (":prod", True),
        (":3.12", True),
        (":1.4.2", False),
        (":main-9f3c2ab", False),
        ("@sha256:9f3c2ab1", False),
    ],
)
def test_an_image_is_fixed_only_by_its_version(account, tag, moves):
    account.container["image"] = f"registry.test:5000/orders{tag}"
    assert account.survey().account.resources[ORDERS].has_moving_image is moves


@pytest.mark.parametrize(
    ("version", "check"), [("7", "aws.bad_release"), ("$LATEST", "aws.logged_error")]
)
def test_errors_of_unpublished_code_blame_no_alias(account, version, check):
    aliases(account, live="7", dev="$LATEST")
    account.function["LastModified"] = account.ago(5).isoformat()
    account.raise_metric("Errors", 20)
    account.log("/aws/lambda/thumbs", "KeyError: x", f"2027/01/01/[{version}]abc")
    assert account.cause().check == check
    assert account.survey().account.resources[THUMBS].setting("Alias live").needs_approval


@pytest.mark.parametrize(("functions", "is_blamed"), [(1, False), (100, True)])
def test_an_alias_may_have_moved_at_any_time_since_its_last_turn(account, functions, is_blamed):
    calls = BudgetedCalls(lambda *_: {}, account, POLLING._replace(wait_s=1e6))
    for it in range(functions):
        calls.read("lambda:ListAliases", {"FunctionName": it})
    calls.begin_poll()
    account.max_age_s = calls.max_age_s
    aliases(account, live="1")
    account.survey(surveyor := Surveyor())
    account.sleep(600)
    aliases(account, live="2")
    account.raise_metric("Errors", 50, minutes=4)
    assert any(it.trail.origin for it in account.survey(surveyor).outcomes) is is_blamed


@pytest.mark.parametrize(("running", "is_risky"), [("44", False), ("33", True), ("34", True)])
def test_a_group_returns_automatically_only_to_the_version_that_it_ran(account, running, is_risky):
    def part(version, instances):
        template = {"LaunchTemplateId": "lt-1"}
        group = {
            "AutoScalingGroupName": "web",
            "DesiredCapacity": 2,
            "LaunchTemplate": template | {"Version": str(version)},
            "Instances": [
                {"LifecycleState": "InService", "LaunchTemplate": {"Version": it}}
                for it in instances
            ],
        }
        account.responses = {
            "DescribeAutoScalingGroups": {"AutoScalingGroups": [group]},
            "DescribeLaunchTemplateVersions": {
                "LaunchTemplateVersions": [
                    template | {"LaunchTemplateName": "web", "VersionNumber": version}
                ]
            },
        }
        survey = account.survey(fetch=lambda it, request, *_: account.respond(it, request))
        found = survey.account.resources[Key(Kind.GROUP, "web")]
        return part_of("web", found, found.settings[0], REGION, "")

    assert bool(undo_risks(part(5, f"{running}5"), part(4, running))) is is_risky


def test_an_undo_that_returns_to_another_role_needs_approval(account):
    def part():
        found = account.survey().account.resources[THUMBS]
        return part_of("thumbs", found, found.settings[0], REGION, "")

    aliases(account, live="1")
    saved = part()
    aliases(account, live="2")
    assert not undo_risks(part(), saved)
    account.function["Role"] = arn("iam", "role/narrow")
    assert undo_risks(part(), saved)


def test_a_rule_that_was_always_missing_hides_no_crash(account):
    account.admitted.clear()
    account.crash_loop()
    assert account.cause().check == "aws.tasks_exit"


def test_a_pools_timeout_confirms_no_missing_rule(account):
    account.admitted.clear()
    account.fail("sqlalchemy.exc.TimeoutError: QueuePool limit reached, connection timed out")
    assert not account.cause().is_confirmed


def test_a_denial_in_an_error_handler_is_not_the_cause(account):
    account.fail("KeyError: price")
    account.fail("assumed-role/orders/t0 is not authorized to perform: cloudwatch:PutMetricData")
    assert account.cause().check == "aws.logged_error"


def test_a_crash_loop_ends_with_a_task_that_has_lasted(account):
    account.crash_loop()
    account.sleep(3_000)
    account.add_task(50, "STOPPED", stoppedAt=account.ago(1), stopCode="SpotInterruption")
    assert not account.inspect().walks


def test_a_killed_sidecar_is_no_crash(account):
    account.crash_loop(exitCode=0)
    account.service["loadBalancers"], account.sidecars = [], [{"name": "xray", "essential": False}]
    for it in account.tasks:
        it["containers"].append({"name": "xray", "exitCode": 137})
    assert not account.inspect().walks


def test_throttling_is_an_outage_only_if_less_gets_through(account):
    account.responses["ListEventSourceMappings"] = {}
    account.raise_metric("Throttles", 5_000)
    assert "most of its calls are throttled" in warnings(account)
    account.metrics["Invocations"] = lambda at: 5_000 if at < account.ago(5) else 50
    assert account.cause().check == "aws.throttled"


def test_a_network_load_balancer_needs_a_healthy_target(account):
    balancer(account, Type="network")
    assert not account.inspect().walks
    account.target_health = {"State": "unhealthy"}
    assert account.cause().check == "aws.unhealthy_targets"


def test_a_service_that_is_scaled_to_zero_behind_a_network_load_balancer_is_down(account):
    balancer(account, Type="network")
    account.service |= {"desiredCount": 0, "runningCount": 0}
    assert (account.cause().check, account.cause().is_confirmed) == ("aws.scaled_to_zero", True)


def test_a_network_load_balancer_without_any_target_is_down(account):
    balancer(account, Type="network")
    account.service["loadBalancers"], account.responses["DescribeTargetHealth"] = [], {}
    assert account.cause().check == "aws.no_targets"


def test_a_spare_listener_of_a_network_load_balancer_is_no_outage(account, monkeypatch):
    balancer(account, Type="network")
    spare, respond = arn("elasticloadbalancing", "targetgroup/green/3"), account.respond
    (listener,) = respond("elbv2:DescribeListeners", {})["Listeners"]
    test = {"Port": 8080, "DefaultActions": [{"Type": "forward", "TargetGroupArn": spare}]}
    account.responses["DescribeListeners"] = {"Listeners": [listener, listener | test]}
    monkeypatch.setattr(
        account,
        "respond",
        lambda name, request: {} if spare in request.values() else respond(name, request),
    )
    assert not account.inspect().walks


def test_a_deployment_that_stops_first_is_no_outage_of_a_network_load_balancer(account):
    balancer(account, Type="network")
    account.deploy(2, minutes=0, running=0)
    assert not account.inspect().walks


def test_silence_is_a_warning_and_behind_a_closed_port_an_outage(account):
    account.metrics["RequestCount"] = lambda at: 900 * (at < account.ago(7))
    assert "steady requests have stopped" in warnings(account)
    balancer(account, SecurityGroups=["sg-db"])
    assert "admits nobody to port 80" in account.cause().summary


def test_a_rare_job_that_fails_is_a_warning_and_with_its_alarm_an_outage(account):
    account.metrics["Invocations"] = account.metrics["Errors"] = lambda at: at < account.ago(16)
    assert "its last 3 requests have failed" in warnings(account)
    account.alarms.append(
        {
            "AlarmName": "errors",
            "AlarmActions": [arn("sns", "pager")],
            "Dimensions": [{"Name": "FunctionName", "Value": "thumbs"}],
        }
    )
    assert account.inspect().walks


def test_a_backlog_is_an_outage_only_if_its_consumer_is_idle(account):
    account.messages = 900
    account.raise_metric("ApproximateAgeOfOldestMessage", 2_000)
    assert not account.inspect().walks
    del account.metrics["Invocations"]
    assert account.inspect().walks


def test_a_stopped_worker_is_suspected_of_the_backlog_of_a_queue_that_it_names(account):
    account.responses["ListEventSourceMappings"], account.messages = {}, 900
    account.container["environment"] = [{"name": "QUEUE", "value": "jobs"}]
    account.service |= {"desiredCount": 0, "runningCount": 0, "loadBalancers": []}
    account.raise_metric("ApproximateAgeOfOldestMessage", 2_000)
    assert (account.cause().check, account.cause().is_confirmed) == ("aws.scaled_to_zero", False)


def test_a_failed_call_for_details_hides_no_outage(account):
    account.raise_metric("Errors", 20)
    account.errors["lambda:GetFunctionConfiguration"] = "TooManyRequestsException"
    assert account.inspect().walks[0].summary.startswith("thumbs is partly down (20 of 50")


@pytest.mark.parametrize(
    ("event", "text"),
    [
        (
            {"message": {"errorType": "TypeError", "errorMessage": "no id\nat x"}},
            "TypeError: no id",
        ),
        ({"type": "platform.report", "record": {"status": "timeout"}}, "Status: timeout"),
        ({"type": "platform.report", "record": {"status": "success"}}, ""),
    ],
)
def test_lambdas_json_log_is_read(event, text):
    assert error_in(json.dumps(event)) == text


def test_a_deleted_dependency_is_a_warning_and_explains_the_errors_that_fit(account):
    surveyor = Surveyor()
    first = account.survey(surveyor)
    account.responses = {"DescribeDBInstances": {}, "ListFunctions": {}}
    survey = surveyor.survey(account.reader(), first.inventory, first.inventory.listed)
    assert [it.statement for each in survey.account.resources.values() for it in each.problems] == [
        "The RDS instance shop-db, which orders refers to, was deleted.",
        "The Lambda function thumbs, the last known worker of jobs, was deleted.",
    ]

    account.fail(f"getaddrinfo ENOTFOUND {DB_HOST}")
    found = account.survey(surveyor).outcomes[0].trail.origin.problem
    assert (found.check.id, found.is_confirmed) == ("aws.deleted", True)


def test_late_throttles_are_not_put_down_to_the_limit_that_has_ended_them(account):
    account.concurrency, account.metrics = {"ReservedConcurrentExecutions": 0}, {}
    account.raise_metric("Throttles", 50)
    account.survey(surveyor := Surveyor())
    account.sleep(20)
    account.concurrency = {"ReservedConcurrentExecutions": 50}
    (origin,) = filter(None, (it.trail.origin for it in account.survey(surveyor).outcomes))
    assert origin.is_past


def test_monitoring_warns_when_it_loses_the_metrics(account):
    account.errors["cloudwatch:GetMetricData"] = "AccessDenied"
    (found,) = SurveyReport(account.survey(), {}).result().findings
    assert "denied cloudwatch:GetMetricData" in found.summary


def test_the_row_of_a_load_balancer_counts_the_errors_of_its_targets(account):
    account.fail(percent=40)
    survey, window = account.survey(), SlidingWindow(MANIFEST)
    (key,) = (it for it in survey.account.resources if it.kind is Kind.BALANCER)
    (traffic,) = SurveyReport(survey, {key: PAYMENTS}).result().delayed
    window.checks.delayed[PAYMENTS] = traffic

    assert service_rows(window, survey.at_ms)[PAYMENTS].errors == 0.4
    # A change of the load balancer is not blamed for them.
    assert {it.failed for it in traffic.periods} == {0}


def test_a_service_without_tasks_is_not_up_and_its_site_is_down_without_a_known_cause(account):
    account.deploy(1, minutes=5_000, running=0)
    assert (
        next(it.state.value for it in account.survey().outcomes if it.target == ORDERS) == "unknown"
    )

    account.metrics["RequestCount"] = lambda at: 100 * (at < account.ago(5))
    for code in ("5XX", "503"):
        account.raise_metric(f"HTTPCode_ELB_{code}_Count", 100)
    assert [it.is_site for it in account.inspect().walks] == [True]


@pytest.mark.parametrize(
    ("error", "causes"), [(f"{DB_HOST} timed out", ["aws.blocked"]), ("no such coupon", [])]
)
def test_a_running_workers_backlog_is_an_outage_only_with_a_cause(account, error, causes):
    account.responses["ListEventSourceMappings"], account.messages = {}, 900
    account.container["environment"] = [{"name": "QUEUE", "value": "jobs"}]
    account.service["loadBalancers"], account.admitted = [], []
    account.raise_metric("ApproximateAgeOfOldestMessage", 200)
    account.log("orders", error)
    assert [it.cause.check for it in account.inspect().walks] == causes


def test_a_worker_has_recovered_only_when_its_tasks_have_lasted(account):
    def is_down():
        return any(it.trail.origin for it in account.survey(surveyor).outcomes)

    surveyor, account.service["loadBalancers"] = Surveyor(), []
    account.crash_loop()
    assert is_down()
    account.deploy(1, minutes=0)
    assert is_down()
    account.sleep(130)
    assert not is_down()
