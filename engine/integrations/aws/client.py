"""Sends single requests with boto3, which is imported at the first one."""

import re
import threading
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from engine.core.aws.stacks import LIST_MEMBERS, MEMBER_TYPES
from engine.core.redaction import redact_example
from engine.integrations.aws.budget import BudgetedCalls, Share
from engine.integrations.aws.definition_copies import original_of, register_call, tag_call
from engine.integrations.aws.model import Key
from engine.integrations.aws.operations import FIXES, READS, Call, Json, Region, call_identity
from engine.integrations.aws.reader import UNEXPECTED, CallFailure, Reader, last_part
from engine.observe.host import clock
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.platforms.parse_errors import PARSE_ERRORS

MAX_MESSAGE_CHARS = 160
_PREFIX = re.compile(r"^(An error occurred .*? operation( \(.*?\))?|Error loading SSO Token): ")
_UNUSED = frozenset(
    {
        "ResponseMetadata",
        "UserData",
        "command",
        "entryPoint",
        "dockerLabels",
        "HttpHeaderConfig",
        "QueryStringConfig",
        *("RequestParameters", "requestParameters", "RequestTemplates", "requestTemplates"),
        *("TemplateDescription", "StackStatusReason", "ResourceStatusReason"),
    }
)
"""Fields that no reader needs, and that can contain secrets."""


class RegionClient:
    """The connections to one region. Any thread may use them."""

    def __init__(self, region: Region) -> None:
        self.region = region
        self._session: Any = None
        self._clients: dict[str, Any] = {}
        self._lock = threading.Lock()
        self._is_verified = False

    def read(self, operation: str, parameters: Json) -> Json | CallFailure:
        """Request one page of a reading operation."""
        assert operation in READS, "the printed policy covers only the listed operations"
        if not operation.startswith("cloudformation:"):
            return self._read(operation, parameters)
        try:
            return self._read_stacks(operation, parameters)
        except NotRecordedError:
            return {}

    @reading("aws.call", key=lambda _, operation, parameters: call_identity(operation, parameters))
    def _read(self, operation: str, parameters: Json) -> Json | CallFailure:
        found = self._other_account() or self._send(operation, parameters)
        return found if isinstance(found, CallFailure) else _cleaned(found)

    @reading(
        "aws.stacks",
        key=lambda _, operation, parameters: call_identity(operation, parameters),
        is_optional=True,
    )
    def _read_stacks(self, operation: str, parameters: Json) -> Json | CallFailure:
        found = self._read(operation, parameters)
        if isinstance(found, CallFailure) or operation != LIST_MEMBERS:
            return found
        # The id of any other type, such as a custom resource, can be a secret.
        rows = found.get("StackResourceSummaries", ())
        known = [row for row in rows if row["ResourceType"] in MEMBER_TYPES]
        return {**found, "StackResourceSummaries": known}

    def write(self, call: Call) -> Json | CallFailure:
        """Make one call of a fix."""
        if call.operation not in FIXES:
            return CallFailure(call.operation, "NotAFix", "only a person may run it")
        self._is_verified = False  # Refreshed credentials can belong to another account.
        return self._other_account() or self._send(call.operation, call.parameters)

    def active_definition(self, name: str) -> str | CallFailure:
        """Return ``name``, or the name of a new copy if that task definition is deregistered."""
        wanted = {"taskDefinition": name, "include": ["TAGS"]}
        found = self._other_account() or self._send("ecs:DescribeTaskDefinition", wanted)
        if isinstance(found, CallFailure):
            return found
        if found["taskDefinition"].get("status", "ACTIVE") == "ACTIVE":
            return name
        if isinstance(copy := self.write(register_call(found)), CallFailure):
            return copy
        arn = copy["taskDefinition"]["taskDefinitionArn"]
        tagged = self.write(tag_call(original_of(name, found), arn))
        if isinstance(tagged, CallFailure):
            left = f"{tagged.code}; the copy {last_part(arn)} stays registered"
            return CallFailure(tagged.operation, "NotTagged", left)
        return last_part(arn)

    def _other_account(self) -> CallFailure | None:
        """Return a failure unless the credentials belong to the pinned account."""
        if self._is_verified or not self.region.account:
            return None
        found = self._send("sts:GetCallerIdentity", {})
        if isinstance(found, CallFailure):
            return found
        if found["Account"] != self.region.account:
            reason = f"they belong to account {found['Account']}, and the settings to {self.region.account}"
            return CallFailure("sts:GetCallerIdentity", "LoginFailed", reason)
        self._is_verified = True
        return None

    def _send(self, operation: str, parameters: Json) -> Json | CallFailure:
        from botocore import xform_name
        from botocore.parsers import ResponseParserError

        from engine.core.aws.clients import AWS_ERRORS, error_code

        service, _, name = operation.partition(":")
        try:
            found: Json = getattr(self._client(service), xform_name(name))(**parameters)
        except AWS_ERRORS as error:
            message = redact_example(_PREFIX.sub("", str(error)))[:MAX_MESSAGE_CHARS]
            # A denied AssumeRole is no missing permission for this call, but a failed login.
            is_login = getattr(error, "operation_name", name) != name
            failure = CallFailure(
                operation, "LoginFailed" if is_login else error_code(error), message
            )
            if failure.is_login:  # A new session reads the credentials again.
                with self._lock:
                    self._session, self._clients, self._is_verified = None, {}, False
            return failure
        except (*PARSE_ERRORS, ResponseParserError) as error:
            reason = redact_example(f"check the endpoint and any proxy; {error}")
            return CallFailure(operation, UNEXPECTED, reason[:MAX_MESSAGE_CHARS])
        # botocore turns a proxy's page into an empty response.
        if (
            "html"
            in found.get("ResponseMetadata", {}).get("HTTPHeaders", {}).get("content-type", "")
            and len(found) == 1
        ):
            return CallFailure(operation, UNEXPECTED, "the response is a web page")
        return found

    def _client(self, service: str) -> Any:  # noqa: ANN401 - boto3 has no static types.
        from engine.core.aws.clients import client_config, new_session

        with self._lock:
            if service not in self._clients:
                self._session = self._session or new_session(self.region.profile, self.region.name)
                # A retry would escape the budget, and could repeat a fix.
                self._clients[service] = self._session.client(
                    service, config=client_config(attempts=1)
                )
            return self._clients[service]


class RegionAccess:
    """The reading calls of this process to one region, within its share of the quotas."""

    def __init__(self, region: Region, share: Share) -> None:
        self.client = RegionClient(region)
        self.calls = BudgetedCalls(self.client.read, clock, share)

    def begin_poll(self, fresh: Collection[Key] = (), *, is_for_vote: bool = False) -> Reader:
        """Return the reader of a new poll, which reuses no earlier response about ``fresh``."""

        def fetch(
            operation: str, parameters: Json, subjects: Sequence[Key], is_urgent: bool
        ) -> Json | CallFailure:
            is_fresh = any(it in fresh for it in subjects)
            return self.calls.read(operation, parameters, is_urgent=is_urgent, is_fresh=is_fresh)

        self.calls.begin_poll()
        now_ms = clock.time_ns() // 1_000_000
        return Reader(
            fetch,
            self.client.region,
            now_ms,
            frozenset(fresh),
            is_for_vote,
            max_age_s=self.calls.max_age_s,
        )


def _cleaned(value: Any) -> Any:  # noqa: ANN401 - Any part of a response.
    """Drop the unused fields."""
    if isinstance(value, list):
        return [_cleaned(it) for it in value]
    if not isinstance(value, Mapping):
        return value
    return {name: _cleaned(it) for name, it in value.items() if name not in _UNUSED}
