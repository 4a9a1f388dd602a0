"""A headline names a bad release, admits an unknown cause, and does not contradict a recovery."""

from msgspec.structs import replace

from engine.consensus.cluster.fleet_manifest import EXTERNAL_CALLER
from engine.core.types import FaultKind
from engine.notify.summary.formatting import headline
from engine.notify.summary.model import IncidentSummary, PrecedingChange, SuspectedCause, UserImpact

OPEN = IncidentSummary("shop/orders#1", "open", "orders")


def test_a_bad_release_is_named_with_its_version() -> None:
    summary = replace(
        OPEN,
        suspects=(SuspectedCause("orders", FaultKind.BAD_DEPLOY, 950, is_sure=True),),
        changes=(PrecedingChange("orders", "", 1, is_release=True, old="1.0.0", new="1.2.0"),),
    )

    assert headline(summary) == "The new release of orders (1.2.0) returns errors (suspected)"


def test_an_unknown_cause_is_stated() -> None:
    assert headline(OPEN) == "Orders is unhealthy; cause unknown"
    assert headline(replace(OPEN, subject=EXTERNAL_CALLER)) == "User requests fail; cause unknown"


def test_after_users_recover_the_cause_is_in_the_past_tense() -> None:
    summary = replace(
        OPEN,
        felt=UserImpact("checkout", 700, well_since_ms=1),
        suspects=(SuspectedCause("postgres", FaultKind.USED_UP, is_sure=True, told="disk-full"),),
    )

    assert headline(summary) == (
        "Checkout requests succeed again; they failed because the disk of postgres was full (suspected)"
    )
