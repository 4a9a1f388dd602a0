"""The settings that map a service to an AWS resource. No I/O."""

import re
from collections.abc import Hashable, Mapping, Sequence
from typing import ClassVar, Literal

from engine.core.types import Action, RestartService
from engine.integrations.aws.model import TITLES, Key, Kind
from engine.integrations.aws.operations import Call, Region
from engine.observe.changes.model import Change
from engine.observe.platforms.base_binding import OrchestratorBinding, no_line
from engine.observe.platforms.names import check_name

REGION = re.compile(r"[a-z]{2,4}(-[a-z]{3,12}){1,3}-\d{1,2}")
PROFILE = re.compile(r"(\w[ -~]{0,199})?")
_NAME = re.compile(r"[ -~]{1,512}")
_SERVICE = re.compile(r"[\w-]{1,255}/[\w-]{1,255}")


class AwsResource(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="aws"):
    """A resource of an AWS account, as ``connect --aws`` writes it."""

    is_in_cluster: ClassVar[bool] = True
    is_in_cloud: ClassVar[bool] = True
    uses_host_packages: ClassVar[bool] = False
    keeps_log: ClassVar[bool] = False
    has_named_replicas: ClassVar[bool] = True
    replaces_replicas: ClassVar[bool] = True

    region: str
    """The resource's region, such as ``eu-west-1``."""
    kind: Kind
    """The kind of resource."""
    name: str
    """``CLUSTER/SERVICE`` for ECS, the id of an API, and otherwise the resource's name."""
    profile: str = ""
    """The profile in ``~/.aws/config``. By default, the credentials come from AWS's standard chain."""
    account: str = ""
    """The id of the account. If it is set, credentials of any other account are refused."""

    def __post_init__(self) -> None:
        """Validate the names."""
        check_name("region", self.region, REGION, "eu-west-1")
        check_name("profile", self.profile, PROFILE, "prod")
        check_name(
            "name",
            self.name,
            *((_SERVICE, "shop/orders") if self.kind is Kind.ECS else (_NAME, "orders")),
        )

    @property
    def key(self) -> Key:
        return Key(self.kind, self.name)

    @property
    def location(self) -> Region:
        return Region(self.region, self.profile, self.account)

    @property
    def read_with(self) -> Hashable:
        return ("aws", self.location)

    @property
    def workload_key(self) -> tuple[str, str]:
        return f"aws:{self.profile}", f"aws-{self.region}/{self.kind}/{escaped(self.name)}"

    @property
    def restart_call(self) -> Call:
        """The call by which ECS replaces all tasks, as gradually as in any deployment."""
        cluster, _, service = self.name.partition("/")
        return Call(
            "ecs:UpdateService",
            {"cluster": cluster, "service": service, "forceNewDeployment": True},
        )

    def why_unsupported(self, action: Action) -> str:
        if not isinstance(action, RestartService):
            return "a release on AWS is undone through the change log"
        return "" if self.kind is Kind.ECS else f"the {TITLES[self.kind]} is never restarted"

    def line_for(self, action: Action) -> str:
        why = self.why_unsupported(action)
        return no_line(why) if why else self.location.command(self.restart_call)

    @property
    def resume_line(self) -> str:
        return ""

    def revert_line(self, parts: Sequence[Change]) -> str:
        return " && ".join(filter(None, (it.undo_command for it in parts)))

    @classmethod
    def replica_line(cls, verb: Literal["restart", "stop", "start"], replica: str) -> str:
        return (
            f"stop the task {replica}, which ECS replaces"
            if verb == "restart"
            else no_line(NO_DRAIN)
        )


NO_DRAIN = "ECS replaces a stopped task, so a task cannot stay out of rotation"


def by_region(bindings: Mapping[str, AwsResource]) -> dict[Region, dict[Key, str]]:
    """Return the service of each resource, by region."""
    found: dict[Region, dict[Key, str]] = {}
    for service, it in bindings.items():
        found.setdefault(it.location, {})[it.key] = service
    return found


def escaped(name: str) -> str:
    """Spell a name with only the characters that the ledger allows in a workload's name."""
    return re.sub(
        r"[^a-z0-9-]",
        lambda it: f".{it[0].lower()}" if it[0].isalpha() else f".{ord(it[0]):x}",
        name,
    )


def unescaped(text: str) -> str:
    """Reverse ``escaped``."""
    return re.sub(
        r"\.(?:([a-z])|([2-7][0-9a-f]))",
        lambda it: it[1].upper() if it[1] else chr(int(it[2], 16)),
        text,
    )
