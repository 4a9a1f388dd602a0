"""The AWS checks of ``doctor --config FILE``: which resources cannot be read or fixed, and why?"""

from collections.abc import Collection, Iterator, Mapping
from functools import cache, partial

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.config.loader import EngineSettings
from engine.core.aws import clients
from engine.core.aws.bindings import Binding
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.integrations.aws.binding import AwsResource, by_region
from engine.integrations.aws.dependent_permissions import (
    handwritten_statements,
    handwritten_targets,
    template_statements,
)
from engine.integrations.aws.find import discover
from engine.integrations.aws.model import (
    IGNORE_TAG,
    MANAGED_TAG,
    READ_ONLY_TAG,
    Key,
    Kind,
    Resource,
)
from engine.integrations.aws.operations import Json, Region
from engine.integrations.aws.permissions import fix_policy, read_policy
from engine.integrations.aws.reader import last_part
from engine.integrations.aws.scope import AwsConfig
from engine.integrations.aws.simulator import PolicySimulator
from engine.remediation.resources.bindings import on_aws

MAX_ACTIONS_SHOWN = 4
_NAME = "AWS rights"
_PREFIXES = {
    Kind.GROUP: "autoscaling",
    Kind.CLUSTER: "rds",
    Kind.BALANCER: "elasticloadbalancing",
    Kind.HTTP_API: "apigateway",
    Kind.REST_API: "apigateway",
}
"""The IAM prefixes that differ from the kind's value."""


def examine_aws_permissions(
    settings: EngineSettings, deployment: str = ""
) -> Iterator[DoctorFinding]:
    """Judge the roles of the environment ``deployment``, or else the caller. Nothing is changed."""
    bound = by_region(
        {name: it for name, it in settings.resources.items() if isinstance(it, AwsResource)}
    )
    regions = [*dict.fromkeys((*(it.location for it in settings.aws), *bound))]
    handwritten = on_aws(settings.resources)
    home = regions[0] if deployment and regions else Region("")
    for region in dict.fromkeys((*regions, home) if handwritten else regions):
        try:
            check = _PermissionsCheck(region, deployment)
            if region.name:
                only_bound = AwsConfig(
                    region.name, region.profile, exclude_names=("*",), account=region.account
                )
                for scope in [it for it in settings.aws if it.location == region] or [only_bound]:
                    check.examine_scope(scope, bound.get(region, {}))
            for name, binding in handwritten.items() if region == home else ():
                check.examine_handwritten(name, binding)
            yield from check.findings()
        except Malformed as error:
            yield DoctorFinding(_NAME, DoctorStatus.MISSING, str(error))
        except clients.AWS_ERRORS as error:
            yield DoctorFinding(_NAME, DoctorStatus.WARN, _not_checked(error))


def _not_checked(error: Exception) -> str:
    operation = getattr(error, "operation_name", "a request")
    return f"not checked: {operation} failed ({clients.error_code(error)})"


class _PermissionsCheck:
    """Collects the resources of one region by their problem."""

    def __init__(self, region: Region, deployment: str) -> None:
        session = clients.new_session(region.profile, region.name)
        self._client = cache(partial(session.client, config=clients.client_config(attempts=4)))
        self._deployment, self._region = deployment, session.region_name
        self._caller: str = self._client("sts").get_caller_identity()["Arn"]
        self._problems: dict[tuple[DoctorStatus, str, str], set[str]] = {}
        self._remedy = (
            f"{COMMAND} deploy apply {deployment}"
            if deployment
            else f"allow these actions; for a policy to start from, run {COMMAND} connect --aws --print-permissions"
        )
        principals: list[Json]
        if deployment:
            components = ("engine",) if deployment == "small" else ("actuator", "agent")
            principals = [self._role(f"ic-{deployment}-{it}") for it in components]
        elif ":assumed-role/" in self._caller:
            principals = [self._role(self._caller.split("/")[1])]
        else:
            principals = [{"Arn": self._caller}]
        self._readers = [
            PolicySimulator(self._client("iam"), it["Arn"], self._region) for it in principals
        ]
        self._fixer = self._readers[0]
        self._is_read_only = {"Key": READ_ONLY_TAG, "Value": "true"} in principals[0].get(
            "Tags", []
        )

    def _role(self, name: str) -> Json:
        """Describe a role. The ARN of a session lacks the role's path."""
        _, partition, _, _, account, _ = self._caller.split(":", 5)
        try:
            return dict(self._client("iam").get_role(RoleName=name)["Role"])
        except clients.AWS_ERRORS as error:
            if clients.error_code(error) == "NoSuchEntity":
                raise Malformed(
                    f"account {account} has no role {name}. Check --environment"
                ) from None
            return {"Arn": f"arn:{partition}:iam::{account}:role/{name}"}

    def _add(
        self, name: str, problem: str, fix: str = "", status: DoctorStatus = DoctorStatus.WARN
    ) -> None:
        self._problems.setdefault((status, problem, fix), set()).add(name)

    def examine_scope(self, scope: AwsConfig, bound: Mapping[Key, str]) -> None:
        survey = discover(scope, also=bound).survey
        unread = "not checked with your credentials" if self._deployment else "cannot be read"
        for key, failure in survey.unread.items():
            why = failure.limitation(survey.region).text if failure else "it does not exist"
            self._add(bound.get(key, key.name), f"{unread if failure else 'cannot be read'}: {why}")
        for failure in set(survey.failures) - set(survey.unread.values()):
            self._add(
                f"a part of {self._region}", f"{unread}: {failure.limitation(survey.region).text}"
            )
        names = {key: bound.get(key, it.label) for key, it in survey.account.resources.items()}
        for reader in self._readers:
            self._examine_reads(reader, names)
        for key, resource in survey.account.resources.items():
            try:
                self._examine_resource(names[key], resource)
            except clients.AWS_ERRORS as error:
                self._add(names[key], _not_checked(error))

    def _examine_reads(self, reader: PolicySimulator, names: Mapping[Key, str]) -> None:
        denied = reader.denied(read_policy()["Statement"])
        prefixes = {it: _PREFIXES.get(it, it.value) for it in Kind}
        for key, name in names.items():
            others = set(prefixes.values()) - {prefixes[key.kind]}
            if own := {it: denied[it] for it in denied if it.partition(":")[0] not in others}:
                self._add_denial(name, f"cannot be read completely: {_lacks(reader, own)}", own)

    def _add_denial(
        self, name: str, problem: str, denied: Mapping[str, bool], why: str = ""
    ) -> None:
        if any(denied.values()):
            self._add(
                name, f"{problem} (IAM's simulator finds a Deny, a permissions boundary or an SCP)"
            )
        else:
            self._add(name, problem + why, self._remedy)

    def _examine_resource(self, name: str, resource: Resource) -> None:
        if resource.is_ignored:
            self._add(name, f"never fixed: tagged {IGNORE_TAG}=true", status=DoctorStatus.OPTIONAL)
            return
        if resource.has_encrypted_variables and (self._deployment or not resource.variables):
            self._add(
                name,
                "its variables, and the dependencies in them, cannot be read without its KMS key",
                "allow kms:Decrypt for the monitoring roles in that key's policy",
            )
        if resource.key.kind is Kind.FUNCTION and resource.setting("code"):
            self._add(
                name,
                "a release cannot be undone: no alias points to a published version",
                status=DoctorStatus.OPTIONAL,
            )
        if needed := fix_policy([resource])["Statement"]:
            self._examine_fixes(name, [*needed, *template_statements(resource, self._client)])

    def examine_handwritten(self, name: str, binding: Binding) -> None:
        _, partition, _, _, account, _ = self._caller.split(":", 5)
        try:
            targets = list(
                handwritten_targets(
                    binding, self._client, f"arn:{partition}:{{}}:{self._region}:{account}:{{}}"
                )
            )
            needed = handwritten_statements(binding, self._client)
        except clients.AWS_ERRORS as error:
            self._add(name, _not_checked(error))
            return
        if not targets:
            self._add(name, "cannot be read: it does not exist")
        for it in targets:
            if (
                self._deployment
                and not self._is_read_only
                and it.tags.get(MANAGED_TAG) != self._deployment
            ):
                self._add(
                    name,
                    f"cannot be fixed: the tag {MANAGED_TAG}={self._deployment} is missing on the {it.noun}",
                )
            else:
                tags = {f"aws:ResourceTag/{key}": value for key, value in it.tags.items()}
                needed.append(
                    {
                        "Action": it.actions,
                        "Resource": [it.arn],
                        "Condition": {"StringEquals": tags},
                    }
                )
        self._examine_fixes(name, needed)

    def _examine_fixes(self, name: str, needed: list[Json]) -> None:
        if self._is_read_only:
            fix = f"set read_only = false in [deploy], then run {self._remedy}"
            self._add(
                name, "cannot be fixed: the deployment is read-only", fix, DoctorStatus.OPTIONAL
            )
        elif denied := self._fixer.denied(needed):
            why = " (joined or changed after the deployment)" if self._deployment else ""
            self._add_denial(name, f"cannot be fixed: {_lacks(self._fixer, denied)}", denied, why)
        elif self._fixer.failure:
            self._add(name, "the rights for fixes were not checked")

    def findings(self) -> Iterator[DoctorFinding]:
        """Yield one line for each problem, and each remedy only once."""
        shown = set[str]()
        for (status, problem, fix), names in self._problems.items():
            yield DoctorFinding(
                _NAME, status, f"{', '.join(sorted(names))}: {problem}", "" if fix in shown else fix
            )
            shown.add(fix)
        subject = f"{last_part(self._fixer.principal)} in {self._region}"
        if failure := max(it.failure for it in self._readers):
            yield DoctorFinding(_NAME, DoctorStatus.WARN, f"{subject}: not checked: {failure}")
        else:
            yield DoctorFinding(
                _NAME,
                DoctorStatus.OK,
                f"{subject}: no {'other ' * bool(self._problems)}right to read or fix a resource is missing",
            )


def _lacks(simulator: PolicySimulator, actions: Collection[str]) -> str:
    more = len(actions) - MAX_ACTIONS_SHOWN
    shown = ", ".join(sorted(actions)[:MAX_ACTIONS_SHOWN]) + (
        f" and {more} more" if more > 0 else ""
    )
    return f"{last_part(simulator.principal)} lacks {shown}"
