"""The policy file: the swarm's autonomy, time limits and rate limits. The genesis pins it.

Later policy changes are stored in the epoch configuration (``engine.consensus.cluster.epoch_changes``).
"""

import json
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

import msgspec

from engine.core.codec import Malformed, decode, digest_of, encode
from engine.core.types import Digest, Policy, RiskLevel
from engine.migrations.settings import read_aliased_toml, standard_names


class Automation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The automation mode (observe, ask or auto) for each risk level."""

    low: Policy = Policy.AUTO
    """Whether low-risk fixes are only reported (``observe``), need approval (``ask``) or run automatically (``auto``).
    """
    medium: Policy = Policy.ASK
    """Whether medium-risk fixes are only reported (``observe``), need approval (``ask``) or run automatically
    (``auto``).
    """
    high: Policy = Policy.ASK
    """Whether high-risk fixes are only reported (``observe``), need approval (``ask``) or run automatically
    (``auto``).
    """

    def mode(self, risk: RiskLevel) -> Policy:
        """Return the mode for ``risk``."""
        return {RiskLevel.LOW: self.low, RiskLevel.MEDIUM: self.medium, RiskLevel.HIGH: self.high}[
            risk
        ]


def automation_for(mode: Policy, ceiling: Automation | None = None) -> Automation:
    """Return automation settings that use ``mode`` for every risk level.

    If an upper limit is given, the limit's mode is used wherever it is stricter.
    """
    ceiling = ceiling or Automation(Policy.AUTO, Policy.AUTO, Policy.AUTO)
    return Automation(*(it.stricter(mode) for it in (ceiling.low, ceiling.medium, ceiling.high)))


Count = Annotated[int, msgspec.Meta(ge=1, le=1_000)]
DurationMs = Annotated[int, msgspec.Meta(ge=100, le=24 * 3_600_000)]
"""A duration in milliseconds, from 0.1 seconds to one day."""


class Limits(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Limits on the number of actions."""

    attempts: Count = 4
    """Maximum number of remediation attempts in one incident before it is escalated."""
    repeats: Count = 1
    """Maximum number of times that one action may be tried on the same process instance in one incident."""
    actions_per_ten_minutes: Count = 8
    """The actuator's rate limit across all its actions. Further actions wait for an operator."""


SLOW_STEP_MS = 900_000
"""How long after its expiry a plan may continue if the actuator has reported a slow step of it."""


class PlanLifetimes(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How long a plan for a fix stays valid after the agents agree on it."""

    auto_ms: DurationMs = 60_000
    """The longest time for which a plan for an automatic fix may stay valid after an agent signs it."""
    ask_ms: DurationMs = 900_000
    """The longest time for which a plan that needs an operator's approval may stay valid."""
    undo_ms: DurationMs = 300_000
    """How long after an action the agents may trigger its undo. An operator can do so at any time."""

    def of(self, mode: Policy) -> int:
        """Return how long a plan stays valid, in ms, under the automation mode ``mode``."""
        return self.ask_ms if mode is Policy.ASK else self.auto_ms


class StepTimeouts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How long an agent waits for each step, by its own monotonic clock, before it submits ``StepTimedOut``."""

    corroborate_ms: DurationMs = 15_000
    """How long to wait for other agents to confirm an anomaly."""
    diagnose_ms: DurationMs = 10_000
    """How long to wait for the agents' diagnoses."""
    propose_ms: DurationMs = 5_000
    """How long to wait for a proposed plan."""
    assess_ms: DurationMs = 5_000
    """How long to wait for the agents to assess a proposed plan."""
    certify_ms: DurationMs = 8_000
    """The minimum time to wait for a quorum to sign a decided plan."""
    recover_ms: DurationMs = 30_000
    """How long to wait for the service to recover after an action."""


class EscalationConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How incidents that the swarm cannot fix are escalated. If both are set, command and webhook both run."""

    command: tuple[str, ...] = ()
    """Program and arguments, run without a shell. It receives one JSON object on standard input."""
    webhook: str = ""
    """URL that receives the incident as JSON by POST. It must use HTTPS, or HTTP on localhost."""
    within_ms: int = 10_000
    """How long the command or the webhook may take before it counts as failed."""

    def __post_init__(self) -> None:
        """Reject settings that would fail at the time of an escalation."""
        if self.command and not self.command[0]:
            raise ValueError("handover.command must start with a program")
        parts = urlsplit(self.webhook)
        near = parts.scheme == "http" and parts.hostname in {"127.0.0.1", "::1", "localhost"}
        if self.webhook and not (parts.hostname and (parts.scheme == "https" or near)):
            raise ValueError("handover.webhook must be an https URL, or an http URL on localhost")
        if not 0 < self.within_ms <= 60_000:
            raise ValueError("handover.within_ms must be between 1 and 60000")


class Rules(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The contents of the policy file."""

    automation: Automation = Automation()
    """Whether fixes of each risk level are only reported, need approval or run automatically."""
    limits: Limits = Limits()
    """The limits on the number of actions."""
    plan_ttl: PlanLifetimes = msgspec.field(name="spans", default=PlanLifetimes())
    """How long a plan for a fix stays valid after the agents agree on it."""
    timeouts: StepTimeouts = msgspec.field(name="patience", default=StepTimeouts())
    """How long an agent waits for each step of an incident."""
    handover: EscalationConfig = EscalationConfig()
    """The command or webhook that receives escalated incidents."""

    @property
    def digest(self) -> Digest:
        """The policy's hash, which the cluster's initial configuration and every quorum certificate include."""
        return digest_of("policy", self.encoded)

    @property
    def encoded(self) -> bytes:
        """The canonical bytes that are signed and hashed."""
        return encode(self)

    @property
    def ordered(self) -> Rules:
        """The part of the policy that may be stored in the log: everything except the escalation settings."""
        return msgspec.structs.replace(self, handover=EscalationConfig())

    def in_words(self) -> str:
        """Return the modes as text, such as ``low auto, medium ask, high ask``."""
        modes = self.automation
        return f"low {modes.low}, medium {modes.medium}, high {modes.high}"


def policy_tables(rules: Rules) -> dict[str, dict[str, object]]:
    """Return the values of ``rules`` by table, with the names that a policy file has."""
    names = standard_names("policy")[()]
    tables: dict[str, dict[str, object]] = msgspec.to_builtins(rules)
    return {names.get(name, name): values for name, values in tables.items()}


def describe_policy_changes(before: Rules, after: Rules) -> tuple[str, ...]:
    """Describe each changed setting, such as ``automation.medium auto (was ask)``. Ignore escalation."""
    old, new = policy_tables(before.ordered), policy_tables(after.ordered)
    return tuple(
        f"{section}.{name} {value} (was {old[section][name]})"
        for section, values in new.items()
        for name, value in values.items()
        if value != old[section][name]
    )


DRILL_RULES = Rules(automation=Automation(low=Policy.AUTO, medium=Policy.AUTO, high=Policy.AUTO))
"""Policy for drills and for instances without a terminal: auto for all risk levels."""
DRY_RUN_RULES = Rules(
    automation=Automation(low=Policy.OBSERVE, medium=Policy.OBSERVE, high=Policy.OBSERVE)
)
"""Policy for a dry run: plans are reported, but nothing is changed."""


MAX_POLICY_BYTES = 2048
"""Size limit for a policy in the log, which keeps it forever. The largest valid one is about 400 bytes."""


def decode_rules(data: bytes) -> Rules:
    """Decode and validate the policy rules that an operator submitted.

    Escalation settings are rejected. A webhook URL is often a secret, which the log would keep
    forever, and only the owner of the engine's machine may choose a program to run there.

    Raises:
        Malformed: The data is not a policy, or includes escalation settings.
    """
    if len(data) > MAX_POLICY_BYTES:
        raise Malformed(f"the policy has {len(data)} bytes; the limit is {MAX_POLICY_BYTES}")
    rules = decode(data, Rules)
    if rules != rules.ordered:
        raise Malformed(
            "[handover] cannot be changed by a command, because escalation settings are not "
            "stored in the ledger"
        )
    return rules


def read_rules(path: Path, default_mode: Policy | None = None) -> Rules:
    """Read the policy rules from a TOML file. ``default_mode`` applies if it has no ``[automation]``.

    Raises:
        Malformed: The file is missing or invalid. The message gives the file, the location and the fix.
    """
    try:
        file = read_aliased_toml(path, "policy")
    except OSError as error:
        raise Malformed(f"{path}: cannot read the policy: {error.strerror}") from None
    try:
        rules = msgspec.convert(file.tables, Rules)
    except msgspec.ValidationError as error:
        raise Malformed(
            f"{path}: {file.as_written(error)}; modes are observe, ask and auto"
        ) from None
    if default_mode is None or "automation" in file.tables:
        return rules
    return msgspec.structs.replace(rules, automation=automation_for(default_mode))


def write_rules(rules: Rules, path: Path) -> None:
    """Write ``rules`` as TOML that ``read_rules`` reads back as the same value."""
    lines: list[str] = []
    for section, values in policy_tables(rules).items():
        lines.append(f"[{section}]")
        # Strings, numbers and lists of strings have the same syntax in TOML and JSON.
        lines += [f"{k} = {json.dumps(v, ensure_ascii=False)}" for k, v in values.items()]
        lines.append("")
    path.write_text("\n".join(lines))
