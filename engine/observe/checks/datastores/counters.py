"""The check for generated keys that run out. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.core.types import FaultKind
from engine.observe.checks.datastores.advice import (
    StoreReading,
    permission_for,
)
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK

WARNING_SHARE = 0.8
CRITICAL_SHARE_LEFT = 1e-6
"""About 2,000 values of a 32-bit key."""

KEYS = Check(
    id="database.keys",
    title="A sequence or an auto-increment column is running out of values",
    why="Every insert into a table fails once its sequence or auto-increment column has no "
    "values left.",
    condition="The finding is a warning if a sequence or an auto-increment column has used 80 % of "
    "its possible values. The finding is critical if only a millionth of the possible "
    "values is left.",
    unit="values",
    permission=permission_for(StoreReading.KEYS),
    fault=FaultKind.USED_UP,
)


class KeyRange(msgspec.Struct, frozen=True):
    """A sequence or an auto-increment column."""

    name: str
    """The name with its database, such as ``shop.public.orders_id_seq``."""
    last: int
    maximum: int
    database: str = ""


def key_findings(store: Store, keys: Sequence[KeyRange]) -> list[CheckFinding]:
    """Return findings for the sequences and auto-increment columns that are closest to running out of values."""
    scarce = [it for it in keys if it.last >= WARNING_SHARE * it.maximum > 0]
    scarce.sort(key=lambda it: -it.last / it.maximum)
    return [
        store.finding(
            KEYS,
            FindingSeverity.CRITICAL
            if it.maximum - it.last <= CRITICAL_SHARE_LEFT * it.maximum
            else FindingSeverity.WARNING,
            f"The key {it.name} of {store.service} has {max(0, it.maximum - it.last):,} of "
            f"{it.maximum:,} values left.",
            about=CheckedObject("sequence", it.name),
            command=store.command(*store.advice.keys(it.database)),
            # Reports are encoded with signed 64-bit integers.
            value=min(it.last, 2**63 - 1),
            limit=min(it.maximum, 2**63 - 1),
        )
        for it in scarce[:MAX_FINDINGS_PER_CHECK]
    ]
