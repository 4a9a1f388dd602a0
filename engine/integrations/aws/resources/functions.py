"""Reads Lambda functions, with their aliases, concurrency and event source mappings."""

import json
from collections.abc import Iterator, Sequence

from engine.core.types import ChangeKind
from engine.integrations.aws import checks
from engine.integrations.aws.model import (
    Key,
    Kind,
    Listed,
    Measure,
    Metric,
    Problem,
    Resource,
    Rollout,
    Setting,
    TrailQuery,
    subject_of,
)
from engine.integrations.aws.operations import Call, Json
from engine.integrations.aws.reader import Reader, unix_ms
from engine.integrations.aws.resources.variables import variables_setting
from engine.integrations.aws.wording import quoted
from engine.observe.checks.model import CheckedObject

CONCURRENCY, LATEST = "Reserved concurrency", "$LATEST"
MAX_ALIASES = 5
_METRICS = {
    Measure.REQUESTS: "Invocations",
    Measure.FAILED: "Errors",
    Measure.THROTTLED: "Throttles",
}
_ENABLED = {"Enabled": True, "Enabling": True, "Disabled": False, "Disabling": False}


def list_all(api: Reader) -> Iterator[Listed]:
    for it in api.items("lambda:ListFunctions", "Functions"):
        yield Listed(Key(Kind.FUNCTION, it["FunctionName"]), it["FunctionName"], it["FunctionArn"])


def read(api: Reader, key: Key, _peers: Sequence[Key]) -> Resource | None:
    name = key.name
    if (latest := _latest(api, key)) is None:
        return None
    listed = api.optional("lambda:ListAliases", FunctionName=name)
    named = (listed or {}).get("Aliases", ())
    aliases = [it for it in named if it["FunctionVersion"] != LATEST]
    versions = [(it, _version(api, name, it)) for it in aliases[:MAX_ALIASES]]
    known = [it for _, it in versions if it is not None]
    live = max(known, key=_modified_ms, default=latest)
    settings = list(_latest_settings(latest)) if listed is not None and not aliases else []
    for alias, version in versions:
        if version is not None:
            # The function's metrics do not show which of several aliases fails.
            release = _alias_setting(name, alias, version, needs_approval=len(named) > 1)
            settings += (release, variables_setting(_variables(version), release))
    problems = list(_state_problems(key, live))
    if (limit := api.optional("lambda:GetFunctionConcurrency", FunctionName=name)) is not None:
        settings.append(_concurrency(name, limit.get("ReservedConcurrentExecutions")))
    mappings = _mappings(api, name)
    everyone = api.known_items("lambda:ListEventSourceMappings", "EventSourceMappings")
    enabled = {it.get("EventSourceArn") for it in everyone if _ENABLED.get(it.get("State"), True)}
    for it in (it for it in mappings if it.get("State") in _ENABLED):
        settings.append(setting := _mapping_setting(it))
        problems += [] if it.get("EventSourceArn") in enabled else [_disabled(name, it, setting)]
    is_shifting = any(
        any((it.get("RoutingConfig", {}).get("AdditionalVersionWeights") or {}).values())
        for it in aliases
    )
    arn, dimensions, network = (
        latest["FunctionArn"],
        (("FunctionName", name),),
        live.get("VpcConfig", {}),
    )
    release_name = f"{name}:{live['Version']}" if known else _code_name(latest)
    return Resource(
        key=key,
        label=name,
        arn=arn,
        rollout=Rollout(
            release=release_name,
            id=f"{release_name} {_modified_ms(live)}",
            began_ms=_modified_ms(live),
            slack_ms=round(1_000 * api.max_age_s("lambda:ListAliases")),
            is_running=is_shifting,
            is_held=is_shifting,
        ),
        settings=tuple(settings),
        problems=tuple(problems),
        metrics=tuple(Metric(arn, it, "AWS/Lambda", _METRICS[it], dimensions) for it in _METRICS),
        dimensions=dimensions,
        security_groups=tuple(network.get("SecurityGroupIds", ())),
        subnets=tuple(network.get("SubnetIds", ())),
        consumed=tuple(it.get("EventSourceArn", "") for it in mappings),
        variables=_variables(live),
        has_encrypted_variables=bool(live.get("KMSKeyArn") and live.get("Environment")),
        role=live.get("Role", ""),
        is_paced=live.get("Timeout", 0) > 60
        and (limit or {}).get("ReservedConcurrentExecutions") != 0,
        is_complete=all(it.get("State") in _ENABLED for it in mappings),
        logs=((live.get("LoggingConfig", {}).get("LogGroup") or f"/aws/lambda/{name}", ""),),
    )


def _latest(api: Reader, key: Key) -> Json | None:
    # The list omits the function's state.
    if key in api.suspects and (
        own := api.optional("lambda:GetFunctionConfiguration", FunctionName=key.name)
    ):
        return own
    found = api.items("lambda:ListFunctions", "Functions")
    return next((it for it in found if it["FunctionName"] == key.name), None)


def _version(api: Reader, name: str, alias: Json) -> Json | None:
    """Return a published version. It never changes, so a failure is no reason to read it again."""
    return api.about().optional(
        "lambda:GetFunctionConfiguration", FunctionName=name, Qualifier=alias["FunctionVersion"]
    )


def _modified_ms(function: Json) -> int:
    return unix_ms(function.get("LastModified"))


def _variables(function: Json) -> tuple[tuple[str, str], ...]:
    return tuple(function.get("Environment", {}).get("Variables", {}).items())


def _access(function: Json) -> Json:
    """Return the role and the network, as the parameters that set them."""
    network = function.get("VpcConfig", {})
    ids = {it: sorted(network.get(it, ())) for it in ("SubnetIds", "SecurityGroupIds")}
    return {"Role": function.get("Role", ""), "VpcConfig": ids}


def _file_systems(function: Json) -> Json:
    return {"FileSystemConfigs": mounts} if (mounts := function.get("FileSystemConfigs")) else {}


def _code_name(function: Json) -> str:
    return "code-" + "".join(filter(str.isalnum, function.get("CodeSha256", "")))[:8]


def _latest_settings(function: Json) -> Iterator[Setting]:
    """Yield the code and the configuration of a function without aliases. Lambda keeps no earlier ones."""
    name, changed_ms = function["FunctionName"], _modified_ms(function)
    trail = TrailQuery(("UpdateFunctionConfiguration20150331v2",), name)
    yield (
        code := Setting(
            name="code",
            kind=ChangeKind.RELEASE,
            value=_code_name(function),
            changed_ms=changed_ms,
            trail=TrailQuery(("UpdateFunctionCode20150331v2",), name),
        )
    )
    yield variables_setting(_variables(function), code, trail)
    fields = {
        it: function[it] for it in ("Handler", "Runtime", "MemorySize", "Timeout") if it in function
    }
    fields |= {"Layers": [it["Arn"] for it in function.get("Layers", ())], **_access(function)}
    yield Setting(
        name="configuration",
        kind=ChangeKind.UNIT,
        content="".join(f"{it} {value}\n" for it, value in fields.items()),
        calls=(Call("lambda:UpdateFunctionConfiguration", {"FunctionName": name, **fields}),),
        changed_ms=changed_ms,
        trail=trail,
    )


def _alias_setting(name: str, alias: Json, version: Json, *, needs_approval: bool) -> Setting:
    target = {
        "FunctionName": name,
        "Name": alias["Name"],
        "FunctionVersion": alias["FunctionVersion"],
    }
    return Setting(
        name=f"Alias {alias['Name']}",
        kind=ChangeKind.RELEASE,
        value=f"{name}:{alias['FunctionVersion']}",
        calls=(Call("lambda:UpdateAlias", target),),
        is_restorable=True,
        # The new version may have migrated the data in a mounted file system.
        needs_approval=needs_approval or bool(version.get("FileSystemConfigs")),
        sensitive=json.dumps({**_access(version), **_file_systems(version)}),
        trail=TrailQuery(("UpdateAlias20150331",), name),
    )


def _concurrency(name: str, reserved: int | None) -> Setting:
    call = Call("lambda:DeleteFunctionConcurrency", {"FunctionName": name})
    if reserved is not None:
        limit = {"FunctionName": name, "ReservedConcurrentExecutions": reserved}
        call = Call("lambda:PutFunctionConcurrency", limit)
    return Setting(
        name=CONCURRENCY,
        value="none" if reserved is None else str(reserved),
        calls=(call,),
        is_restorable=True,
        trail=TrailQuery(
            ("PutFunctionConcurrency20171031", "DeleteFunctionConcurrency20171031"), name
        ),
    )


def _mappings(api: Reader, name: str) -> list[Json]:
    found = api.known_items("lambda:ListEventSourceMappings", "EventSourceMappings")
    return [it for it in found if it["FunctionArn"].split(":")[6:7] == [name]]


def _source_name(mapping: Json) -> str:
    return str(mapping.get("EventSourceArn", "its source")).split(":", 5)[-1]


def _mapping_call(mapping: Json, *, is_enabled: bool) -> Call:
    return Call("lambda:UpdateEventSourceMapping", {"UUID": mapping["UUID"], "Enabled": is_enabled})


def _mapping_setting(mapping: Json) -> Setting:
    is_enabled = _ENABLED[mapping["State"]]
    return Setting(
        name=f"Mapping {mapping['UUID'][:8]} of {_source_name(mapping)}",
        value="enabled" if is_enabled else "disabled",
        content=f"Enabled {is_enabled}",
        calls=(_mapping_call(mapping, is_enabled=is_enabled),),
        is_restorable=True,
        trail=TrailQuery(("UpdateEventSourceMapping20150331",), mapping["UUID"]),
    )


def _disabled(name: str, mapping: Json, setting: Setting) -> Problem:
    reason = mapping.get("StateTransitionReason")
    return Problem(
        check=checks.MAPPING_DISABLED,
        object=CheckedObject("mapping", mapping["UUID"]),
        statement=f"The event source mapping from {_source_name(mapping)} to {name} is disabled.",
        evidence=(f"Lambda gives the reason {quoted(reason)}.",) if reason else (),
        next_call=_mapping_call(mapping, is_enabled=True),
        is_repair=True,
        settings=(setting.name,),
        trail=setting.trail,
        queue=mapping.get("EventSourceArn", mapping["UUID"]),
    )


def _state_problems(key: Key, function: Json) -> Iterator[Problem]:
    if function.get("State") == "Failed":
        yield Problem(
            check=checks.CANNOT_START,
            object=subject_of(key),
            statement=f"Lambda cannot run {key.name}: {quoted(function.get('StateReason', ''))}.",
            next_call=Call("lambda:GetFunctionConfiguration", {"FunctionName": key.name}),
        )
