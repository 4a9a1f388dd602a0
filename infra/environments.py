"""The deployment environments, as immutable values that are validated on creation.

Project-level choices are defined here: sizes, budgets, approvals and protection. The user's
account and region are in the settings or in ``infra/accounts.toml``. The target is thus fixed in a
file, and a typo cannot select a wrong one.
"""

import re
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path
from typing import Literal

import msgspec

from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml
from engine.llm.settings import LlmConfig as LlmWorkerConfig
from infra.account_facts import AccountFacts
from infra.models import DEFAULT_MODELS, BedrockModelIds
from infra.placement import Placement, ResourceSizes, place_agents

ACCOUNTS_FILE = Path(__file__).with_name("accounts.toml")
SWARM_SETTINGS_DIR = Path(__file__).resolve().parents[1] / "assets" / "watched"
"""Has a directory per environment with the swarm's settings: monitored services, actions and LLMs."""
SETTINGS_NAME = "swarm.toml"
LOCAL_ACCOUNT = "123456789012"
"""The emulator's account ID. AWS reserves this number for documentation."""
MAX_BAKE_S = 24 * 3600

_ACCOUNT = re.compile(r"[0-9]{12}")
_REGION = re.compile(r"[a-z]{2}(-[a-z]+)+-[0-9]")
_REPOSITORY = re.compile(
    r"[A-Za-z0-9-]{1,39}/[A-Za-z0-9._-]{1,100}|[A-Za-z0-9-]{1,39}@[0-9]+/[A-Za-z0-9._-]{1,100}@[0-9]+"
)
_EMAIL_ADDRESS = re.compile(r"[^@\s]+@[^@\s]+\.[^@\s]+")
_OPERATOR_NAME = re.compile(r"(?!actuator$|probe$)[a-z][a-z0-9_]{0,31}")
"""Operator names have no hyphen, because agent names contain one."""
_KEY = re.compile(r"[0-9a-f]{64}")


class DeployApprovalPolicy(StrEnum):
    """The approval required before a plan is applied."""

    NONE = "none"
    """No approval, for disposable environments."""
    PLAN = "plan"
    """A user must give the digest of the displayed plan."""
    TYPED_NAME = "typed-name"
    """A user must give the plan's digest and also type the environment's name."""


class DataRemovalPolicy(StrEnum):
    """What happens to a resource's data when the resource is removed from its stack."""

    DESTROY = "destroy"
    RETAIN = "retain"


class AccountSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The account settings of one environment: one table in ``accounts.toml``."""

    account: str = ""
    region: str = "us-east-1"
    repository: str = ""
    """The only GitHub repository whose workflow may deploy, or empty for none.

    Write ``owner/name`` or, preferably, ``owner@id/name@id``, which cannot be taken over.
    """
    alarm_address: str = ""
    """The email address for alarm and budget notifications. If empty, no email is sent."""
    guardrail: bool = False
    """Whether all Bedrock prompts and responses pass through a Bedrock guardrail."""
    knowledge_base: bool | Literal["s3-vectors"] = False
    """Whether to enable semantic runbook search.

    ``"s3-vectors"`` uses S3 Vectors, which is billed by usage. ``true`` uses an OpenSearch
    collection, which costs $350 a month even when idle.
    """
    bedrock_agents: bool = False
    """Whether investigations run in a Bedrock AgentCore harness, the successor of Bedrock Agents.

    The setting has no effect unless the swarm's settings have ``bedrock = true`` in ``[llm]``.
    """
    github_provider: bool | None = None
    """Whether this environment creates the GitHub OIDC provider.

    An account can have only one. If None, the account's first environment with a repository creates it.
    """
    api_log_role: bool | None = None
    """Whether this environment sets API Gateway's logging role.

    There is one such setting per account and region. If None, the first environment there sets it.
    """
    models: BedrockModelIds = DEFAULT_MODELS
    operators: dict[str, str] = {}
    """The initial operators of the swarm: each name with its public key in hexadecimal."""

    def objection(self) -> str:
        """Return the first validation error as ``field: problem``, or ``""`` if there is none."""
        for name, value, pattern, wanted in (
            ("account", self.account, _ACCOUNT, "twelve digits"),
            ("region", self.region, _REGION, "a region such as us-east-1"),
            ("repository", self.repository, _REPOSITORY, "owner/name"),
            ("alarm_address", self.alarm_address, _EMAIL_ADDRESS, "an e-mail address"),
        ):
            if value and not pattern.fullmatch(value):
                return f"{name}: {value!r} is not {wanted}"
        for name, key in self.operators.items():
            if not _OPERATOR_NAME.fullmatch(name) or not _KEY.fullmatch(key):
                return (
                    f"operators: {name} = {key!r} is invalid; expected a lowercase user "
                    "name and a public key of 64 hexadecimal digits"
                )
        return ""


@dataclass(frozen=True)
class Environment:
    """A target environment to which the swarm can be deployed."""

    name: str
    owner: AccountSettings
    emulated: bool
    """Whether the environment runs only in the local AWS emulator."""
    agents: int
    zone_letters: str
    """The letters of the region's availability zones to use, such as ``abc``."""
    must_survive_zone_loss: bool
    sizes: ResourceSizes
    budget_usd_per_month: int
    approval: DeployApprovalPolicy
    bake_s: int
    """How long alarms are watched after a deployment before it counts as good."""
    protected: bool
    """Whether stacks and tables have deletion protection."""
    removal: DataRemovalPolicy
    clean_tree_only: bool
    """Whether a deployment requires a working tree without uncommitted changes."""
    llm_worker: LlmWorkerConfig | None = None
    """The LLM worker's model settings, from the swarm's settings. None if no LLM is configured."""
    placement: Placement = field(init=False)
    is_single_task: bool = False
    user_settings: Path | None = None
    """The file that ``connect --aws`` has written. Without one, the settings are in ``SWARM_SETTINGS_DIR``."""
    staged_settings: Path | None = None
    """The directory with the copy of that file that is deployed."""
    profile: str = ""
    facts: AccountFacts = field(default_factory=AccountFacts)

    def __post_init__(self) -> None:
        """Validate the fields against each other, and compute the agents' placement.

        Raises:
            ValueError: The fields are inconsistent. The message names the environment.
        """
        if objection := self._objection():
            raise ValueError(f"environment {self.name}: {objection}")
        object.__setattr__(
            self, "placement", place_agents(self.agents, self.max_faulty, self.zones)
        )
        if self.must_survive_zone_loss and not self.placement.survives_zone_loss:
            raise ValueError(
                f"environment {self.name}: {self.agents} agents in {len(self.zones)} "
                f"zones lose their quorum of {self.placement.quorum} if the zone with the "
                "most agents fails"
            )

    def _objection(self) -> str:
        if not re.fullmatch(r"[a-z][a-z0-9]{1,11}", self.name):
            return "the name must be 2 to 12 lowercase letters and digits"
        if not self.owner.account:
            return "no account is set"
        if self.emulated != (self.owner.account == LOCAL_ACCOUNT):
            return f"the emulator, and only the emulator, must use account {LOCAL_ACCOUNT}"
        if not 0 <= self.bake_s <= MAX_BAKE_S:
            return f"the bake period must be 0 to {MAX_BAKE_S} s, not {self.bake_s} s"
        if self.budget_usd_per_month < 1:
            return "the budget must be at least one dollar"
        if self.protected and self.removal is DataRemovalPolicy.DESTROY:
            return "a protected environment must retain its data when a stack is deleted"
        if self.protected and self.approval is DeployApprovalPolicy.NONE:
            return "a protected environment must require approval"
        return self.owner.objection()

    @property
    def starts_emulator(self) -> bool:
        """Whether ``deploy`` runs the emulator itself, instead of using the one that the credentials select."""
        return self.emulated and not (self.user_settings or self.staged_settings)

    @property
    def settings_file(self) -> Path:
        """The settings with which the deployed engine runs."""
        return (self.staged_settings or SWARM_SETTINGS_DIR / self.name) / SETTINGS_NAME

    @property
    def llm_worker_has_guardrail(self) -> bool:
        """Whether to create a Bedrock guardrail for the LLM calls.

        This is true if the account settings ask for one and the LLM settings do not name an existing one.
        """
        llm_config = self.llm_worker
        return bool(
            self.owner.guardrail and llm_config and llm_config.bedrock and not llm_config.guardrail
        )

    @property
    def llm_worker_has_knowledge_base(self) -> bool:
        """Whether the LLM worker searches the knowledge base that this environment creates."""
        llm_config = self.llm_worker
        return bool(
            self.owner.knowledge_base
            and llm_config
            and llm_config.bedrock
            and not llm_config.knowledge_base
        )

    @property
    def has_harness(self) -> bool:
        """Whether to create an AgentCore harness for investigations.

        This is true if the account settings ask for one and the LLM settings do not name an existing one.
        """
        llm_config = self.llm_worker
        return bool(
            self.owner.bedrock_agents
            and llm_config
            and llm_config.bedrock
            and not llm_config.harness
        )

    @property
    def account(self) -> str:
        """The twelve-digit AWS account ID."""
        return self.owner.account

    @property
    def region(self) -> str:
        """The AWS region."""
        return self.owner.region

    @property
    def zones(self) -> tuple[str, ...]:
        """The full names of the availability zones in use."""
        return self.facts.network.zones or tuple(
            f"{self.region}{letter}" for letter in self.zone_letters
        )

    @property
    def max_faulty(self) -> int:
        """The number of faulty or malicious agents that this environment's swarm tolerates (f in PBFT)."""
        return (self.agents - 1) // 3


_SMALL = ResourceSizes(
    engine_cpu=512,
    engine_memory_mib=1024,
    agent_cpu=256,
    agent_memory_mib=512,
    kinesis_shards=1,
    nat_gateways=1,
    log_days=7,
)
_LARGE = ResourceSizes(
    engine_cpu=1024,
    engine_memory_mib=2048,
    agent_cpu=512,
    agent_memory_mib=1024,
    kinesis_shards=2,
    nat_gateways=4,
    log_days=365,
)

_SINGLE_TASK = replace(
    _SMALL, engine_memory_mib=2048, kinesis_shards=0, nat_gateways=0, log_days=30
)
NAMES = ("local", "dev", "staging", "prod", "small")
"""New names go last, because the position decides the tunnel's port."""


def load_environment(name: str, owners: dict[str, AccountSettings] | None = None) -> Environment:
    """Return the environment called ``name``.

    Args:
        name: One of ``NAMES``.
        owners: The account settings by environment. By default they are read from ``accounts.toml``.

    Raises:
        Malformed: The name is unknown, or ``accounts.toml`` has no account for it.
    """
    if name not in NAMES:
        raise Malformed(f"{name}: unknown environment; choose one of {', '.join(NAMES)}")
    if name == "local":
        return _local_environment()
    if owners is None:
        owners = read_account_settings(ACCOUNTS_FILE)
    owner = _resolve_account_settings(name, owners)
    if not owner.account:
        raise Malformed(
            f"{ACCOUNTS_FILE}: [{name}] account is not set. Enter the twelve digits of your "
            "AWS account ID."
        )
    try:
        return _aws_environment(name, owner)
    except ValueError as error:
        raise Malformed(f"{ACCOUNTS_FILE}: {error}") from None


def connected_environment(name: str, owner: AccountSettings) -> Environment:
    """Return the environment for the account that ``connect --aws`` has found, which may be an emulator's."""
    try:
        found = _aws_environment(name, owner, emulated=owner.account == LOCAL_ACCOUNT)
    except ValueError as error:
        raise Malformed(str(error)) from None
    return replace(found, bake_s=_local_environment().bake_s) if found.emulated else found


def _resolve_account_settings(name: str, owners: dict[str, AccountSettings]) -> AccountSettings:
    """Return the AWS account settings for the environment ``name``, with the defaults resolved.

    Resources that exist once per account are assigned to the account's first environment.
    """
    owner = owners.get(name, AccountSettings())
    earlier = [owners[it] for it in NAMES[: NAMES.index(name)] if it in owners]
    there = [it for it in earlier if it.account == owner.account]
    provider, log_role = owner.github_provider, owner.api_log_role
    if provider is None:
        provider = not any(it.repository and it.github_provider is not False for it in there)
    if log_role is None:
        log_role = not any(
            it.region == owner.region and it.api_log_role is not False for it in there
        )
    return msgspec.structs.replace(owner, github_provider=provider, api_log_role=log_role)


def read_account_settings(path: Path) -> dict[str, AccountSettings]:
    """Read each environment's account settings from a TOML file.

    Raises:
        Malformed: The file is unreadable or has an invalid value. The message gives the location.
    """
    try:
        owners = msgspec.convert(read_toml(path), dict[str, AccountSettings])
    except OSError as error:
        raise Malformed(f"{path}: {error.strerror}; restore the file from the repository") from None
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: {error}") from None
    for name, owner in owners.items():
        if name not in NAMES or name == "local":
            raise Malformed(f"{path}: [{name}]: not an environment that can have an AWS account")
        if objection := owner.objection():
            raise Malformed(f"{path}: [{name}] {objection}")
    return owners


def _local_environment() -> Environment:
    return Environment(
        name="local",
        owner=AccountSettings(
            account=LOCAL_ACCOUNT,
            region="us-east-1",
            repository="example/local",
            alarm_address="on-call@example.com",
            # These features are free in the emulator, so enable them to exercise them.
            guardrail=True,
            knowledge_base=True,
        ),
        emulated=True,
        agents=5,
        zone_letters="abc",
        must_survive_zone_loss=False,
        sizes=_SMALL,
        budget_usd_per_month=1,
        approval=DeployApprovalPolicy.NONE,
        # Allows two polls. The emulator evaluates an alarm only when a metric arrives.
        bake_s=2,
        protected=False,
        removal=DataRemovalPolicy.DESTROY,
        clean_tree_only=False,
    )


def _aws_environment(name: str, owner: AccountSettings, *, emulated: bool = False) -> Environment:
    if name == "small":
        if owner.knowledge_base:
            raise ValueError("small has no knowledge base. Remove knowledge_base, or deploy dev")
        return replace(
            _aws_environment("dev", owner, emulated=emulated),
            name=name,
            zone_letters="ab",
            sizes=_SINGLE_TASK,
            budget_usd_per_month=75,
            is_single_task=True,
        )
    if name == "dev":
        return Environment(
            name=name,
            owner=owner,
            emulated=emulated,
            agents=5,
            # Two of the five agents share a zone. If that zone fails, the swarm stalls until it is
            # back.
            zone_letters="abc",
            must_survive_zone_loss=False,
            sizes=_SMALL,
            budget_usd_per_month=400,
            approval=DeployApprovalPolicy.PLAN,
            bake_s=5 * 60,
            protected=False,
            removal=DataRemovalPolicy.DESTROY,
            clean_tree_only=False,
        )
    prod = name == "prod"
    return Environment(
        name=name,
        owner=owner,
        emulated=emulated,
        # n = 10, f = 3, quorum 7: four zones hold 3, 3, 2, 2, so any one may be lost.
        agents=10,
        zone_letters="abcd",
        must_survive_zone_loss=True,
        sizes=_LARGE,
        budget_usd_per_month=1500 if prod else 1200,
        approval=DeployApprovalPolicy.TYPED_NAME if prod else DeployApprovalPolicy.PLAN,
        bake_s=(30 if prod else 15) * 60,
        protected=prod,
        removal=DataRemovalPolicy.RETAIN if prod else DataRemovalPolicy.DESTROY,
        clean_tree_only=True,
    )
