"""Comparison and merging of fleet manifests."""

from collections.abc import Iterable, Iterator

import msgspec

from engine.observe.fleet.manifest import Manifest, ServiceSpec

MAX_DELETED = 128


def differences(before: Manifest, after: Manifest) -> Iterator[str]:
    """Yield one line of text for each difference between two fleet manifests."""
    old = {spec.name: spec for spec in before.service}
    new = {spec.name: spec for spec in after.service}
    if gone := sorted(set(old) - set(new)):
        yield f"no longer monitored: {', '.join(gone)}"
    if came := sorted(set(new) - set(old)):
        yield f"now monitored: {', '.join(came)}"
    for name in sorted(set(old) & set(new)):
        if old[name] != new[name]:
            fields = [
                field
                for field in new[name].__struct_fields__
                if getattr(old[name], field) != getattr(new[name], field)
            ]
            words = {"bound": "resource", "modes": "mode", "commands": "actions"}
            yield f"{name}: changed {', '.join(words.get(it, it) for it in fields)}"
    if before.call != after.call:
        yield "changed calls between services"
    if before.earns_trust != after.earns_trust:
        yield (
            "a fix needs approval until it has worked on that service"
            if after.earns_trust
            else "only the policy determines which fixes need approval"
        )
    if before.slo != after.slo:
        yield "changed SLO"
    if before.host_watch != after.host_watch:
        yield "changed which services of this host are discovered"
    if before.namespaces != after.namespaces:
        names = ", ".join(it.namespace for it in after.namespaces) or "none"
        yield f"changed the watched namespaces or their settings; now watched: {names}"


def merge_discovered_services(wanted: Manifest, before: Manifest) -> Manifest:
    """Return the manifest from the settings, plus the old manifest's workloads in watched namespaces.

    These keep their modes and calls. The actuator removes those that the new selectors exclude.
    A workload without a mode of its own is kept only where new workloads follow the policy too.
    Elsewhere it is discovered again in observe mode, so that deleting its settings ends its fixes.
    """
    wanted = _with_host_history(wanted, before)
    automatic = {it.namespace for it in wanted.watch if it.follows_policy}
    namespaces = {it.namespace for it in wanted.watch}
    names = {str(it.name) for it in wanted.service}
    listed = {it.workload for it in wanted.service}
    more = tuple(
        it
        for it in before.service
        if it.workload.partition("/")[0] in (namespaces if it.modes else automatic)
        and (it.found or not it.is_on_host)
        and it.name not in names
        and it.workload not in listed
    )
    kept = {str(it.name) for it in more}
    declared = {(it.caller, it.callee) for it in wanted.call}
    old, new = before.host_watch, wanted.host_watch
    keeps_learned = old is not None and new is not None and old.bound == new.bound
    calls = tuple(
        it
        for it in before.call
        if (keeps_learned if it.learned else kept & {it.caller, it.callee})
        and {it.caller, it.callee} <= names | kept
        and (it.caller, it.callee) not in declared
    )
    return msgspec.structs.replace(
        wanted, service=(*wanted.service, *more), call=(*wanted.call, *calls)
    )


def _with_host_history(wanted: Manifest, before: Manifest) -> Manifest:
    """Return ``wanted`` with the moved ports and the deleted tables, and without the removed services."""
    old, new = before.host_watch, wanted.host_watch
    if old is None or new is None:
        return wanted
    listed = {it.workload for it in wanted.service}
    earlier = (it.workload for it in before.service if it.is_on_host and not it.found)
    deleted = tuple(it for it in dict.fromkeys((*old.deleted, *earlier)) if it not in listed)
    moved = {it.name: it.moved_port for it in before.service}
    replace = msgspec.structs.replace
    services = tuple(replace(it, moved_port=moved.get(it.name)) for it in wanted.service)
    absent = {str(it.name): it.workload for it in services if it.workload in old.absent}
    watch = replace(new, deleted=deleted[-MAX_DELETED:], absent=tuple(sorted(absent.values())))
    return replace(wanted, service=services).without(absent).with_host_watch(watch)


def merge_remote_services(wanted: Manifest, before: Manifest) -> Manifest:
    """Return the manifest from the engine's settings, plus the old manifest's services on other nodes.

    A service that was moved to another node stays there. The nodes' permissions to act while
    disconnected are kept.
    """
    away = {it.name: it for it in before.service if it.node}
    if not away:
        return wanted
    services = tuple(
        msgspec.structs.replace(it, node=old.node, bound=old.bound, commands=old.commands)
        if (old := away.get(it.name)) is not None
        else it
        for it in wanted.service
    )
    known = {it.name for it in wanted.service}
    more = tuple(it for name, it in away.items() if name not in known)
    names = {str(it.name) for it in more}
    calls = tuple(it for it in before.call if names & {it.caller, it.callee})
    new = tuple(it for it in calls if it not in wanted.call)
    return msgspec.structs.replace(
        wanted,
        service=(*services, *more),
        call=(*wanted.call, *new),
        permit=wanted.permit or tuple(it for it in before.permit if it.service in away),
    )


def with_node_actions(fleet: Manifest, node: str, reported: Iterable[ServiceSpec]) -> Manifest:
    """Return ``fleet`` with the user-defined actions that a node has ``reported`` for its own services."""
    commands = {it.name: it.commands for it in reported}
    services = tuple(
        msgspec.structs.replace(it, commands=commands.get(it.name, it.commands))
        if it.node == node
        else it
        for it in fleet.service
    )
    return msgspec.structs.replace(fleet, service=services)


def remove_node_services(fleet: Manifest, node: str) -> Manifest:
    """Return the fleet manifest without the given node's services and their calls, SLOs and permits."""
    gone = {str(it.name) for it in fleet.service if it.node == node}
    slo = fleet.slo
    if slo.service in gone:
        slo = msgspec.structs.replace(slo, service="")
    return msgspec.structs.replace(
        fleet,
        slo=slo,
        service=tuple(it for it in fleet.service if str(it.name) not in gone),
        call=tuple(it for it in fleet.call if not gone & {it.caller, it.callee}),
        extra_slos=tuple(it for it in fleet.extra_slos if it.service not in gone),
        permit=tuple(it for it in fleet.permit if str(it.service) not in gone),
    )
