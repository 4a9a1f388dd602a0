"""Hooks into ministack, the AWS emulator. This is the only module that uses its private API.

The ministack version is pinned, and ``tests/aws/test_seam.py`` fails if an upgrade moves these internals.
"""

import asyncio
import contextvars
import functools
import json
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qs, urlsplit

from infra.localaws.auth import with_token_auth
from infra.target import AwsClient

if TYPE_CHECKING:
    from botocore.awsrequest import AWSPreparedRequest, AWSResponse


Properties = dict[str, Any]
"""A resource's properties as resolved by CloudFormation, as arbitrary JSON."""
CreatedResource = tuple[str, dict[str, Any]]
"""A new resource's physical ID and its attributes for ``Fn::GetAtt``."""
CALL_TIMEOUT_S = 10.0
SCHEDULE_EVERY_S = 0.5
"""Interval between checks of the ECS services' task counts."""


class ResourceHandler:
    """The create, update and delete functions for one CloudFormation resource type.

    Without ``update``, a changed resource is deleted and created again, like a CloudFormation replacement.
    """

    def __init__(
        self,
        create: Callable[[str, Properties], CreatedResource],
        delete: Callable[[str, Properties], None],
        update: Callable[[str, Properties], dict[str, Any]] | None = None,
    ) -> None:
        """Store the functions that create, delete and update a CloudFormation resource.

        ``create`` receives the resource's logical ID. ``delete`` and ``update`` receive its physical ID.
        """
        self.create = create
        self.delete = delete
        self.update = update


def register(kind: str, handler: ResourceHandler) -> None:
    """Register the resource type ``kind`` with the emulator's CloudFormation."""
    from botocore.exceptions import ClientError
    from ministack.services.cloudformation import provisioners

    def create(logical_id: str, properties: Properties, stack: str) -> CreatedResource:
        return handler.create(logical_id, properties)

    def delete(physical_id: str, properties: Properties) -> None:
        try:
            handler.delete(physical_id, properties)
        except ClientError as error:
            # As on AWS, deleting a resource that no longer exists succeeds.
            if "NotFound" not in error.response["Error"]["Code"]:
                raise

    def update(
        physical_id: str,
        old: Properties,
        new: Properties,
        stack: str,
        logical_id: str | None = None,
    ) -> CreatedResource:
        if handler.update is None:
            handler.delete(physical_id, old)
            return handler.create(logical_id or physical_id, new)
        return physical_id, handler.update(physical_id, new)

    provisioners._RESOURCE_HANDLERS[kind] = {  # noqa: SLF001 - the only way in
        "create": create,
        "delete": delete,
        "update": update,
    }


class _Body:
    """An in-memory response body for botocore."""

    def __init__(self, content: bytes) -> None:
        self._content = content

    def stream(self, **_: object) -> Iterator[bytes]:
        """Yield the content as a single chunk, using urllib3's interface."""
        yield self.read()

    def read(self, *_: object, **__: object) -> bytes:
        """Return the content on the first call and empty bytes afterwards."""
        content, self._content = self._content, b""
        return content


def in_process_client(service: str) -> AwsClient:
    """Return a client for ``service`` that calls the emulator's handler without a socket.

    Provisioners run on the emulator's event loop, so a call over the socket deadlocks. The handler
    therefore runs in a thread with its own event loop.
    """
    from ministack.core.responses import get_region

    return _regional_client(service, get_region())


@functools.cache
def _regional_client(service: str, region: str) -> AwsClient:
    """Return a cached in-process client for a service and region.

    Without the cache, loading the service model for each resource took 7 of the 11 s for which one
    deployment blocked the emulator's event loop.
    """
    import botocore.awsrequest

    from infra.environments import LOCAL_ACCOUNT

    client = _session().create_client(
        service,
        region_name=region,
        endpoint_url="http://127.0.0.1:1",
        aws_access_key_id=LOCAL_ACCOUNT,
        aws_secret_access_key="local",  # noqa: S106 - any word does
    )

    def before_send(request: AWSPreparedRequest, **_: object) -> AWSResponse:
        # The emulator registers some services under their signing name.
        status, headers, body = _call((service, client.meta.service_model.signing_name), request)
        return botocore.awsrequest.AWSResponse(request.url, status, headers, _Body(body))

    client.meta.events.register(f"before-send.{service}", before_send)
    return client


@functools.cache
def _session() -> AwsClient:
    """Return a shared botocore session, which caches the AWS service models."""
    import botocore.session

    return botocore.session.get_session()


def _call(names: tuple[str, str], request: AWSPreparedRequest) -> tuple[int, dict[str, str], bytes]:
    """Pass a prepared botocore request to the emulator's handler and return the response.

    Raises:
        TimeoutError: The handler did not respond in time.
    """
    from ministack.app import SERVICE_HANDLERS, SERVICE_NAME_ALIASES

    service, signing_name = names
    name = SERVICE_NAME_ALIASES.get(service, service)
    handle = SERVICE_HANDLERS[name if name in SERVICE_HANDLERS else signing_name]
    parts = urlsplit(request.url)
    body = request.body or b""
    content = body.encode() if isinstance(body, str) else bytes(body)
    headers = {name.lower(): _text(value) for name, value in request.headers.items()}
    context = contextvars.copy_context()
    answers: list[tuple[int, Mapping[str, str], str | bytes]] = []

    def work() -> None:
        call = handle(request.method, parts.path, headers, content, parse_qs(parts.query))
        answers.append(context.run(asyncio.run, call))

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    thread.join(CALL_TIMEOUT_S)
    if not answers:
        raise TimeoutError(
            f"{service}: the emulator did not respond to {request.method} {parts.path}"
        )
    status, answered, text = answers[0][:3]
    return status, dict(answered), text.encode() if isinstance(text, str) else text


def _text(value: str | bytes) -> str:
    return value.decode() if isinstance(value, bytes) else value


# --- service extensions ---------------------------------------------------------------------------

AwsJsonResponse = tuple[int, dict[str, str], bytes]
"""An HTTP response as status, headers and body."""


@dataclass(frozen=True)
class AwsJsonRequest:
    """A request in the AWS JSON protocol."""

    method: str
    path: str
    headers: dict[str, str]
    data: dict[str, Any]
    query: dict[str, list[str]]

    @property
    def action(self) -> str:
        """The API operation, such as ``SendCommand``."""
        return self.headers.get("x-amz-target", "").rpartition(".")[2]

    def with_data(self, data: dict[str, Any]) -> AwsJsonRequest:
        """Return a copy of the request with a different body."""
        return replace(self, data=data)


def json_response(status: int, body: dict[str, Any]) -> AwsJsonResponse:
    """Build a response in the AWS JSON protocol."""
    return status, {"Content-Type": "application/x-amz-json-1.1"}, json.dumps(body).encode()


def intercept(
    service: str,
    answer: Callable[[AwsJsonRequest], Awaitable[AwsJsonResponse | None]],
    rewrite: Callable[[AwsJsonRequest], AwsJsonRequest | AwsJsonResponse],
) -> None:
    """Install hooks that see each request before the emulator's service does.

    Args:
        service: A service that uses the AWS JSON protocol.
        answer: Returns a response, or None to pass the request on.
        rewrite: Returns the request to forward to the emulator, or a response.
    """
    from ministack import app

    original = app.SERVICE_HANDLERS[service]

    async def handle(
        method: str,
        path: str,
        headers: dict[str, str],
        body: bytes,
        query_params: dict[str, list[str]],
    ) -> AwsJsonResponse:
        try:
            data = json.loads(body) if body else {}
        except ValueError:
            data = None
        if not isinstance(data, dict):
            answered: AwsJsonResponse = await original(method, path, headers, body, query_params)
            return answered
        request = AwsJsonRequest(method, path, headers, data, query_params)
        own = await answer(request)
        if own is not None:
            return own
        rewritten = rewrite(request)
        if isinstance(rewritten, tuple):
            return rewritten
        passed: AwsJsonResponse = await original(
            method, path, headers, json.dumps(rewritten.data).encode(), query_params
        )
        return passed

    app.SERVICE_HANDLERS[service] = handle


def add_binds(more: Callable[[Properties, Properties], list[str]]) -> None:
    """Add bind mounts to the emulator's ECS tasks.

    The given function receives the task definition and the container definition, and returns the
    mounts to add.
    """
    from ministack.services import ecs

    original = ecs._docker_binds_from_taskdef  # noqa: SLF001 - the only way in

    def binds(definition: Properties, container: Properties) -> list[str]:
        return [*original(definition, container), *more(definition, container)]

    ecs._docker_binds_from_taskdef = binds  # noqa: SLF001


def require_token(token: str) -> None:
    """Make the emulator reject requests without ``token``, and issue it as the AWS session token."""
    from ministack import app
    from ministack.services import iam, imds, sts

    app.app = with_token_auth(app.app, token)
    for module in (iam, imds, sts):
        setattr(module, "_gen_session_token", lambda: token)  # noqa: B010 - modules have no such type


def serve_credentials_on_loopback() -> None:
    """Give a task the emulator's own address for its credentials.

    The emulator would route 169.254.170.2 through extra containers. Our tasks are processes of this
    machine, whose requests to that address would leave it.
    """
    from ministack.services import ecs

    original = ecs._register_metadata  # noqa: SLF001 - the only way in

    def register_metadata(*arguments: object) -> object:
        return original(*arguments[:-1], relative=False)

    ecs._register_metadata = register_metadata  # noqa: SLF001
    ecs._start_task_credentials = lambda *_: ""  # noqa: SLF001 - None would cancel the task


def simulate_with_context() -> None:
    """Make IAM's policy simulator use the request's ``ContextEntries``, which it ignores."""
    from ministack.core import iam_evaluator
    from ministack.services import iam

    entries = contextvars.ContextVar[dict[str, str]]("entries")
    handlers: Any = iam._IAM_HANDLERS  # noqa: SLF001
    evaluator: Any = iam_evaluator
    resolve = evaluator._resolve_condition_key  # noqa: SLF001
    original, field = handlers["SimulatePrincipalPolicy"], iam._p  # noqa: SLF001

    def simulate(request: Properties) -> object:
        members = (it.removesuffix("Name") for it in request if it.endswith(".ContextKeyName"))
        token = entries.set(
            {
                field(request, f"{it}Name").lower(): field(request, f"{it}Values.member.1")
                for it in members
            }
        )
        try:
            return original(request)
        finally:
            entries.reset(token)

    handlers["SimulatePrincipalPolicy"] = simulate
    evaluator._resolve_condition_key = lambda key, context: (  # noqa: SLF001
        entries.get({}).get(key.lower()) or resolve(key, context)
    )


def keep_services_running() -> None:
    """Start a thread that launches tasks for ECS services that are below their desired count.

    The emulator replaces failed tasks, but not a task that is stopped after its service became
    steady, which is how a task is restarted on AWS. A service must be below its count in two
    consecutive checks, so that the emulator's own replacement goes first.
    """
    threading.Thread(target=_schedule, name="ecs-scheduler", daemon=True).start()


def _schedule() -> None:
    from ministack.core.responses import request_scope
    from ministack.services import ecs

    short: set[object] = set()
    timer = threading.Event()
    while not timer.wait(SCHEDULE_EVERY_S):
        seen = {
            where
            for where, service in list(ecs._services.all_items())  # noqa: SLF001
            if _has_too_few_tasks(service)
        }
        for where in seen & short:
            account, region, key = where
            with request_scope(account, region):
                ecs._reconcile_service_tasks(key.split("/", 1)[0], key)  # noqa: SLF001
        short = seen - short


def _has_too_few_tasks(service: Properties) -> bool:
    """Check whether a steady ECS service has fewer tasks than its desired count."""
    deployments = service.get("deployments", [])
    steady = any(
        it.get("status") == "PRIMARY" and it.get("rolloutState") == "COMPLETED"
        for it in deployments
    )
    there = service.get("runningCount", 0) + service.get("pendingCount", 0)
    return bool(
        service.get("status") == "ACTIVE" and steady and there < service.get("desiredCount", 0)
    )
