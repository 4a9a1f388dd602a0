"""A call fails on a 5xx, its gRPC equivalent, or no response. A rejection is not a failure."""

import pytest

from engine.observe.telemetry.calls.outcomes import failed


@pytest.mark.parametrize(
    ("attributes", "wanted"),
    [
        ({"http_response_status_code": "200"}, False),
        ({"http_response_status_code": "404", "error_type": "404"}, False),
        ({"http_response_status_code": "409", "error_type": "HTTPError"}, False),
        ({"http_response_status_code": "503", "error_type": "503"}, True),
        ({"http_response_status_code": "200", "error_type": "timeout"}, True),
        ({"error_type": "ConnectionRefusedError"}, True),
        ({"http_status_code": "500"}, True),
        ({"code": "5xx"}, True),
        ({"status": "2XX"}, False),
        ({"response_code": "0"}, True),
        ({"status": "IO_ERROR", "outcome": "UNKNOWN"}, True),
        ({"status": "CLIENT_ERROR", "outcome": "UNKNOWN"}, True),
        ({"outcome": "CLIENT_ERROR"}, False),
        ({"outcome": "SERVER_ERROR"}, True),
        ({"rpc_grpc_status_code": "0"}, False),
        ({"rpc_grpc_status_code": "5"}, False),
        ({"rpc_grpc_status_code": "14"}, True),
        ({"rpc_response_status_code": "DEADLINE_EXCEEDED"}, True),
        ({"grpc_code": "NotFound"}, False),
        ({"grpc_response_status": "14", "response_code": "200"}, True),
        # Since 1.39, one key holds the status of every RPC, including Dubbo, Connect and JSON-RPC.
        (
            {
                "rpc_system_name": "dubbo",
                "rpc_response_status_code": "SERVER_ERROR",
                "error_type": "SERVER_ERROR",
            },
            True,
        ),
        ({"rpc_system_name": "dubbo", "rpc_response_status_code": "BAD_REQUEST"}, False),
        ({"rpc_response_status_code": "data_loss"}, True),
        (
            {
                "rpc_system_name": "jsonrpc",
                "rpc_response_status_code": "-32603",
                "error_type": "-32603",
            },
            True,
        ),
        ({"rpc_system_name": "jsonrpc", "rpc_response_status_code": "-32000"}, True),
        ({"rpc_system_name": "jsonrpc", "rpc_response_status_code": "-32602"}, False),
        ({"rpc_system_name": "jsonrpc", "rpc_response_status_code": "13"}, False),
        ({"rpc_jsonrpc_error_code": "-32601"}, True),
        (
            {
                "rpc_response_status_code": "TApplicationException",
                "error_type": "TApplicationException",
            },
            True,
        ),
        ({"rpc_response_status_code": "NOT_FOUND", "error_type": "NOT_FOUND"}, False),
        # A cancelled call, or data that a datastore rejects, does not count against the callee.
        *(
            ({"error_type": it}, False)
            for it in (
                *("AbortError", "context canceled", "context.Canceled", "ERR_CANCELED"),
                *(
                    "asyncio.exceptions.CancelledError",
                    "java.util.concurrent.CancellationException",
                ),
                *("psycopg.errors.UniqueViolation", "23505", "sqlalchemy.exc.IntegrityError"),
                *("ForeignKeyViolationError", "SQLITE_CONSTRAINT", "1062", "DuplicateKeyError"),
                *("ActiveRecord::RecordNotUnique", "ConditionalCheckFailedException", "404"),
            )
        ),
        *(
            ({"error_type": it}, True)
            for it in (
                *("ConnectionAbortedError", "ECONNABORTED", "context deadline exceeded", "08006"),
                *("57P01", "53300", "AccessViolationException", "InterruptedIOException", "500"),
                *("kotlinx.coroutines.TimeoutCancellationException", "57014"),
                "psycopg.errors.QueryCanceled",
            )
        ),
        ({"db_response_status_code": "23503", "error_type": "PgError"}, False),
        ({"db_response_status_code": "08006", "error_type": "PgError"}, True),
        ({"http_response_status_code": "503", "error_type": "AbortError"}, True),
        ({"response_code": "0", "response_flags": "DC"}, False),
        ({"response_code": "0", "response_flags": "UF"}, True),
        ({"http_response_status_code": "200", "error_type": "AbortError"}, False),
        ({}, None),
        ({"method": "GET"}, None),
    ],
)
def test_a_call_is_classified_as_failed_or_not(
    attributes: dict[str, str], wanted: bool | None
) -> None:
    assert failed(attributes) is wanted
