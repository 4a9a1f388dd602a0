"""The ``[[aws]]`` settings, which select the resources to monitor. No I/O."""

from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import Annotated, ClassVar, Literal

import msgspec

from engine.core.codec import digest_of, encode
from engine.integrations.aws.binding import PROFILE, REGION, AwsResource, unescaped
from engine.integrations.aws.model import IGNORE_TAG, OWN_STACK_TAG, Key, Kind, Listed
from engine.integrations.aws.operations import Region
from engine.integrations.aws.reader import CallFailure
from engine.integrations.aws.resources.owners import Owners
from engine.observe.fleet.manifest import WatchedNamespace

Texts = Annotated[
    tuple[Annotated[str, msgspec.Meta(max_length=400)], ...], msgspec.Meta(max_length=64)
]


class AwsConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """An AWS region whose new resources are monitored and whose deleted ones are dropped."""

    platform: ClassVar[str] = "aws"

    region: str
    """The region, such as ``eu-west-1``."""
    profile: str = ""
    """The profile in ``~/.aws/config``. By default, the credentials come from AWS's standard chain."""
    tags: Texts = ()
    """Tags of the form ``KEY`` or ``KEY=VALUE``. A new resource must have all of them."""
    stacks: Texts = ()
    """Names of CloudFormation stacks, in which ``*`` matches any text. If there are any, a new resource must belong to one, or to a stack that is nested in one."""
    exclude_names: Texts = ()
    """Names of resources that are not added, such as ``preview-*``."""
    mode: Literal["observe", "policy"] = "observe"
    """The mode in which a new resource starts: ``observe`` only reports fixes, and ``policy`` applies ``[automation]``."""
    account: str = ""
    """The id of the account. If it is set, credentials of any other account are refused."""

    def __post_init__(self) -> None:
        """Validate the region, the profile and the tags."""
        if not REGION.fullmatch(self.region):
            raise ValueError(f"{self.region[:40]!r} is not an AWS region. Use one like eu-west-1")
        if not PROFILE.fullmatch(self.profile):
            raise ValueError(
                f"{self.profile[:40]!r} is not a profile. `aws configure list-profiles` lists them"
            )
        for tag in self.tags:
            if not tag.partition("=")[0]:
                raise ValueError(
                    f"the tag {tag!r} has no key. Use KEY or KEY=VALUE, such as env=prod"
                )

    @property
    def location(self) -> Region:
        return Region(self.region, self.profile, self.account)

    @property
    def digest(self) -> str:
        """A hash of the profile and the selectors, by which the ledger pins these settings."""
        pinned = (self.account, self.profile, self.tags, self.stacks, self.exclude_names)
        return digest_of("aws", encode(pinned)).hex()[:16]

    @property
    def watched(self) -> tuple[WatchedNamespace, ...]:
        """The entry of the fleet manifest for this region."""
        return (WatchedNamespace(f"aws-{self.region}", self.digest, self.mode == "policy"),)

    def binding(self, key: Key) -> AwsResource:
        return AwsResource(self.region, key.kind, key.name, self.profile, self.account)

    def binding_at(self, workload: str) -> AwsResource | None:
        """Return the resource settings for a workload's path, or None if it is in another region."""
        try:
            _, kind, name = workload.split("/")
            binding = self.binding(Key(Kind(kind), unescaped(name)))
        except ValueError:
            return None
        return binding if binding.workload_key[1] == workload else None

    def covers(self, binding: object) -> bool:
        return isinstance(binding, AwsResource) and binding.location == self.location

    def names_stack(self, names: Sequence[str]) -> bool:
        """Check whether ``stacks`` matches a stack's name or that of an enclosing stack."""
        return any(fnmatchcase(name, pattern) for name in names for pattern in self.stacks)

    def stack_failure(self, owners: Owners) -> CallFailure | None:
        """Return why the members of one of ``stacks`` are unknown, or None."""
        for names, failure in owners.unread.items() if self.stacks else ():
            if not names or self.names_stack(names):
                return failure
        return None

    def selects(self, resource: Listed) -> bool:
        """Check whether a resource is to be monitored. Tags that cannot be read match nothing."""
        tags, wanted = resource.tags or {}, (it.partition("=") for it in self.tags)
        return (
            resource.key.name.isascii()
            and tags.get(IGNORE_TAG) != "true"
            and tags.get(OWN_STACK_TAG) in (None, "Watched")  # The latter is the emulator's sample.
            and all(key in tags and (not sign or tags[key] == value) for key, sign, value in wanted)
            and (not self.stacks or self.names_stack(resource.stacks))
            and not any(fnmatchcase(resource.label, it) for it in self.exclude_names)
        )
