"""``GET /v1/health``: reports the deployed build and whether its dependencies respond.

The status is 200 only if all checks pass. The body has each check's latency and evidence, so a
"degraded" status always comes with its reason.
"""

import json
import os
import sys
import time
from collections.abc import Callable

from infra.functions.event import ApiGatewayEvent, json_response
from infra.functions.heartbeat import dynamodb, last_heartbeat_ms


def handler(_event: ApiGatewayEvent, _context: object) -> dict[str, object]:
    """Run the checks and return the health of the whole environment."""
    checks = {
        "ledger": _run_check(_check_ledger_table),
        "state": _run_check(_check_state_table),
        "engine": _run_check(_check_engine),
    }
    if os.environ.get("REHEARSAL") == "unhealthy":
        checks["rehearsal"] = {"ok": False, "evidence": "this build simulates a bad update"}
    is_healthy = all(check["ok"] for check in checks.values())
    answer: dict[str, object] = {
        "status": "ok" if is_healthy else "degraded",
        "environment": os.environ["ENVIRONMENT"],
        "build": os.environ["BUILD"],
        "checks": checks,
    }
    # A metric filter counts the degraded lines for the alarm that triggers a rollback.
    sys.stdout.write(json.dumps({"event": "health", **answer}) + "\n")
    return json_response(200 if is_healthy else 503, answer)


def _run_check(check: Callable[[], str]) -> dict[str, object]:
    """Run ``check`` and return its result and latency. An exception becomes the evidence."""
    began = time.perf_counter()
    try:
        ok, evidence = True, check()
    except Exception as error:  # report any error instead of failing
        ok, evidence = False, f"{type(error).__name__}: {error}"
    return {
        "ok": ok,
        "evidence": evidence,
        "latency_ms": round((time.perf_counter() - began) * 1000, 1),
    }


def _check_ledger_table() -> str:
    """Check that the ledger table is readable."""
    table = os.environ["LEDGER_TABLE"]
    # No cluster uses this key. Any response shows that the table exists and may be read.
    answer = dynamodb().get_item(
        TableName=table,
        Key={"pk": {"S": "health"}, "sk": {"S": "health"}},
        ConsistentRead=True,
    )
    return f"{table} responded, {'an' if 'Item' in answer else 'no'} item"


def _check_state_table() -> str:
    """Check that the state table, which holds short-lived data, is readable."""
    table = os.environ["STATE_TABLE"]
    dynamodb().get_item(TableName=table, Key={"key": {"S": "health"}}, ConsistentRead=True)
    return f"{table} responded"


def _check_engine() -> str:
    """Report the age of the engine's last heartbeat.

    A missing heartbeat is not a failure, because a deployment checks health before its engine has
    started. The missing-quorum alarm pages people instead.
    """
    at_ms = last_heartbeat_ms()
    if at_ms is None:
        return "no engine heartbeat yet"
    return f"last engine heartbeat {time.time() - at_ms / 1000:.0f} s ago"
