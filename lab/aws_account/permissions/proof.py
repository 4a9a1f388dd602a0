"""Finds the recorded calls that a deployment's roles would not allow."""

import json
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import NamedTuple

from botocore import xform_name

from infra.environments import LOCAL_ACCOUNT
from lab.aws_account.base import Account
from lab.aws_account.endpoint import ReceivedCall, Request
from lab.aws_account.permissions.accesses import CallAnalysis, Lookup
from lab.aws_account.permissions.policies import Statement, is_allowed, read_roles
from lab.aws_account.permissions.reference import UnknownToEvaluatorError

_TASKS = {
    "agent": "agent",
    "actuator": "actuator",
    **dict.fromkeys(("engine", "notifier", "llm"), "engine"),
}


class DeniedCall(NamedTuple):
    process: str
    operation: str
    reason: str


def denied_calls(assembly: Path, account: Account) -> list[DeniedCall]:
    """Return the product's calls to the running ``account`` that the roles in ``assembly`` deny.

    Raises:
        ValueError: No process has made a call, so nothing would be proved.
    """

    @cache
    def read(operation: str, request: str) -> Request:
        service, name = operation.split(":")
        return dict(getattr(account.aws(service), xform_name(name))(**json.loads(request)))

    if not (calls := [it for it in account.endpoint.calls if it.process != "operator"]):
        raise ValueError("no call of the product was recorded")
    return evaluate(
        read_roles(assembly), calls, LOCAL_ACCOUNT, lambda name, it: read(name, json.dumps(it))
    )


def evaluate(
    roles: Mapping[str, list[Statement]],
    calls: Iterable[ReceivedCall],
    account: str,
    lookup: Lookup,
) -> list[DeniedCall]:
    """Return each distinct denial. A call that cannot be evaluated counts as denied."""
    (engine,) = (it for it in roles if it.endswith("-engine"))
    prefix, denied = engine.removesuffix("engine"), set[DeniedCall]()
    for call in calls:
        if call.process not in _TASKS:
            denied.add(DeniedCall(call.process, call.api, "cannot evaluate an unknown process"))
            continue
        role = prefix + _TASKS[call.process] if f"{prefix}actuator" in roles else engine
        try:
            accesses = CallAnalysis(call, account, prefix, lookup).accesses()
            reasons = [
                f"{role} lacks {it.action} on {it.resource}"
                for it in accesses
                if not is_allowed(roles[role], it)
            ]
        except UnknownToEvaluatorError as error:
            reasons = [f"cannot evaluate {error}"]
        denied.update(DeniedCall(call.process, call.api, it) for it in reasons)
    return sorted(denied)
