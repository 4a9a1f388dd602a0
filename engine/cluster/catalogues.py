"""Catalogues: which repairs there may be, and by which fold the council counts what is ordered (pure).

A cluster is founded with one of those below, which its genesis pins by digest, and goes on with it for
as long as its operators want. They order another one in with ``Upgraded`` (``docs/adr/0004``). So a log
is folded for ever as it was when it was written.
"""

import msgspec

from engine.codec import Malformed, decode, digest_of, encode
from engine.vocabulary import Digest, Risk


class Rule(msgspec.Struct, frozen=True):
    """What the catalogue says of one kind of action."""

    action: str
    risk: Risk
    risk_if_stateful: Risk
    undo: str
    """Which action undoes it, or ``none``: declared, never just absent."""
    proposable: bool
    """Whether a plan may start with it; ``deploy`` exists as an undo only."""


class Catalogue(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The typed repairs that plans may consist of, and the number of the fold that judges them."""

    fold: int
    """1: as the first release counted. 2: fleet, catalogue and people change while it runs. 3: an
    incident is over when what showed it says so; places, and what became of a service's runs.
    4: the ledger records when agents observed an incident (``docs/adr/0007``)."""
    rules: tuple[Rule, ...]
    most_actions: int = 4
    """In one plan."""

    @property
    def digest(self) -> Digest:
        """What a genesis or a charter pins."""
        if self.fold == 1:
            return digest_of("catalogue", encode(self.rules), self.most_actions.to_bytes(2, "big"))
        return digest_of("catalogue", encode(self))

    def rule(self, action: str) -> Rule | None:
        """What it says of the action with this name; None where there is no such repair."""
        return next((rule for rule in self.rules if rule.action == action), None)


RULES: tuple[Rule, ...] = (
    # A stateless service loses requests in flight at worst, and those are failing already.
    Rule("restart-service", Risk.LOW, Risk.HIGH, undo="none", proposable=True),
    # Another release goes live: reversible, but it changes behaviour for all callers.
    Rule("roll-back", Risk.MEDIUM, Risk.HIGH, undo="deploy", proposable=True),
    Rule("deploy", Risk.MEDIUM, Risk.HIGH, undo="none", proposable=False),
)

TURNED: tuple[Rule, ...] = (
    # The last good configuration goes live again: as a release that is rolled back.
    Rule("settings", Risk.MEDIUM, Risk.HIGH, undo="settings", proposable=True),
    Rule("replicas", Risk.LOW, Risk.HIGH, undo="replicas", proposable=True),
    Rule("route", Risk.MEDIUM, Risk.HIGH, undo="route", proposable=True),
    # A cache that may hold more loses nothing.
    Rule("cache-mb", Risk.LOW, Risk.MEDIUM, undo="cache-mb", proposable=True),
    Rule("retries", Risk.LOW, Risk.MEDIUM, undo="retries", proposable=True),
    # Some customers are turned away, for a while, so that the others are served.
    Rule("admitted", Risk.MEDIUM, Risk.HIGH, undo="admitted", proposable=True),
    Rule("instance", Risk.LOW, Risk.HIGH, undo="instance", proposable=True),
    # One client's open transaction is rolled back, as if his connection had broken.
    Rule("end-session", Risk.MEDIUM, Risk.MEDIUM, undo="none", proposable=True),
    # What was in it is gone, and all of it is asked for again at once.
    Rule("flush-cache", Risk.MEDIUM, Risk.HIGH, undo="none", proposable=True),
)

RELEASED = (
    Catalogue(1, RULES),
    Catalogue(2, RULES),
    Catalogue(2, (*RULES, *TURNED)),
    Catalogue(3, (*RULES, *TURNED)),
    Catalogue(4, (*RULES, *TURNED)),
)
"""Every catalogue that clusters were ever founded with: none of them may change or go."""
FIRST, SECOND, NEWEST = RELEASED[0], RELEASED[2], RELEASED[-1]
MAX_CATALOGUE_BYTES = 16 << 10


def founding_catalogue(digest: bytes) -> Catalogue:
    """The catalogue that a genesis pins.

    Raises:
        Malformed: a later release founded the cluster.
    """
    for catalogue in RELEASED:
        if catalogue.digest == digest:
            return catalogue
    raise Malformed(
        "founded by a later release, with repairs that this one does not know; use that release"
    )


def ordered_catalogue(data: bytes) -> Catalogue:
    """The catalogue that an operator orders with its encoding ``data``.

    Raises:
        Malformed: it is none, or contradicts itself.
    """
    if len(data) > MAX_CATALOGUE_BYTES:
        raise Malformed(f"{len(data)} bytes; {MAX_CATALOGUE_BYTES} are allowed")
    catalogue = decode(data, Catalogue)
    names = [rule.action for rule in catalogue.rules]
    if len(set(names)) != len(names) or not names:
        raise Malformed("an action is listed twice, or none is")
    if any(rule.undo not in {"none", *names} for rule in catalogue.rules):
        raise Malformed("an action is undone by one that is not listed")
    return catalogue


def require_known(catalogue: Catalogue) -> None:
    """Refuse to count by rules that this program does not have.

    Raises:
        Malformed: a later release's rules are in force.
    """
    if not 1 <= catalogue.fold <= NEWEST.fold:
        raise Malformed(
            f"fold {catalogue.fold} is in force and this release knows {NEWEST.fold} at most; "
            "start it anew with a later release, and it goes on where it is"
        )
