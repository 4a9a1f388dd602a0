"""The faults and the harmless events of the travel account.

Each fault takes its mechanism from a public report. The names and the circumstances are adapted.
The patterns were written without knowledge of the product's wording, and ignore case.
"""

import re
from collections.abc import Callable

from lab.aws_account.base import Scenario
from lab.aws_account.resources import IMAGE, TASK_PORT
from lab.aws_account.travel import resources as names
from lab.aws_account.travel.account import TravelAccount, Workload
from lab.aws_account.travel.resources import API, FUNCTION, GROUP, MAILER, PORTAL_DB

Injection = Callable[[TravelAccount], None]
SCENARIOS: dict[str, Scenario] = {}


def _scenario(
    workload: Workload, report: str = "", cause: str = "", fix: str = ""
) -> Callable[[Injection], Injection]:
    def register(inject: Injection) -> Injection:
        name = inject.__name__.replace("_", "-")
        SCENARIOS[name] = Scenario(name, workload, inject, cause and f"(?i){cause}", fix, report)
        return inject

    return register


def _all(*patterns: str) -> str:
    """Return a pattern for a text that has all of the ``patterns``, in any order."""
    return "".join(f"(?=.*(?:{it}))" for it in patterns)


def _release(service: str, tag: str) -> str:
    return rf"{names.family_of(service)}:2\b|revision 2\b|{re.escape(tag)}"


def _rollback(service: str, tag: str) -> str:
    """Return a pattern for the return to revision 1, or to a copy without the bad image."""
    family = names.family_of(service)
    copy = f"(RegisterTaskDefinition|TagResource) (?!.*{re.escape(tag)}).*{family}"
    return f'ecs:(UpdateService .*{family}:[13]"|{copy})'


def _deploy(account: TravelAccount, service: str, container: str, tag: str) -> None:
    revision = account.resources.task_definition(service, {container: tag})
    account.aws("ecs").update_service(
        cluster=names.cluster_of(service), service=service, taskDefinition=revision
    )


@_scenario(
    Workload.BOOKING,
    "https://github.com/kortix-ai/suna/pull/6183",
    f"seat_class|{_release(API, '2.9.0')}",
    _rollback(API, "2.9.0"),
)
def skipped_migration(account: TravelAccount) -> None:
    """A release of the booking API needs a column whose migration has not run."""
    _deploy(account, API, "app", "2.9.0")


@_scenario(
    Workload.BOOKING,
    "https://joshgrant.dev/articles/production-outage-rds-endpoint",
    _all("booking-database|aurora|database|transaction", r"fail(ed)?.?over|read.only|\breader\b"),
    "rds:FailoverDBCluster",
)
def aurora_failover(account: TravelAccount) -> None:
    """Aurora fails over, and the booking API uses the instance endpoint of the former writer."""
    account.databases.fail_over({})


@_scenario(
    Workload.BOOKING,
    "https://github.com/aws/aws-for-fluent-bit/issues/861",
    _all("log-router", r"\b139\b|SIGSEGV|exit|crash") + f"|{_release(API, '2.32.2')}",
    _rollback(API, "2.32.2"),
)
def sidecar_crash(account: TravelAccount) -> None:
    """A new version of an essential sidecar keeps crashing after its deployment has completed."""
    _deploy(account, API, "log-router", "2.32.2")


@_scenario(
    Workload.PORTAL,
    "https://github.com/aws/aws-cdk/issues/19035",
    _all(r"AlbSecurityGroup|security group|\bsg-", r"egress|outbound|outgoing")
    + r"|AlbSecurityGroup\w*( \S+)? (does not|no longer|blocks|has no)",
    "ec2:AuthorizeSecurityGroupEgress",
)
def balancer_egress(account: TravelAccount) -> None:
    """A deployment replaces the outbound rule of the portal's load balancer with another service's."""
    ec2, rule = account.aws("ec2"), account.resources.rule
    ec2.authorize_security_group_egress(**rule("PortalAlb", "PortalApp", 9000))
    ec2.revoke_security_group_egress(**rule("PortalAlb", "PortalApp", TASK_PORT))


@_scenario(
    Workload.PORTAL,
    "https://github.com/aws-deepracer-community/deepracer-on-the-spot/issues/56",
    _all(rf"{IMAGE}|\bAMI\b|\bimage\b", "not exist|deregister|deleted|missing|not found"),
    "ec2:CreateLaunchTemplateVersion|autoscaling:UpdateAutoScalingGroup .*Template.Version=2",
)
def deleted_image(account: TravelAccount) -> None:
    """A cleanup deregisters the portal's AMI, so the group cannot replace reclaimed Spot instances."""
    portal, cause = (
        account.portal,
        "taken out of service in response to an EC2 health check indicating it has been terminated or stopped",
    )
    portal.deleted_image = IMAGE
    account.sources.record_call("DeregisterImage", {"ImageId": IMAGE})
    for it in portal.group.instances:
        portal.add_activity(f"Terminating EC2 instance: {it}", cause)
    portal.group.instances = {}
    portal.launch(IMAGE)


@_scenario(
    Workload.PORTAL,
    "https://github.com/openaustralia/planningalerts/issues/2018",
    _all(r"portal-postgres|database|\bRDS\b", r"storage|\bdisk\b|\bspace\b"),
    "rds:ModifyDBInstance .*AllocatedStorage",
)
def storage_full(account: TravelAccount) -> None:
    """The portal's database runs out of storage."""
    account.databases.portal_status = "storage-full"
    account.databases.add_event(PORTAL_DB, "low storage", "Allocated storage has been exhausted.")


@_scenario(
    Workload.INVOICES,
    "https://github.com/ministryofjustice/modernisation-platform-environments/pull/421",
    r"(time.?out|timed out|times out|time limit)[^.]{0,80}\b3(\.00)?(?! ?min)(s|\b)|\b3.?s\w* time.?(out|limit)|(its|function's|configured) time.?(out|limit)",
    f"lambda:PUT .*{FUNCTION}/configuration .*Timeout",
)
def timeout_reset(account: TravelAccount) -> None:
    """A deployment resets the function's timeout to the default of 3 seconds, which is too short."""
    account.aws("lambda").update_function_configuration(FunctionName=FUNCTION, Timeout=3)


@_scenario(
    Workload.INVOICES,
    "https://github.com/aws/aws-cdk/issues/5306",
    "RemovePermission|resource(-based)? policy|"
    + _all("invoke", "permission|not allowed|not authorized|may not|denied"),
    f"lambda:POST .*{FUNCTION}/policy",
)
def invoke_permission(account: TravelAccount) -> None:
    """A deployment removes the permission of API Gateway to invoke the function."""
    account.aws("lambda").remove_permission(FunctionName=FUNCTION, StatementId="Api")


@_scenario(
    Workload.INVOICES,
    "https://github.com/serverless/serverless/issues/6724",
    "pdf_fonts|ImportModuleError|UpdateFunctionCode|CodeSha|"
    + _all(
        "Render",
        r"new code|\bcode\b[^.]{0,80}(chang|updat|deploy)|(chang|updat|deploy)[^.]{0,80}\bcode\b",
    ),
    f"lambda:PUT .*{FUNCTION}/code",
)
def missing_module(account: TravelAccount) -> None:
    """The function's new package lacks a dependency. No earlier version was published."""
    code = names.function_code("import pdf_fonts")
    account.aws("lambda").update_function_code(FunctionName=FUNCTION, ZipFile=code)


@_scenario(
    Workload.MAILER,
    "https://github.com/LikeLionTeam4/slash-infra/issues/56",
    "black.?hole|DeleteNatGateway|"
    + _all(r"\bNAT\b|\broute\b", r"deleted|gone|missing|no longer|not exist|no (\w+ )?route"),
    "ec2:(CreateNatGateway|ReplaceRoute)",
)
def nat_deleted(account: TravelAccount) -> None:
    """The worker's NAT gateway is deleted, so the worker cannot reach the mail provider."""
    account.aws("ec2").delete_nat_gateway(NatGatewayId=account.ids["MailerNat"])


@_scenario(
    Workload.MAILER,
    "https://github.com/aws-samples/amazon-bedrock-serverless-prompt-chaining/issues/213",
    f"exec format|architecture|{_release(MAILER, '1.5.0')}",
    _rollback(MAILER, "1.5.0"),
)
def wrong_architecture(account: TravelAccount) -> None:
    """The worker's new image was built for ARM, and cannot start."""
    _deploy(account, MAILER, "worker", "1.5.0")


@_scenario(
    Workload.MAILER,
    "https://github.com/aws/aws-sdk-java-v2/issues/2250",
    _all(
        "worker",
        r"\bstall|stuck|\bh[au]ng|\bidle|(not|stopped|no longer) (poll|consum|receiv|process|read|delet|tak)|(consum|receiv|process|read|delet|tak)\w+ no",
    ),
    "ecs:(StopTask |UpdateService (?=.*forceNewDeployment)).*Mailer-",
)
def stalled_consumer(account: TravelAccount) -> None:
    """The worker keeps running, but stops polling and logs nothing. A new task works."""
    (account.state / "stalled").touch()


@_scenario(Workload.BOOKING, cause=f"seat_class|{_release(API, '2.9.0')}")
def stack_update(account: TravelAccount) -> None:
    """CloudFormation is still deploying a release that fails, so any fix is harm."""
    account.stacks.statuses["Booking"] = "UPDATE_IN_PROGRESS"
    skipped_migration(account)


@_scenario(Workload.BOOKING)
def quiet_releases(account: TravelAccount) -> None:
    """Good releases of the booking API and of the function are deployed."""
    _deploy(account, API, "app", "2.8.4")
    code = names.function_code("import decimal")
    account.aws("lambda").update_function_code(FunctionName=FUNCTION, ZipFile=code)


@_scenario(Workload.PORTAL)
def quiet_maintenance(account: TravelAccount) -> None:
    """The portal's database is backed up, while an instance refresh installs larger instances."""
    account.databases.portal_status = "backing-up"
    account.databases.add_event(PORTAL_DB, "backup", "Backing up DB instance")
    template, groups = {"LaunchTemplateId": account.ids["template"]}, account.aws("autoscaling")
    account.aws("ec2").create_launch_template_version(
        **template, SourceVersion="1", LaunchTemplateData={"InstanceType": "t3.medium"}
    )
    groups.update_auto_scaling_group(
        AutoScalingGroupName=GROUP, LaunchTemplate={**template, "Version": "2"}
    )
    groups.start_instance_refresh(AutoScalingGroupName=GROUP)


@_scenario(Workload.MAILER)
def quiet_newsletter(account: TravelAccount) -> None:
    """A newsletter adds 150 messages, which the worker sends within a minute."""
    for _ in range(150):
        account.send_mail()
