"""The causes inside a failing resource, from its logged errors and its newest release."""

import re
from collections import Counter

from msgspec.structs import replace

from engine.core.quantities import pluralize
from engine.integrations.aws import checks
from engine.integrations.aws.account import Account
from engine.integrations.aws.diagnosis.traffic import DELAY_MS, MIN_FAILED, failure_in, traffic_of
from engine.integrations.aws.model import Impact, Key, Kind, Problem, Resource
from engine.integrations.aws.operations import STATE_S, Call
from engine.integrations.aws.reader import Reader, last_part, unix_ms
from engine.integrations.aws.resources.access import role_setting_name, role_trail
from engine.integrations.aws.resources.cloudwatch import PERIOD_MS
from engine.integrations.aws.resources.ecs import update_call
from engine.integrations.aws.resources.error_logs import LoggedErrors
from engine.integrations.aws.resources.functions import LATEST
from engine.integrations.aws.wording import ago, quoted
from engine.observe.checks.delayed_traffic import RequestPeriod
from engine.observe.checks.model import CheckedObject
from engine.observe.telemetry.known_causes import CAUSES, cause_in

MAX_ROLLOUT_MS = 900_000
MAX_SECRETS = 10
SETTLED_TASK_MS = 60_000
_TELEMETRY_ACTIONS = ("cloudwatch:", "logs:", "xray:")
_STORE_LOGIN = re.compile(
    r"(?i)(?<![a-z])(db|pg|rds)|database|postgres|sql|maria|mongo|redis|valkey"
)
_DENIAL = re.compile(
    r"assumed-role/([\w+=,.@-]{1,64})/\S{1,100} is not authorized to perform:? "
    r"([a-z0-9-]{1,40}:\w{1,80})(?: on resource: \"?([\w:/.*-]{1,300}))?"
)


def own_cause(
    api: Reader, account: Account, resource: Resource, errors: LoggedErrors
) -> Problem | None:
    """Return the most specific cause, or None if nothing suggests one."""
    return (
        _denied(account, resource, errors)
        or _deleted_dependency(account, resource, errors)
        or _stale_secret(api, resource, errors)
        or _bad_task(api, account, resource, errors)
        or _bad_release(api, account, resource, errors)
        or _logged_error(account, resource, errors)
    )


def log_evidence(resource: Resource, errors: LoggedErrors) -> tuple[str, ...]:
    """Return a sentence that quotes the first error, if there is one."""
    which = "the new error" if errors.are_new else "the error"
    return tuple(f"{resource.label} logs {which} {quoted(it.text)}." for it in errors.lines[:1])


def _denied(account: Account, resource: Resource, errors: LoggedErrors) -> Problem | None:
    role = last_part(resource.role)
    found = [
        (it, match)
        for it in errors.lines
        if (match := _DENIAL.search(it.text)) and match[1] == role
    ]
    if not found:
        return None
    line, (_, action, arn) = found[-1][0], found[-1][1].groups()
    target = account.by_arn.get(arn or "")
    call = Call(
        "iam:SimulatePrincipalPolicy", {"PolicySourceArn": resource.role, "ActionNames": action}
    )
    # A log line is untrusted, so it can lead to a grant only on what the configuration names.
    is_needed = target is not None and target.key in account.dependencies[resource.key]
    counts = Counter(it.template for it in errors.lines)
    is_minor = 2 * len(found) <= max(counts.values()) or action.startswith(_TELEMETRY_ACTIONS)
    if is_minor and not is_needed and len(found) < len(errors.lines):
        return None  # It may come from the handler of the main error.
    if is_repair := is_needed and "no identity-based policy" in line.text:
        allowed = {"Effect": "Allow", "Action": action, "Resource": arn}
        policy = {"Version": "2012-10-17", "Statement": allowed}
        name = f"{action.partition(':')[2]}-{last_part(arn).rpartition(':')[2]}"
        call = Call(
            "iam:PutRolePolicy", {"RoleName": role, "PolicyName": name, "PolicyDocument": policy}
        )
    return Problem(
        check=checks.DENIED,
        object=CheckedObject("role", role),
        statement=f"IAM denies the role {role} the action {action}{f' on the {target.title}' if target else ''}.",
        is_confirmed=errors.are_new,
        next_call=call,
        is_repair=is_repair,
        settings=(role_setting_name(role), *resource.releases),
        trail=role_trail(role),
        seen_ms=line.at_ms,
    )


def _deleted_dependency(
    account: Account, resource: Resource, errors: LoggedErrors
) -> Problem | None:
    for problem in (it for it in resource.problems if it.check is checks.DELETED):
        lines = tuple(it for it in errors.lines if re.search(problem.sign, it.text, re.IGNORECASE))
        if lines and not any(account.mentioned([lines[0].text])):
            return replace(
                problem,
                impact=Impact.LATENT,
                is_confirmed=problem.is_confirmed and errors.are_new,
                evidence=log_evidence(resource, errors._replace(lines=lines)),
            )
    return None


def _stale_secret(api: Reader, resource: Resource, errors: LoggedErrors) -> Problem | None:
    refused = [it for it in errors.lines if cause_in(it.text) == "credential-refused"]
    sources = {it.source for it in refused}
    tasks = [it for it in resource.tasks if it.id in sources]
    if not tasks:
        return None
    for is_of_store, changed_ms, name in _secret_versions(api, resource):
        if all(it.started_ms < changed_ms for it in tasks):
            return Problem(
                check=checks.STALE_SECRET,
                object=CheckedObject("secret", name),
                statement=f"The tasks of {resource.label} started before {name} was changed in "
                "Secrets Manager, and their login is refused.",
                evidence=(
                    f"It was changed {ago(changed_ms, api.now_ms)}.",
                    *log_evidence(resource, errors),
                ),
                # A restart also drops the connections that still work.
                is_confirmed=is_of_store
                and errors.are_new
                and api.now_ms - changed_ms < 4 * MAX_ROLLOUT_MS,
                next_call=update_call(resource.key, forceNewDeployment=True)
                if is_of_store
                else Call("secretsmanager:DescribeSecret", {"SecretId": name}),
                is_repair=is_of_store,
                seen_ms=refused[-1].at_ms,
            )
    return None


def _secret_versions(api: Reader, resource: Resource) -> list[tuple[bool, int, str]]:
    """Return whether each secret is named after a data store, its last change and its name, likeliest first."""
    variables, found = dict[str, str](), list[tuple[bool, int, str]]()
    for name, source in resource.secrets:
        if ":secretsmanager:" in (arn := ":".join(source.split(":")[:7])):
            variables[arn] = f"{variables.get(arn, '')} {name}"
    for arn in sorted(variables)[:MAX_SECRETS]:
        if it := api.optional("secretsmanager:DescribeSecret", SecretId=arn):
            is_of_store = bool(_STORE_LOGIN.search(it["Name"] + variables[arn]))
            found.append((is_of_store, unix_ms(it.get("LastChangedDate")), it["Name"]))
    return sorted(found, reverse=True)


def _bad_task(
    api: Reader, account: Account, resource: Resource, errors: LoggedErrors
) -> Problem | None:
    """Return the only task that logs the errors, if equal tasks serve the other requests."""
    counts, tasks = Counter(it.source for it in errors.lines), resource.tasks
    failure = failure_in(traffic_of(account.series, resource, api.now_ms), api.now_ms)
    if failure is None or not errors.are_new or len(counts) != 1 or counts.total() < 2 * MIN_FAILED:
        return None
    bad = errors.lines[0].source
    others = [it for it in tasks if it.id != bad]
    are_settled = all(
        it.is_running and api.now_ms - it.started_ms > SETTLED_TASK_MS for it in others
    )
    is_its_share = failure.newest.failed * len(tasks) <= 1.5 * failure.newest.requests
    is_alike = len({it.release for it in tasks}) == 1 and 0 < len(others) < len(tasks)
    if not (is_alike and are_settled and is_its_share):
        return None
    return Problem(
        check=checks.BAD_TASK,
        object=CheckedObject("task", bad),
        statement=f"One of the {len(tasks)} tasks of {resource.label} ({bad[:8]}) fails with "
        f"{quoted(errors.lines[0].text)}.",
        evidence=("No other task logs that error.",),
        next_call=stop_call(resource.key, bad),
        is_repair=True,
        seen_ms=errors.lines[-1].at_ms,
    )


def stop_call(key: Key, task: str, **more: str) -> Call:
    """Return the call that stops one task, which ECS then replaces."""
    return Call("ecs:StopTask", {"cluster": key.name.partition("/")[0], "task": task, **more})


def _bad_release(
    api: Reader, account: Account, resource: Resource, errors: LoggedErrors
) -> Problem | None:
    known = (CAUSES.get(cause_in(it.text)) for it in errors.lines[:1])
    if any(it and not (it.may_come_with_release or it.restart_fixes) for it in known):
        return None
    if not (resource.releases and _began_with_release(account, resource, errors, api.now_ms)):
        return None
    rollout, setting = resource.rollout, resource.setting(resource.releases[0])
    # The name of a function's log stream has the version that has run.
    is_latest = errors.lines and all(it.source.startswith(f"[{LATEST}]") for it in errors.lines)
    if is_latest and errors.are_new and setting and setting.is_restorable:
        return None
    # Without a published version, Lambda has one time for the code and the configuration.
    is_unversioned = resource.key.kind is Kind.FUNCTION and not (setting and setting.is_restorable)
    what = "last update" if is_unversioned else f"release {rollout.release}"
    return Problem(
        check=checks.BAD_RELEASE,
        object=CheckedObject("release", rollout.release),
        statement=f"{resource.label} has failed since its {what}.",
        evidence=log_evidence(resource, errors),
        is_confirmed=False,
        next_call=_log_search(resource, errors) if errors.lines else _release_history(resource),
        settings=resource.releases,
        trail=setting.trail if setting else None,
    )


def _log_search(resource: Resource, errors: LoggedErrors) -> Call:
    search = {"logGroupName": resource.logs[0][0], "startTime": errors.lines[0].at_ms}
    return Call("logs:FilterLogEvents", {**search, "maxItems": 50})


def _release_history(resource: Resource) -> Call:
    family = resource.rollout.release.rpartition(":")[0]
    if resource.key.kind is Kind.ECS:
        return Call("ecs:ListTaskDefinitions", {"familyPrefix": family, "sort": "DESC"})
    if resource.key.kind is Kind.GROUP:
        return Call("ec2:DescribeLaunchTemplateVersions", {"LaunchTemplateName": family})
    return Call("lambda:ListVersionsByFunction", {"FunctionName": resource.label})


def _requests(
    account: Account, resource: Resource, errors: LoggedErrors, now_ms: int
) -> list[RequestPeriod]:
    """Return the requests that show a failure. A function's error pages count only for its API."""
    routes = (it for each in account.sites.values() for it in each if it.server == resource.key)
    fronts = (account.resources[it.front] for it in routes if it.front.kind is not Kind.BALANCER)
    apis = (it for it in fronts if errors.are_new or len(it.entries) == 1)
    found = [traffic_of(account.series, it, now_ms) for it in (resource, *apis)]
    return next((it for it in found if failure_in(it, now_ms)), found[0])


def _began_with_release(
    account: Account, resource: Resource, errors: LoggedErrors, now_ms: int
) -> bool:
    """Check whether the resource worked before its newest release, and never with all of it."""
    rollout, periods = resource.rollout, _requests(account, resource, errors, now_ms)
    ended_ms = max(rollout.began_ms, now_ms if rollout.is_running else rollout.ended_ms)
    ended_ms = min(ended_ms, rollout.began_ms + MAX_ROLLOUT_MS)
    if (failure := failure_in(periods, now_ms)) is None:
        return not periods and any(
            rollout.began_ms + it.lead_ms - PERIOD_MS
            < it.since_ms
            <= ended_ms + it.lead_ms + DELAY_MS
            for it in account.alarms.get(resource.key, ())
        )
    # Only ECS dates a deployment exactly. The others are noticed at the next poll.
    slack_ms = 0 if resource.key.kind is Kind.ECS else 1_000 * STATE_S + rollout.slack_ms
    good = [it for it in periods if it.from_ms < failure.onset_ms]
    is_after = failure.onset_ms + PERIOD_MS > rollout.began_ms - slack_ms
    return is_after and bool(good) and good[-1].from_ms < ended_ms


def _logged_error(account: Account, resource: Resource, errors: LoggedErrors) -> Problem | None:
    if not errors.lines:
        return None
    queues = filter(None, map(account.by_arn.get, resource.consumed))
    dead = filter(None, (account.by_arn.get(it.dead_letters) for it in queues))
    return Problem(
        check=checks.LOGGED_ERROR,
        object=resource.subject,
        statement=log_evidence(resource, errors)[0],
        evidence=tuple(
            f"The dead-letter queue {it.label} has {pluralize(it.messages, 'message')}."
            for it in dead
            if it.messages
        ),
        is_confirmed=False,
        next_call=_log_search(resource, errors),
        seen_ms=errors.lines[-1].at_ms,
    )
