"""Computing and applying the difference between two stream states. No I/O.

Invariant: ``apply(old, diff(old, new)) == new``. Unchanged rows stay the same objects, so a client
can find what to redraw by comparing identities.
"""

from collections.abc import Mapping

import msgspec

from engine.stream.state import ScreenState
from engine.stream.wire import Delta, LedgerGrowth, StateChanges, StateSnapshot, TimelineGrowth


class OutOfOrder(ValueError):
    """A delta does not apply to the current state, so a new snapshot is needed."""


def diff(old: ScreenState, new: ScreenState) -> StateChanges:
    """Return the changes that turn ``old`` into ``new``."""
    services, gone_services = _changed_rows(old.services, new.services)
    links, gone_links = _changed_rows(old.links, new.links)
    agents, gone_agents = _changed_rows(old.agents, new.agents)
    deploys, gone_deploys = _changed_rows(old.deploys, new.deploys)
    sources, gone_sources = _changed_rows(old.sources, new.sources)
    questions, gone_questions = _changed_rows(old.questions, new.questions)
    beside, gone_beside = _changed_rows(old.beside, new.beside)
    nodes, gone_nodes = _changed_rows(old.nodes, new.nodes)
    warnings, gone_warnings = _changed_rows(old.warnings, new.warnings)
    changes, gone_changes = _changed_rows(old.changes, new.changes)
    trends, gone_trends = _changed_rows(old.trends, new.trends)
    hosts, gone_hosts = _changed_rows(old.hosts, new.hosts)
    gaps, gone_gaps = _changed_rows(old.gaps, new.gaps)
    mutes, gone_mutes = _changed_rows(old.mutes, new.mutes)
    mute_targets, gone_mute_targets = _changed_rows(old.mute_targets, new.mute_targets)
    sites, gone_sites = _changed_rows(old.sites, new.sites)
    externals, gone_externals = _changed_rows(old.externals, new.externals)
    work, gone_work = _changed_rows(old.work, new.work)
    dropped_entries, entries = list_delta(old.timeline, new.timeline)
    dropped_batches, batches = list_delta(old.ledger, new.ledger)
    return StateChanges(
        at_ms=new.at_ms,
        swarm=_changed(old.swarm, new.swarm),
        slo=_changed(old.slo, new.slo),
        drill=_changed(old.drill, new.drill),
        incident=_changed(old.incident, new.incident),
        services=services,
        links=links,
        agents=agents,
        gone_services=gone_services,
        gone_links=gone_links,
        gone_agents=gone_agents,
        deploys=deploys,
        gone_deploys=gone_deploys,
        timeline=TimelineGrowth(dropped_entries, entries),
        ledger=LedgerGrowth(dropped_batches, batches),
        notices=_changed(old.notices, new.notices),
        sources=sources,
        gone_sources=gone_sources,
        questions=questions,
        gone_questions=gone_questions,
        beside=beside,
        gone_beside=gone_beside,
        nodes=nodes,
        gone_nodes=gone_nodes,
        warnings=warnings,
        gone_warnings=gone_warnings,
        changes=changes,
        gone_changes=gone_changes,
        trends=trends,
        gone_trends=gone_trends,
        hosts=hosts,
        gone_hosts=gone_hosts,
        gaps=gaps,
        gone_gaps=gone_gaps,
        mutes=mutes,
        gone_mutes=gone_mutes,
        mute_targets=mute_targets,
        gone_mute_targets=gone_mute_targets,
        map=_changed(old.map, new.map),
        sites=sites,
        gone_sites=gone_sites,
        externals=externals,
        gone_externals=gone_externals,
        work=work,
        gone_work=gone_work,
    )


def apply(state: ScreenState, changes: StateChanges) -> ScreenState:
    """Return ``state`` with ``changes`` applied."""
    return ScreenState(
        at_ms=changes.at_ms,
        swarm=_kept(state.swarm, changes.swarm),
        slo=_kept(state.slo, changes.slo),
        drill=_kept(state.drill, changes.drill),
        incident=_kept(state.incident, changes.incident),
        services=_merged(state.services, changes.services, changes.gone_services),
        links=_merged(state.links, changes.links, changes.gone_links),
        agents=_merged(state.agents, changes.agents, changes.gone_agents),
        deploys=_merged(state.deploys, changes.deploys, changes.gone_deploys),
        timeline=_grown(state.timeline, changes.timeline.drop, changes.timeline.append),
        ledger=_grown(state.ledger, changes.ledger.drop, changes.ledger.append),
        notices=_kept(state.notices, changes.notices),
        sources=_merged(state.sources, changes.sources, changes.gone_sources),
        questions=_merged(state.questions, changes.questions, changes.gone_questions),
        beside=_merged(state.beside, changes.beside, changes.gone_beside),
        nodes=_merged(state.nodes, changes.nodes, changes.gone_nodes),
        warnings=_merged(state.warnings, changes.warnings, changes.gone_warnings),
        changes=_merged(state.changes, changes.changes, changes.gone_changes),
        trends=_merged(state.trends, changes.trends, changes.gone_trends),
        hosts=_merged(state.hosts, changes.hosts, changes.gone_hosts),
        gaps=_merged(state.gaps, changes.gaps, changes.gone_gaps),
        mutes=_merged(state.mutes, changes.mutes, changes.gone_mutes),
        mute_targets=_merged(state.mute_targets, changes.mute_targets, changes.gone_mute_targets),
        map=_kept(state.map, changes.map),
        sites=_merged(state.sites, changes.sites, changes.gone_sites),
        externals=_merged(state.externals, changes.externals, changes.gone_externals),
        work=_merged(state.work, changes.work, changes.gone_work),
    )


def apply_delta(snapshot: StateSnapshot, delta: Delta) -> StateSnapshot:
    """Apply ``delta`` to ``snapshot`` and return the new snapshot.

    Raises:
        OutOfOrder: The delta belongs to another epoch or has a different base state.
    """
    if delta.epoch != snapshot.epoch:
        raise OutOfOrder(
            f"the delta is for epoch {delta.epoch}, but the state is from epoch {snapshot.epoch}"
        )
    if delta.base != snapshot.seq:
        raise OutOfOrder(
            f"the delta is based on update {delta.base}, but the last update was {snapshot.seq}"
        )
    return StateSnapshot(delta.epoch, delta.seq, apply(snapshot.state, delta.changes))


def list_delta[T](old: tuple[T, ...], new: tuple[T, ...]) -> tuple[int, tuple[T, ...]]:
    """Return how many elements to drop from the front of ``old``, and what to append, to get ``new``.

    As few elements as possible are dropped. If the lists do not overlap, all of ``old`` is dropped.
    """
    if old is new:
        return 0, ()
    for dropped in range(max(0, len(old) - len(new)), len(old)):
        shared = len(old) - dropped
        if old[dropped] == new[0] and old[dropped:] == new[:shared]:
            return dropped, new[shared:]
    return len(old), new


def _changed[T](old: T, new: T) -> T | msgspec.UnsetType:
    return msgspec.UNSET if old is new or old == new else new


def _kept[T](old: T, change: T | msgspec.UnsetType) -> T:
    return old if isinstance(change, msgspec.UnsetType) else change


def _changed_rows[T](
    old: Mapping[str, T], new: Mapping[str, T]
) -> tuple[dict[str, T], tuple[str, ...]]:
    changed = {
        key: row
        for key, row in new.items()
        if key not in old or (old[key] is not row and old[key] != row)
    }
    return changed, tuple(key for key in old if key not in new)


def _merged[T](old: dict[str, T], changed: dict[str, T], gone: tuple[str, ...]) -> dict[str, T]:
    if not changed and not gone:
        return old
    merged = old | changed
    for key in gone:
        merged.pop(key, None)
    return merged


def _grown[T](old: tuple[T, ...], dropped: int, appended: tuple[T, ...]) -> tuple[T, ...]:
    if not dropped and not appended:
        return old
    return old[dropped:] + appended
