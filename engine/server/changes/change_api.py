"""The HTTP routes that record a change and return a verdict, for pipelines, Argo Rollouts and Flagger.

They are served on the ingest port, but accept only access tokens. The ingest token, which every
application has, can neither record nor read. No route starts an action.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Annotated

import msgspec

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.net.access import AccessScope, Grant, check
from engine.core.net.token import read_token
from engine.core.paths import DataPaths
from engine.core.quantities import parse_duration_s
from engine.core.types import ChangeKind, ChangeVerdict
from engine.observe.telemetry.adapters.api_request import API_PREFIX, ApiRequest, ApiResponse
from engine.reports.incidents.change_verification import (
    Verification,
    deployment_since,
    newest_deployment,
    verify,
)
from engine.server.changes.change_views import MAX_AUTHOR_CHARS, ChangeViews
from engine.stream.changes import PENDING, ShownChange
from engine.stream.issued_tokens import Revocations
from engine.stream.queries import InventoryQuery, QueryFailed

VERDICT_PATH, FLAGGER_PATH = f"{API_PREFIX}/verdict", f"{API_PREFIX}/flagger"
_METHODS = {API_PREFIX: "POST", VERDICT_PATH: "GET", FLAGGER_PATH: "POST"}
_SELECTORS = frozenset({"service", "change", "version", "since"})
DEFAULT_SINCE = "15m"
"""How old a deployment may be if a request names no change, version or time."""
MAX_RECORDS_PER_MINUTE = 12
"""A pipeline in a loop must not push the observed changes out of the ledger's short list."""
_COMMIT = re.compile(r"[0-9a-f]{7,}")
_FULL_COMMIT_DIGITS = 40


class _ChangeBody(msgspec.Struct, forbid_unknown_fields=True):
    service: str
    name: Annotated[str, msgspec.Meta(min_length=1, max_length=120, pattern=r"\S")]
    kind: ChangeKind = ChangeKind.FLAG
    description: Annotated[str, msgspec.Meta(max_length=300)] = ""
    author: Annotated[str, msgspec.Meta(max_length=MAX_AUTHOR_CHARS)] = ""


class _FlaggerBody(msgspec.Struct):
    """The payload of a Flagger webhook. Flagger sends no headers, so the token is in ``metadata``."""

    name: str
    metadata: dict[str, str] | None = None


class _HttpError(Exception):
    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status


class ChangeApi:
    """Answers the HTTP requests below ``/v1/changes``."""

    def __init__(
        self,
        paths: DataPaths,
        views: ChangeViews,
        clock: Clock,
        ask: Callable[[InventoryQuery], Awaitable[object]],
    ) -> None:
        """Accept the access tokens of the instance at ``paths``. ``ask`` reaches a service's machine."""
        self._ask = ask
        self._paths = paths
        self._views = views
        self._clock = clock
        self._revocations = Revocations(paths.revoked_tokens)
        self._recorded_ms: list[int] = []

    async def answer(self, request: ApiRequest) -> ApiResponse:
        """Check the request's token, and return the response."""
        try:
            status, body = await self._route(request)
        except _HttpError as error:
            status, body = error.status, {"message": str(error)}
        except Malformed as error:
            status, body = HTTPStatus.BAD_REQUEST, {"message": str(error)}
        return ApiResponse(status, msgspec.json.encode(body))

    async def _route(self, request: ApiRequest) -> tuple[HTTPStatus, object]:
        if request.path not in _METHODS:
            raise _HttpError(HTTPStatus.NOT_FOUND, f"the paths are {', '.join(_METHODS)}")
        if request.method != (method := _METHODS[request.path]):
            raise _HttpError(HTTPStatus.METHOD_NOT_ALLOWED, f"use the {method} method")
        scheme, _, token = request.authorization.partition(" ")
        token = token if scheme.lower() == "bearer" else ""
        if request.path == API_PREFIX:
            grant = self._authorize(token, AccessScope.OPERATOR)
            return HTTPStatus.CREATED, self._record(_decode(request.body, _ChangeBody), grant)
        if request.path == VERDICT_PATH:
            self._authorize(token, AccessScope.VIEWER)
            if unknown := sorted(request.query.keys() - _SELECTORS):
                known = ", ".join(sorted(_SELECTORS))
                raise Malformed(
                    f"unknown parameter {unknown[0][:40]!r}. The parameters are: {known}"
                )
            # Argo Rollouts treats any other status as an error of the measurement.
            return HTTPStatus.OK, await self._verify_current(request.query)
        hook = _decode(request.body, _FlaggerBody)
        metadata = hook.metadata or {}
        self._authorize(token or metadata.get("token", ""), AccessScope.VIEWER)
        found = await self._verify_current({"service": hook.name, **metadata})
        is_healthy = found.verdict == ChangeVerdict.HEALTHY
        # Flagger copies the body into a Kubernetes event, so it is short.
        body = {"service": found.service, "verdict": found.verdict, "message": found.message}
        return HTTPStatus.OK if is_healthy else HTTPStatus.PRECONDITION_FAILED, body

    def _authorize(self, token: str, scope: AccessScope) -> Grant:
        try:
            root = read_token(self._paths.stream_token)
        except Malformed, OSError:
            raise _HttpError(HTTPStatus.SERVICE_UNAVAILABLE, "tokens cannot be checked") from None
        grant = check(root, token.strip(), self._clock.unix_ms())
        self._revocations.refresh()
        issue = f"{COMMAND} access token issue NAME --scope {scope.name.lower()}"
        if grant is None or grant in self._revocations:
            raise _HttpError(
                HTTPStatus.UNAUTHORIZED,
                "missing, wrong or expired access token; the ingest token is not accepted here. "
                f"To get one, run: {issue}",
            )
        if grant.scope < scope:
            raise _HttpError(HTTPStatus.FORBIDDEN, f"the token's scope is too narrow. Run: {issue}")
        return grant

    def _record(self, body: _ChangeBody, grant: Grant) -> ShownChange:
        now_ms = self._clock.monotonic_ns() // 1_000_000
        self._recorded_ms = [it for it in self._recorded_ms if now_ms - it < 60_000]
        if len(self._recorded_ms) >= MAX_RECORDS_PER_MINUTE:
            raise _HttpError(
                HTTPStatus.TOO_MANY_REQUESTS,
                f"at most {MAX_RECORDS_PER_MINUTE} changes can be recorded in a minute; retry later",
            )
        author = " via ".join(filter(None, (body.author, f"token {grant.name or 'root'}")))
        change = self._views.announce(body.service, body.kind, body.name, body.description, author)
        self._recorded_ms.append(now_ms)
        return change

    async def _verify_current(self, selectors: Mapping[str, str]) -> Verification:
        """Return the verdict, but ``healthy`` only after a scan has shown no newer deployment."""
        found = self._verify(selectors)
        is_named = "change" in selectors or "version" in selectors
        if found.verdict != ChangeVerdict.HEALTHY or is_named:
            return found
        try:
            await self._ask(InventoryQuery(found.service, rescans=True))
        except QueryFailed as error:
            message = f"A newer deployment cannot be ruled out: {error}."
            return Verification(service=found.service, verdict=PENDING, message=message)
        return self._verify(selectors)

    def _verify(self, selectors: Mapping[str, str]) -> Verification:
        service, change, version = (
            selectors.get(it, "") for it in ("service", "change", "version")
        )
        if not service and not change:
            raise Malformed("the parameter service is missing")
        if empty := [it for it in sorted(_SELECTORS) if selectors.get(it) == ""]:
            # A variable that a pipeline did not set must not select another deployment.
            raise Malformed(f"the parameter {empty[0]} is empty. Give it a value or leave it out")
        now_ms = self._clock.unix_ms()
        changes = self._views.status(service, change, now_ms).changes
        if change:
            return verify(changes[0].service, changes)
        since = selectors.get("since", "" if version else DEFAULT_SINCE)
        since_ms = _time_ms(since, now_ms) if since else 0
        if "since" in selectors:
            deployment = deployment_since(changes, since_ms)
        else:
            deployment = newest_deployment(it for it in changes if it.live_ms >= since_ms)
        if version and not any(_is_version(it.new_version, version) for it in deployment):
            deployment = []
        return verify(service, deployment)


def _is_version(name: str, wanted: str) -> bool:
    """Check whether ``wanted`` is a release's name, or one of its images, image tags or commits.

    A name may list several of these, as in ``shop:42 (4f3efd4c01aa)`` or ``shop:42, envoy:1.31``.
    """
    # A name has no registry or path.
    wanted_image = wanted.rpartition("/")[2] if ":" in wanted else wanted
    for word in (name, *re.findall(r"[^\s(),]+", name)):
        image = word.partition("@")[0]
        if wanted in (word, image, image.rpartition(":")[2]) or wanted_image in (word, image):
            return True
        if _is_same_commit(word, wanted):
            return True
    return False


def _is_same_commit(first: str, second: str) -> bool:
    """Check whether one text abbreviates the other commit. A build number or a date is no commit."""
    short, full = sorted((first, second), key=len)
    is_commit = _COMMIT.fullmatch(full) and (
        len(full) >= _FULL_COMMIT_DIGITS or not full.isdecimal()
    )
    return bool(is_commit and _COMMIT.fullmatch(short)) and full.startswith(short)


def _time_ms(text: str, now_ms: int) -> int:
    """Parse an ISO 8601 time, which is in UTC unless it has an offset, or an age such as ``10m``."""
    try:
        at = datetime.fromisoformat(text)
        return int(1_000 * at.replace(tzinfo=at.tzinfo or UTC).timestamp())
    except ValueError, OverflowError:
        pass
    try:
        return now_ms - 1_000 * parse_duration_s(text)
    except Malformed:
        raise Malformed(
            f"since: {text[:40]!r} is not a time. Examples: 10m, 2026-05-01T03:00:00Z"
        ) from None


def _decode[T](body: bytes, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(body, type=kind)
    except (ValueError, RecursionError) as error:
        raise Malformed(f"invalid JSON body: {str(error)[:200]}") from None
