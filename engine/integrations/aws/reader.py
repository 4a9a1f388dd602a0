"""The interface through which the readers call AWS, and the reasons why a call can fail. No I/O."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, NamedTuple

from engine.core.limitation import Limitation
from engine.integrations.aws.model import Key
from engine.integrations.aws.operations import Json, Region, iam_action

OVER_BUDGET, TOO_LONG, UNEXPECTED = "OverBudget", "ListTooLong", "UnexpectedResponse"
_MISSING = re.compile(r"NotFound|NoSuchEntity|NonExistent|DoesNotExist")
_DENIED = re.compile(r"AccessDenied|UnauthorizedOperation|AuthorizationError|Forbidden")
_THROTTLED = re.compile(r"Throttl|TooManyRequests|LimitExceeded")
_LOGIN = re.compile(
    r"Expired|SSO|TokenRetrieval|Credential|ClientTokenId|UnrecognizedClient|AuthFailure|Signature"
    r"|ProfileNotFound|Login"
)
_INVALID = re.compile(r"Invalid|Validation|ClientException|Conflict|InUse")
_UNREACHABLE = re.compile(r"Connect|Timeout|SSLError")


class CallFailure(NamedTuple):
    """Why a call has no response."""

    operation: str
    code: str
    message: str = ""

    @property
    def is_missing(self) -> bool:
        """Whether the resource does not exist."""
        return bool(_MISSING.search(self.code)) and not self.is_login

    @property
    def is_login(self) -> bool:
        """Whether the credentials are missing, invalid or expired, so that no call can work."""
        return bool(_LOGIN.search(self.code))

    @property
    def is_unreachable(self) -> bool:
        """Whether no response has arrived, so that a request may or may not have had its effect."""
        return bool(_UNREACHABLE.search(self.code))

    @property
    def is_rejected(self) -> bool:
        """Whether the call has certainly had no effect."""
        return (
            bool(self.permission or _INVALID.search(self.code))
            or self.is_login
            or self.is_throttled
            or self.is_missing
        )

    @property
    def is_throttled(self) -> bool:
        return bool(_THROTTLED.search(self.code))

    @property
    def permission(self) -> str:
        """The IAM action that was denied, or an empty string."""
        return iam_action(self.operation) if _DENIED.search(self.code) else ""

    def limitation(self, region: Region) -> Limitation:
        """Return the problem and the next step."""
        if self.is_login:
            option = f" --profile {region.profile}" if region.profile else ""
            return Limitation(
                f"There are no valid AWS credentials ({self.message or self.code}).",
                f"Run `aws sso login{option}` or `aws configure{option}`, or choose another profile.",
            )
        if self.permission:
            return Limitation(
                f"AWS has denied {self.permission}.",
                "`connect --aws --print-permissions` prints the policy.",
            )
        if self.is_throttled:
            return Limitation(f"AWS has throttled {self.operation}.", "Try again in a minute.")
        if self.code == OVER_BUDGET:
            return Limitation(
                f"Further calls of {self.operation} would exceed a tenth of its quota.",
                "Narrow the scope to a tag or a stack.",
            )
        if self.is_unreachable:
            return Limitation(
                f"{region.label} does not respond ({self.code}).",
                "Check the network and any proxy.",
            )
        return Limitation(
            f"{self.operation} has failed ({self.code}: {self.message}).",
            "To try again, run `inspect --aws`.",
        )


class CallFailedError(Exception):
    """A call without which a resource cannot be described has failed."""

    def __init__(self, failure: CallFailure) -> None:
        super().__init__(f"{failure.operation}: {failure.code}")
        self.failure = failure


@dataclass(frozen=True)
class Reader:
    """The access to one region during one poll."""

    fetch: Callable[[str, Json, Sequence[Key], bool], Json | CallFailure]
    """Returns all pages of a response. It also gets the call's resources, and whether any is a suspect."""
    region: Region
    now_ms: int
    suspects: frozenset[Key] = frozenset()
    """The resources that are read in full detail, because something fails."""
    is_for_vote: bool = False
    """Whether only the target of a fix is wanted, and nothing about the rest of the region."""
    failures: list[CallFailure] = field(default_factory=list[CallFailure])
    subjects: Sequence[Key] = ()
    max_age_s: Callable[[str], float] = field(default=lambda _: 0.0)
    """Returns how old a response of an operation may be while its resource is healthy."""

    def about(self, *keys: Key) -> Reader:
        """Return a reader whose calls concern these resources."""
        return replace(self, subjects=keys)

    def get(self, operation: str, **parameters: object) -> Json:
        """Return a response, or raise ``CallFailedError``."""
        is_urgent = not self.suspects.isdisjoint(self.subjects)
        found = self.fetch(operation, parameters, self.subjects, is_urgent)
        if isinstance(found, CallFailure):
            self.failures.extend(() if found.is_missing else (found,))
            raise CallFailedError(found)
        return found

    def optional(self, operation: str, **parameters: object) -> Json | None:
        """Return a response, or None after adding the reason to ``failures``."""
        try:
            return self.get(operation, **parameters)
        except CallFailedError:
            return None

    def items(self, operation: str, name: str, /, **parameters: object) -> list[Any]:
        """Return the list ``name`` of a response, or raise ``CallFailedError``."""
        return list(self.get(operation, **parameters).get(name) or ())

    def known_items(self, operation: str, name: str, /, **parameters: object) -> list[Any]:
        """Return the list ``name`` of a response. It is also empty if the call fails."""
        return list((self.optional(operation, **parameters) or {}).get(name) or ())


def batches[T](items: Sequence[T], size: int) -> Iterator[list[T]]:
    """Yield ``items`` in lists of at most ``size``."""
    return (list(items[at : at + size]) for at in range(0, len(items), size))


def unix_ms(at: datetime | str | None) -> int:
    """Convert a time of a response, which Lambda gives as text. Return 0 if there is none."""
    if not at:
        return 0
    return round(1_000 * (datetime.fromisoformat(at) if isinstance(at, str) else at).timestamp())


def last_part(arn: str) -> str:
    """Return the text after the last slash."""
    return arn.rpartition("/")[2]
