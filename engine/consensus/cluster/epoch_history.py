"""The compact form in which a sequence of epoch configurations is stored. No I/O.

Each configuration repeats all changes since bootstrap, and workloads may come and go many times a
day. An epoch that changes only workloads is therefore stored as its difference from the previous one.

From format 5.2 on, such an epoch is pruned when it is old. A history is then ordered by epoch
number but has gaps, and the two epochs around a gap have the same keys and policy.
"""

from bisect import bisect_right
from collections.abc import Callable, Sequence
from typing import NamedTuple, cast

from msgspec.structs import replace

from engine.consensus.cluster.epoch_config import (
    AmendedEpochStart,
    EpochConfig,
    amendments_of,
    catalogue_of,
)
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.watched_workloads import WorkloadAmendments
from engine.core.codec import Malformed
from engine.core.types import AddedWorkload, Digest, RemovedWorkload, WorkloadLink

VERIFIED_WORKLOAD_EPOCHS = 32
"""A plan stays valid across this many epochs that change only workloads."""
RECENT_EPOCHS = 2 * VERIFIED_WORKLOAD_EPOCHS + 1
"""The newest epochs are never pruned: a certificate may be old, and its plan as much older again."""
PRUNED_SINCE = (5, 2)
"""The snapshots of earlier formats, whose digests the agents sign, list every epoch."""


class _ChainAndLinks(NamedTuple):
    """The chain digest of an epoch whose calls or ports have changed too, with that difference."""

    chain: Digest
    dropped: tuple[int, ...] = ()
    appended: tuple[WorkloadLink, ...] = ()


class WorkloadEpoch(NamedTuple):
    """How an epoch's lists of added and removed workloads differ from those of the previous epoch."""

    after: int
    chain: Digest | _ChainAndLinks
    added_dropped: tuple[int, ...]
    """The positions of the entries that have left the list of added workloads."""
    added_appended: tuple[AddedWorkload, ...]
    removed_dropped: tuple[int, ...]
    removed_appended: tuple[RemovedWorkload, ...]


StoredEpoch = EpochConfig | WorkloadEpoch


def shorten_epoch(config: EpochConfig, previous: Genesis | None) -> StoredEpoch:
    """Return the difference from ``previous`` if only workloads have changed, or else ``config``."""
    if not isinstance(previous, EpochConfig):
        return config
    old, new = previous.amendments.workloads, config.amendments.workloads
    if not any((*old, *new)):
        return config  # Formats before 4.4 have no workloads, and their stored form is fixed.
    added, removed = _difference(old.added, new.added), _difference(old.removed, new.removed)
    links = _difference(old.links, new.links)
    chain = _ChainAndLinks(config.chain, *links) if any(links) else config.chain
    short = WorkloadEpoch(config.after, chain, *added, *removed)
    return short if expand_epoch(short, previous) == config else config


def expand_epoch(stored: StoredEpoch, previous: Genesis | None) -> EpochConfig:
    """Return the whole configuration. It shares its unchanged parts with ``previous``.

    Raises:
        Malformed: ``stored`` is a difference, but no epoch precedes it.
    """
    if isinstance(stored, EpochConfig):
        return stored
    if not isinstance(previous, EpochConfig):
        raise Malformed("the first epoch's configuration is incomplete")
    old = previous.amendments.workloads
    links = _ChainAndLinks(stored.chain) if isinstance(stored.chain, bytes) else stored.chain
    workloads = WorkloadAmendments(
        _changed(old.added, stored.added_dropped, stored.added_appended),
        _changed(old.removed, stored.removed_dropped, stored.removed_appended),
        _changed(old.links, links.dropped, links.appended),
    )
    begins = AmendedEpochStart(links.chain, previous.amendments.with_workloads(workloads))
    return replace(previous, epoch=previous.epoch + 1, after=stored.after, begins=begins)


def share_with_previous(config: EpochConfig, previous: Genesis) -> EpochConfig:
    """Return an equal configuration that needs no memory for the workloads that ``previous`` has."""
    return expand_epoch(shorten_epoch(config, previous), previous)


def differ_only_in_workloads(old: Genesis, new: Genesis) -> bool:
    """Check whether two epochs have the same keys, policy, catalogue and admin's fleet."""
    has_changed = amendments_of(old).workloads != amendments_of(new).workloads
    return has_changed and _equal_except_workloads(old, new)


def _equal_except_workloads(old: Genesis, new: Genesis) -> bool:
    before, after = amendments_of(old), amendments_of(new)
    fields = (it for it in Genesis.__struct_fields__ if it != "epoch")
    return (
        before.with_workloads(after.workloads) == after
        and all(getattr(old, it) == getattr(new, it) for it in fields)
        and old.cluster == new.cluster
    )


def may_skip_to(old: Genesis, new: Genesis) -> bool:
    """Check whether a history may omit the epochs between ``old`` and ``new``."""
    return (
        isinstance(old, EpochConfig)  # The cluster ID is the digest of the unchanged genesis.
        and old.epoch < new.epoch
        and _equal_except_workloads(old, new)
        and catalogue_of(old).version >= PRUNED_SINCE
    )


def append_and_prune[Item](
    history: list[Item], item: Item, config_of: Callable[[Item], Genesis] | None = None
) -> int | None:
    """Append an epoch to ``history``, and delete the one that is no longer recent if nothing needs it.

    Return the position of the deleted epoch, if any. Each change of keys or policy keeps the epoch
    before it and the epoch after it. ``config_of`` is needed unless the items are configurations.
    """
    history.append(item)
    at = len(history) - RECENT_EPOCHS - 1
    if at < 1:
        return None
    around = history[at - 1 : at + 2]
    before, old, after = map(config_of, around) if config_of else cast("list[Genesis]", around)
    if not (may_skip_to(before, old) and may_skip_to(old, after)):
        return None
    del history[at]
    return at


def find_epoch(history: Sequence[Genesis], epoch: int) -> Genesis | None:
    """Return the configuration of ``epoch``, or None if it is pruned or unknown."""
    at = bisect_right(history, epoch, key=lambda it: it.epoch)
    return history[at - 1] if at and history[at - 1].epoch == epoch else None


def keys_and_policy_in(history: Sequence[Genesis], epoch: int) -> Genesis | None:
    """Return a configuration that verifies the signatures of ``epoch``, or None if that is unknown.

    For a pruned epoch, the workloads and the position in the ledger are those of an earlier one.
    """
    if not history[0].epoch <= epoch <= history[-1].epoch:
        return None
    found = history[bisect_right(history, epoch, key=lambda it: it.epoch) - 1]
    return found if found.epoch == epoch else replace(found, epoch=epoch)


def _difference[Workload](
    old: Sequence[Workload], new: Sequence[Workload]
) -> tuple[tuple[int, ...], tuple[Workload, ...]]:
    """Return the positions to drop from ``old``, and the entries to append, so that ``new`` results."""
    dropped, kept = list[int](), 0
    for position, it in enumerate(old):
        if kept < len(new) and new[kept] == it:
            kept += 1
        else:
            dropped.append(position)
    return tuple(dropped), tuple(new[kept:])


def _changed[Workload](
    old: tuple[Workload, ...], dropped: Sequence[int], appended: tuple[Workload, ...]
) -> tuple[Workload, ...]:
    if gone := set(dropped):
        old = tuple(it for position, it in enumerate(old) if position not in gone)
    return old + appended
