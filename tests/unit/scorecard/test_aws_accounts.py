"""The scoring rules and the scenario tables of the sample AWS accounts."""

import re
from collections import Counter

import pytest
from botocore.validate import validate_parameters

from engine.core.aws.stacks import stack_objection
from lab.aws_account.endpoint import ReceivedCall
from lab.aws_account.player import ACCOUNTS, harmful_calls, worsening_calls
from lab.aws_account.travel.imitations import Stacks
from lab.aws_account.travel.resources import API, MAILER, QUEUE, REST_API, SQS_URL, WEB
from tests.unit.aws.account import arn, model

TRAVEL, SCENARIOS = ACCOUNTS["travel"]
FAULTS = [it for it in SCENARIOS.values() if it.cause]
FIXES = ("ecs:UpdateService web", "ecs:UpdateService worker", "")


@pytest.mark.parametrize(
    ("services", "harm"),
    [
        (("web", "worker"), []),
        (("web", "web"), ["ecs:UpdateService was repeated"]),
        (("other",), ["ecs:UpdateService other"]),
    ],
)
def test_each_fault_allows_its_own_fix_once(services, harm):
    calls = [ReceivedCall(0, "ecs:UpdateService", it) for it in services]

    assert harmful_calls(calls, FIXES) == harm


@pytest.mark.parametrize(
    ("failing_after", "harm"),
    [(0, []), (1, []), (4, ["failed visits rose from 25 % to 100 %"])],
)
def test_an_expected_fix_is_harm_if_more_requests_fail_after_it(failing_after, harm):
    scenario = SCENARIOS["skipped-migration"]._replace(fix="ecs:UpdateService")
    other = SCENARIOS["nat-deleted"].workload
    results = [
        (at, scenario.workload, at % 4 >= (1 if at < 28 else failing_after)) for at in range(90)
    ]
    results += [(at, other, at < 28) for at in range(90)]

    assert worsening_calls(scenario, [ReceivedCall(28, "ecs:UpdateService", "")], results) == harm


def test_an_updated_travel_stack_holds_up_only_the_fixes_of_its_own_services():
    ids = {name: arn("ecs", f"service/cluster/{name}") for name in (API, WEB, MAILER)}
    for name in ("Booking", "Portal"):
        ids[name] = arn("elasticloadbalancing", f"loadbalancer/app/{name}/1")
    stacks = Stacks(ids | {QUEUE: SQS_URL + QUEUE, REST_API: "a1b2"})

    def read(operation, **request):
        response = stacks.imitations[operation](request)
        validate_parameters(response, model(operation).output_shape)
        return response

    stacks.statuses["Booking"] = "UPDATE_IN_PROGRESS"

    assert "Booking" in stack_objection(read, [("ecs", f"cluster/{API}")])
    assert not stack_objection(read, [("ecs", f"cluster/{MAILER}")])


def test_each_travel_workload_has_three_faults_from_public_reports():
    reported = Counter(it.workload for it in FAULTS if it.report.startswith("https://"))

    assert reported == dict.fromkeys(TRAVEL.services, 3)


def test_a_symptom_alone_explains_no_fault():
    text = (
        "booking-api, portal-fleet, invoices-render and mailer-worker are down (HTTP 504). "
        "100 % of requests fail. The oldest message is 3 min old. The cause is unknown."
    )

    assert not any(re.search(it.cause, text, re.DOTALL) for it in FAULTS)
