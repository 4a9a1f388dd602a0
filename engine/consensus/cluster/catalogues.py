"""Action catalogues: the allowed actions and the format version of the state machine. No I/O.

A cluster is bootstrapped with one of these catalogues, and its genesis pins the digest. It keeps
that catalogue until an operator applies another one with ``CatalogueUpgraded`` (``docs/adr/0004``). A log is
therefore always replayed under the rules that were in effect when it was written.
"""

import msgspec

from engine.core.codec import Malformed, decode, digest_of, encode
from engine.core.types import Digest, GenericAction, RiskLevel, Value


class ParameterRule(msgspec.Struct, frozen=True, omit_defaults=True):
    """The allowed values of one parameter of a generic action: a number in a range, or a plain name."""

    name: str
    minimum: int = 0
    maximum: int = 0
    is_name: bool = False


class ActionRule(msgspec.Struct, frozen=True, omit_defaults=True):
    """The risk and the undo of one kind of action."""

    action: str
    risk: RiskLevel
    risk_if_stateful: RiskLevel
    undo: str
    """The name of the action that undoes this one, or explicitly ``none``."""
    proposable: bool
    """Whether a plan may propose this action. ``deploy`` is allowed only as an undo."""
    target: str = ""
    """The kind of object on which a generic action acts. Empty for an action with its own type."""
    parameters: tuple[ParameterRule, ...] = ()
    always_asks: bool = False
    """Whether the action needs approval whatever the policy."""


class Catalogue(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The actions that plans may contain, and the format version of the state machine."""

    format_version: int = msgspec.field(name="fold")
    """The format version.

    1: the rules of the first release. 2: fleet, catalogue and operators can change at run time. 3:
    an incident ends when the evidence that opened it clears; adds nodes and service lifecycle
    events. 4: the ledger records when agents observed an incident (``docs/adr/0007``). 5: generic
    actions and agreed attributes (``docs/adr/0008``).
    """
    rules: tuple[ActionRule, ...]
    max_actions: int = msgspec.field(name="most_actions", default=4)
    """Maximum number of actions in one plan. From format 5.3 on, it applies to each node."""
    revision: int = 0
    """The revision of the format. Each one adds types or changes how the state machine applies them.

    Revision 1 of format 4: the findings of direct checks, and the causes that they confirm.
    Revision 2: changes with their verdicts, and the guarded actions.
    Revision 3: declared incidents, severities, requested plans, devices and API clients.
    Revision 4: the incident of a manual action closes itself, and an earlier action can be undone.
    """

    @property
    def version(self) -> tuple[int, int]:
        """The catalogue's format version and revision. A higher version allows more ledger operations."""
        return (self.format_version, self.revision)

    @property
    def label(self) -> str:
        """The version as people see it, such as ``3`` or ``4.1``."""
        return (
            f"{self.format_version}.{self.revision}" if self.revision else str(self.format_version)
        )

    @property
    def is_outdated(self) -> bool:
        """Whether this format is older than the only one that this release writes."""
        return self.version < NEWEST.version

    def allows(self, kind: type[Value]) -> bool:
        """Check whether a ledger with this catalogue may contain values of the type ``kind``."""
        return self.version >= (kind.SINCE, kind.REVISION)

    @property
    def digest(self) -> Digest:
        """The catalogue's hash, by which a genesis or an epoch configuration refers to it."""
        if self.format_version == 1:
            return digest_of("catalogue", encode(self.rules), self.max_actions.to_bytes(2, "big"))
        return digest_of("catalogue", encode(self))

    def rule(self, action: str) -> ActionRule | None:
        """Return the catalogue entry (risk and undo) for the named action, or None if there is none."""
        return next((rule for rule in self.rules if rule.action == action), None)


RULES: tuple[ActionRule, ...] = (
    # At worst a stateless service loses its in-flight requests, which are already failing.
    ActionRule("restart-service", RiskLevel.LOW, RiskLevel.HIGH, undo="none", proposable=True),
    # A rollback is reversible, but it changes behaviour for all callers.
    ActionRule("roll-back", RiskLevel.MEDIUM, RiskLevel.HIGH, undo="deploy", proposable=True),
    ActionRule("deploy", RiskLevel.MEDIUM, RiskLevel.HIGH, undo="none", proposable=False),
)

PARAMETER_RULES: tuple[ActionRule, ...] = (
    # Restores the last good configuration, so it has the same risk as a rollback.
    ActionRule("settings", RiskLevel.MEDIUM, RiskLevel.HIGH, undo="settings", proposable=True),
    ActionRule("replicas", RiskLevel.LOW, RiskLevel.HIGH, undo="replicas", proposable=True),
    ActionRule("route", RiskLevel.MEDIUM, RiskLevel.HIGH, undo="route", proposable=True),
    # Enlarging a cache loses no data.
    ActionRule("cache-mb", RiskLevel.LOW, RiskLevel.MEDIUM, undo="cache-mb", proposable=True),
    ActionRule("retries", RiskLevel.LOW, RiskLevel.MEDIUM, undo="retries", proposable=True),
    # Load shedding: some customers are rejected for a while so that the others are served.
    ActionRule("admitted", RiskLevel.MEDIUM, RiskLevel.HIGH, undo="admitted", proposable=True),
    ActionRule("instance", RiskLevel.LOW, RiskLevel.HIGH, undo="instance", proposable=True),
    # One client's open transaction is rolled back, as if its connection had dropped.
    ActionRule("end-session", RiskLevel.MEDIUM, RiskLevel.MEDIUM, undo="none", proposable=True),
    # All cached data is lost, and all of it is requested again at once.
    ActionRule("flush-cache", RiskLevel.MEDIUM, RiskLevel.HIGH, undo="none", proposable=True),
)

GUARDED_RULES: tuple[ActionRule, ...] = (
    ActionRule("revert-change", RiskLevel.MEDIUM, RiskLevel.HIGH, "revert-change", proposable=True),
    # One client's transaction is rolled back, or it has to reconnect. The database keeps running.
    ActionRule("stop-query", RiskLevel.MEDIUM, RiskLevel.MEDIUM, "none", proposable=True),
    ActionRule(
        "close-idle-connections", RiskLevel.MEDIUM, RiskLevel.MEDIUM, "none", proposable=True
    ),
    ActionRule("restart-replica", RiskLevel.LOW, RiskLevel.HIGH, "none", proposable=True),
    ActionRule("drain-replica", RiskLevel.LOW, RiskLevel.HIGH, "drain-replica", proposable=True),
    ActionRule("start-service", RiskLevel.MEDIUM, RiskLevel.MEDIUM, "none", proposable=True),
    # Only files on the allow-list are deleted, so the risk is the same beside a database.
    ActionRule("free-disk-space", RiskLevel.MEDIUM, RiskLevel.MEDIUM, "none", proposable=True),
    ActionRule("reload-service", RiskLevel.LOW, RiskLevel.MEDIUM, "none", proposable=True),
    ActionRule("renew-certificate", RiskLevel.MEDIUM, RiskLevel.MEDIUM, "none", proposable=True),
    ActionRule("run-command", RiskLevel.MEDIUM, RiskLevel.HIGH, "run-command", proposable=True),
)

BLOCK_CLIENT, RESTART_EXHAUSTED = "block-client", "restart-exhausted"
GENERIC_RULES: tuple[ActionRule, ...] = (
    ActionRule(
        *(BLOCK_CLIENT, RiskLevel.MEDIUM, RiskLevel.MEDIUM, BLOCK_CLIENT),
        proposable=True,
        target="client",
        parameters=(ParameterRule("seconds", 60, 3_600),),
        always_asks=True,
    ),
    ActionRule(
        *(RESTART_EXHAUSTED, RiskLevel.MEDIUM, RiskLevel.HIGH, "none"),
        proposable=True,
        target="resource",
        always_asks=True,
    ),
)

DRAIN_INSTANCE = "drain-instance"
INSTANCE_RULES: tuple[ActionRule, ...] = (
    ActionRule(
        *(DRAIN_INSTANCE, RiskLevel.MEDIUM, RiskLevel.HIGH, DRAIN_INSTANCE),
        proposable=True,
        target="proxy",
        parameters=(
            ParameterRule("server", is_name=True),
            ParameterRule("weight", 1, 256),
            ParameterRule("was-down", 0, 1),
        ),
        always_asks=True,
    ),
)

RELEASED = (
    Catalogue(1, RULES),
    Catalogue(2, RULES),
    Catalogue(2, (*RULES, *PARAMETER_RULES)),
    Catalogue(3, (*RULES, *PARAMETER_RULES)),
    Catalogue(4, (*RULES, *PARAMETER_RULES)),
    Catalogue(4, (*RULES, *PARAMETER_RULES), revision=1),
    Catalogue(4, (*RULES, *PARAMETER_RULES, *GUARDED_RULES), revision=2),
    Catalogue(4, (*RULES, *PARAMETER_RULES, *GUARDED_RULES), revision=3),
    Catalogue(4, (*RULES, *PARAMETER_RULES, *GUARDED_RULES), revision=4),
    Catalogue(5, (*RULES, *PARAMETER_RULES, *GUARDED_RULES)),
    Catalogue(5, (*RULES, *PARAMETER_RULES, *GUARDED_RULES), revision=1),
    Catalogue(5, (*RULES, *PARAMETER_RULES, *GUARDED_RULES), revision=2),
    Catalogue(5, (*RULES, *PARAMETER_RULES, *GUARDED_RULES, *GENERIC_RULES), revision=2),
    Catalogue(
        5, (*RULES, *PARAMETER_RULES, *GUARDED_RULES, *GENERIC_RULES, *INSTANCE_RULES), revision=3
    ),
)
"""All catalogues that were ever released. Never change or remove one: clusters pin them."""
FIRST, SECOND, NEWEST = RELEASED[0], RELEASED[2], RELEASED[-1]
MAX_CATALOGUE_BYTES = 16 << 10


def genesis_catalogue(digest: bytes) -> Catalogue:
    """Return the built-in action catalogue with the hash ``digest``, which comes from a genesis.

    Raises:
        Malformed: The cluster was bootstrapped by a newer release.
    """
    for catalogue in RELEASED:
        if catalogue.digest == digest:
            return catalogue
    raise Malformed(
        "this cluster was bootstrapped by a newer release, with actions that this "
        "release does not support. Use the newer release."
    )


def decode_catalogue(data: bytes) -> Catalogue:
    """Decode and validate a catalogue that an operator submitted.

    Raises:
        Malformed: The data is not a catalogue, or the catalogue is inconsistent.
    """
    if len(data) > MAX_CATALOGUE_BYTES:
        raise Malformed(
            f"the action catalogue has {len(data)} bytes; the limit is {MAX_CATALOGUE_BYTES}"
        )
    catalogue = decode(data, Catalogue)
    names = [rule.action for rule in catalogue.rules]
    if len(set(names)) != len(names) or not names:
        raise Malformed("the action catalogue is empty or lists an action twice")
    if any(rule.undo not in {"none", *names} for rule in catalogue.rules):
        raise Malformed("the action catalogue refers to an undo action that it does not list")
    is_generic = any(it.target or it.parameters or it.always_asks for it in catalogue.rules)
    if is_generic and not catalogue.allows(GenericAction):
        raise Malformed("the action catalogue has rules that need format 5")
    return catalogue


def require_supported_format(catalogue: Catalogue) -> None:
    """Check that this release supports the catalogue's format version.

    Raises:
        Malformed: The format belongs to a newer release.
    """
    known = [it.revision for it in RELEASED if it.format_version == catalogue.format_version]
    if known and catalogue.revision not in known:
        raise Malformed(
            f"this release does not support ledger format {catalogue.label}. Install a later release"
        )
    if not known:
        raise Malformed(
            f"the cluster uses format {catalogue.format_version}, but this release supports only "
            f"formats up to {NEWEST.format_version}. Restart with a newer release, which will "
            "continue from the same ledger entry."
        )
