"""Classification of a call as failed or not, from span attributes or metric labels. No I/O.

Keys use ``_`` for ``.``, so ``http.response.status_code`` and Prometheus'
``http_response_status_code`` are the same. Client errors (404, 409, ``NOT_FOUND``) are not
failures. Failures are 5xx, their equivalents in gRPC, Dubbo and JSON-RPC, and a missing response
that the caller waited for.
"""

from collections.abc import Mapping

from engine.observe.telemetry.calls.client_errors import is_client_error

HTTP_STATUS = (
    "http_response_status_code",
    "http_status_code",
    "response_code",
    "status_code",
    "status",
    "code",
)
"""Keys that carry an HTTP status, most reliable first. The last ones may also contain words."""
RPC_STATUS = (
    "rpc_response_status_code",
    "rpc_grpc_status_code",
    "rpc_jsonrpc_error_code",
    "rpc_connect_rpc_error_code",
    "grpc_response_status",
    "grpc_status",
    "grpc_code",
)
STORE_STATUS = "db_response_status_code"
PROXY_FLAGS = "response_flags"
_CLIENT_DISCONNECT_FLAGS = frozenset(["DC", "DownstreamConnectionTermination"])
"""Envoy and Istio response flags for a caller that disconnected before the response."""
SYSTEMS = ("rpc_system_name", "rpc_system")
"""Keys that name the RPC system, which determines what a status number means."""
_RPC_FAILURES = frozenset(
    # Server span errors in the OpenTelemetry semantic conventions for gRPC, Connect and Dubbo.
    [
        "2",
        "unknown",
        "4",
        "deadlineexceeded",
        "12",
        "unimplemented",
        "13",
        "internal",
        "14",
        "unavailable",
        "15",
        "dataloss",
        # Dubbo 2, including its client-side errors.
        "servererror",
        "serverthreadpoolexhaustederror",
        "servertimeout",
        "serviceerror",
        "clienttimeout",
        "channelinactive",
        "servicenotfound",
        "badresponse",
    ]
)
_RPC_NON_FAILURES = frozenset([
    *("ok", "cancelled", "canceled", "invalidargument", "notfound", "alreadyexists", "permissiondenied"),
    *("resourceexhausted", "failedprecondition", "aborted", "outofrange", "unauthenticated", "badrequest"),
    *("0", "1", "3", "5", "6", "7", "8", "9", "10", "11", "16"),
])  # fmt: skip
_JSON_RPC_FAILURES = frozenset((-32603, -32601, *range(-32099, -31999)))
"""JSON-RPC 2.0 (section 5.1) failures: internal error, method not found and server errors.

Other codes indicate an invalid request or an application-level result.
"""
_FAILURES = frozenset(
    [
        "servererror",
        "unknown",
        "ioerror",
        "failure",
        "failed",
        "error",
        "timeout",
        "statuscodeerror",
    ]
)
_SUCCESSES = frozenset(("success", "ok", "informational", "redirection", "statuscodeok"))
_REFUSAL = "clienterror"
"""Micrometer's CLIENT_ERROR: a 4xx as an outcome, but "no response" as a status."""
KEYS = frozenset(
    (*HTTP_STATUS, *RPC_STATUS, *SYSTEMS, STORE_STATUS, PROXY_FLAGS, "outcome", "error_type")
)
"""All keys that ``failed`` reads."""


def failed(attributes: Mapping[str, str]) -> bool | None:
    """Return whether a call failed, based on its span attributes or metric labels.

    Return None if they contain no outcome.
    """
    if attributes.get(PROXY_FLAGS) in _CLIENT_DISCONNECT_FLAGS:
        return False
    cause = attributes.get("error_type", "")
    for key in RPC_STATUS:
        if attributes.get(key):
            is_json = (
                "jsonrpc" in {_normalize_word(attributes.get(it, "")) for it in SYSTEMS}
                or "jsonrpc" in key
            )
            return _has_rpc_failed(_normalize_word(attributes[key]), cause, is_json=is_json)
    is_own = is_client_error(cause) or is_client_error(attributes.get(STORE_STATUS, ""))
    is_status = len(cause) == 3 and cause.isdigit()
    has_broken = bool(cause) and not (is_own or is_status)
    for key in HTTP_STATUS:
        status = attributes.get(key, "")
        if len(status) == 3 and status[0] in "12345":  # "503", or "5xx" from some exporters.
            # A response that broke off is a failure. A 4xx is not, although it has an error type.
            return status[0] == "5" or (status[0] in "123" and has_broken)
        if status in {"0", "000"}:
            return not is_own
        word = _normalize_word(status)
        if word in _FAILURES or word in _SUCCESSES or word == _REFUSAL:
            return word not in _SUCCESSES
    outcome = _normalize_word(attributes.get("outcome", ""))
    if outcome in _FAILURES or outcome in _SUCCESSES or outcome == _REFUSAL:
        return outcome in _FAILURES
    if is_own or is_status:
        return is_status and cause[0] == "5" and not is_own
    return True if has_broken else None


def _has_rpc_failed(status: str, cause: str, *, is_json: bool) -> bool:
    """Check whether an RPC status is a failure.

    An unknown status counts as a failure only if ``cause``, the reported error type, is not empty.
    """
    digits = status.removeprefix("-")
    if digits.isascii() and digits.isdigit() and len(digits) < 10 and (is_json or digits != status):
        return int(status) in _JSON_RPC_FAILURES
    return status in _RPC_FAILURES or (bool(cause) and status not in _RPC_NON_FAILURES)


def _normalize_word(text: str) -> str:
    return text.lower().replace("_", "").replace(" ", "")
