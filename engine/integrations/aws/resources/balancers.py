"""Reads application and network load balancers, with their rules and target groups."""

import json
from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from engine.integrations.aws import checks
from engine.integrations.aws.model import (
    Backend,
    Entry,
    Impact,
    Key,
    Kind,
    Listed,
    Measure,
    Metric,
    Problem,
    Resource,
    Setting,
    TrailQuery,
)
from engine.integrations.aws.operations import Call, Json
from engine.integrations.aws.reader import Reader, last_part
from engine.integrations.aws.wording import quoted
from engine.observe.checks.model import CheckedObject

NAMESPACE = "AWS/ApplicationELB"
_HEALTH_CHECK_FIELDS = (
    *("HealthCheckProtocol", "HealthCheckPort", "HealthCheckPath", "HealthCheckIntervalSeconds"),
    *("HealthCheckTimeoutSeconds", "HealthyThresholdCount", "UnhealthyThresholdCount", "Matcher"),
)


def _balancers(api: Reader) -> dict[str, Json]:
    found = api.items("elbv2:DescribeLoadBalancers", "LoadBalancers")
    return {it["LoadBalancerName"]: it for it in found if it.get("Type") != "gateway"}


def list_all(api: Reader) -> Iterator[Listed]:
    for name, it in _balancers(api).items():
        yield Listed(Key(Kind.BALANCER, name), name, it["LoadBalancerArn"])


def read(api: Reader, key: Key, _peers: Sequence[Key]) -> Resource | None:
    if (balancer := _balancers(api).get(key.name)) is None:
        return None
    arn, is_http = balancer["LoadBalancerArn"], balancer.get("Type", "application") == "application"
    entries, settings = list[Entry](), list[Setting]()
    for listener in api.items("elbv2:DescribeListeners", "Listeners", LoadBalancerArn=arn):
        named = {"ListenerArn": listener["ListenerArn"]}
        rules = api.items("elbv2:DescribeRules", "Rules", **named) if is_http else []
        rules = [it for it in rules if not it.get("IsDefault")]
        for rule in (*rules, {"Actions": listener.get("DefaultActions", [])}):
            settings.append(setting := _target_setting(listener, rule))
            entries += (
                Entry(
                    hosts=_conditions(rule, "host-header", "HostHeaderConfig"),
                    path=(*_conditions(rule, "path-pattern", "PathPatternConfig"), "/")[0],
                    backend=_backend(api, group),
                    port=listener["Port"],
                    is_tls=listener.get("Protocol") in ("HTTPS", "TLS"),
                    setting=setting.name,
                )
                for group in _forwarded(rule["Actions"])
            )
        lines = (f"{it.get('Priority')} {json.dumps(it.get('Conditions'))}\n" for it in rules)
        settings.append(
            Setting(name=f"Rule list of port {listener['Port']}", content="".join(sorted(lines)))
        )
    dimension = ("LoadBalancer", arn.partition(":loadbalancer/")[2])
    return Resource(
        key=key,
        label=key.name,
        arn=arn,
        state=balancer.get("State", {}).get("Code", ""),
        hosts=(balancer["DNSName"].lower(),),
        security_groups=tuple(balancer.get("SecurityGroups", ())),
        subnets=tuple(it.get("SubnetId", "") for it in balancer.get("AvailabilityZones", ())),
        entries=tuple(entries),
        settings=tuple(settings),
        metrics=tuple(_metrics(arn, dimension, entries)) if is_http else (),
        # The subject of these is the status code.
        detail_metrics=tuple(
            Metric(it, Measure.UNSERVED, NAMESPACE, f"HTTPCode_ELB_{it}_Count", (dimension,))
            for it in ("502", "503", "504")
        ),
    )


def group_name(arn: str) -> str:
    """Return the name in a target group's ARN."""
    return arn.split("/")[-2]


def health_check_name(arn: str) -> str:
    """Return the name of the setting that holds a target group's health check."""
    return f"Health check of {group_name(arn)}"


def health_checks(api: Reader, groups: Sequence[str]) -> Iterator[Setting]:
    """Yield the health checks of target groups, as settings of the resource that serves them."""
    for it in api.known_items("elbv2:DescribeTargetGroups", "TargetGroups") if groups else ():
        if (arn := it["TargetGroupArn"]) in groups:
            fields = {name: it[name] for name in _HEALTH_CHECK_FIELDS if it.get(name)}
            yield Setting(
                name=health_check_name(arn),
                value=it.get("HealthCheckPath", "TCP"),
                content=json.dumps(fields, indent=1),
                calls=(Call("elbv2:ModifyTargetGroup", {"TargetGroupArn": arn, **fields}),),
                is_restorable=True,
                trail=TrailQuery(("ModifyTargetGroup",), arn),
            )


def _conditions(rule: Json, field: str, config: str) -> tuple[str, ...]:
    own = (it for it in rule.get("Conditions", ()) if it.get("Field") == field)
    return tuple(
        value for it in own for value in it.get(config, {}).get("Values") or it.get("Values", ())
    )


def _forwarded(actions: Sequence[Json]) -> list[str]:
    """Return the ARNs of the target groups that get requests."""
    weighted = (
        it for each in actions for it in each.get("ForwardConfig", {}).get("TargetGroups", ())
    )
    found = (it.get("TargetGroupArn") for it in (*actions, *weighted) if it.get("Weight", 1))
    return sorted({it for it in found if it})


def _target_setting(listener: Json, rule: Json) -> Setting:
    actions, groups = rule["Actions"], _forwarded(rule["Actions"])
    # Restoring anything else could remove a login or a maintenance page, or end a traffic shift.
    is_plain = len(groups) == 1 and [it["Type"] for it in actions] == ["forward"]
    if is_plain := is_plain and not actions[0].get("ForwardConfig", {}).get("TargetGroups", ())[1:]:
        actions = [{"Type": "forward", "TargetGroupArn": groups[0]}]
    if arn := rule.get("RuleArn"):
        name = f"Target of rule {last_part(arn)}"
        call = Call("elbv2:ModifyRule", {"RuleArn": arn, "Actions": actions})
    else:
        name, arn = f"Default target of port {listener['Port']}", listener["ListenerArn"]
        call = Call("elbv2:ModifyListener", {"ListenerArn": arn, "DefaultActions": actions})
    others = (it["Type"] for it in actions if it["Type"] != "forward")
    return Setting(
        name=name,
        value=", ".join((*others, *map(group_name, groups))),
        calls=(call,) if is_plain else (),
        is_restorable=is_plain,
        trail=TrailQuery((call.operation.partition(":")[2],), arn),
    )


def _backend(api: Reader, arn: str) -> Backend:
    backend = Backend(arn=arn, name=f"target group {group_name(arn)}")
    call = Call("elbv2:DescribeTargetHealth", {"TargetGroupArn": arn})
    found = None if api.is_for_vote else api.optional(call.operation, **call.parameters)
    if found is None:
        return backend
    targets = [
        it
        for it in found.get("TargetHealthDescriptions", ())
        if "draining" not in it["TargetHealth"]["State"]
    ]
    states = Counter(it["TargetHealth"]["State"] for it in targets)
    first: Json = targets[0]["Target"] if targets else {}
    backend = replace(
        backend,
        state=", ".join(f"{count} {it}" for it, count in states.items()) or "no targets",
        port=first.get("Port", 0),
        function=first.get("Id", "").partition(":function:")[2].partition(":")[0],
        is_empty=not targets,
    )
    if not targets or not states.keys() <= {"unhealthy", "unused"}:
        return backend
    health = targets[0]["TargetHealth"]
    reason = quoted(health.get("Description") or health.get("Reason", "unknown"))
    problem = Problem(
        check=checks.UNHEALTHY_TARGETS,
        object=CheckedObject("target-group", group_name(arn)),
        statement=f"No target of the {backend.name} is healthy: {reason}.",
        # A load balancer sends requests to unhealthy targets if it has no others.
        impact=Impact.LATENT,
        may_be_effect=True,
        next_call=call,
        settings=(health_check_name(arn),),
        trail=TrailQuery(("ModifyTargetGroup",), arn),
    )
    return replace(backend, problem=problem)


def _metrics(arn: str, balancer: tuple[str, str], entries: Sequence[Entry]) -> Iterator[Metric]:
    yield Metric(arn, Measure.UNSERVED, NAMESPACE, "HTTPCode_ELB_5XX_Count", (balancer,))
    yield Metric(arn, Measure.REQUESTS, NAMESPACE, "RequestCount", (balancer,))
    for group in sorted({it.backend.arn for it in entries}):
        both = (balancer, ("TargetGroup", group.rpartition(":")[2]))
        yield Metric(group, Measure.REQUESTS, NAMESPACE, "RequestCount", both)
        yield Metric(group, Measure.FAILED, NAMESPACE, "HTTPCode_Target_5XX_Count", both)
