"""Selection of the changes that belong to an incident, and of those that it blames. No I/O."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.citations import cited_id
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.integrations import Role
from engine.core.types import (
    AssessmentVerdict,
    ChangeKind,
    CitationKind,
    FaultKind,
    RevertChange,
    ServiceName,
)
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.verdicts.blame import blamed_changes
from engine.observe.changes.verdicts.ids import has_worked
from engine.observe.checks.integration_checks import checks_of
from engine.observe.fleet.instances import label_of
from engine.observe.fleet.manifest import Manifest
from engine.outputs.summary.change_text import undo_reminders
from engine.outputs.summary.model import SuspectedCause
from engine.outputs.summary.phrases import join_with_and
from engine.stream.changes import PENDING, ChangeHistory, ShownChange, WhatChanged

LOOKBACK_MS = 24 * 3_600_000
"""A change that is not blamed is listed if it was made at most this long before the incident."""
SAME_DEPLOYMENT_MS = 30_000
"""Changes of one service that go live within this time of each other are one deployment."""
LAST_CHANGES_MS = 120_000
"""A change this long before the end of an incident may have been its repair."""
MAX_BLAMED = 4
MAX_OTHERS = 5
MIN_HOST_CHANGES = 2
"""The places among those that are kept for changes of the host."""
FIRST_READING_MS = 30_000
"""The observers of a machine take their first readings within this time of each other."""
MAX_UNSEEN = 3
MAX_NAMED_SERVICES = 6
_CHANGE_FAULTS = frozenset({FaultKind.BAD_DEPLOY, FaultKind.BAD_SETTINGS})
_COMPARED_NAMES: dict[str, str] = {
    ChangeKind.RELEASE: "releases",
    ChangeKind.ENVIRONMENT: "variables",
    ChangeKind.UNIT: "service definitions",
    ChangeKind.CONFIG: "configuration",
    ChangeKind.PACKAGE: "packages",
    ChangeKind.SCHEMA: "schemas",
    ChangeKind.CERTIFICATE: "certificates",
    ChangeKind.KUBERNETES: "Kubernetes objects",
}


def what_changed(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    history: ChangeHistory,
    suspects: Sequence[SuspectedCause],
    since_ms: int,
) -> WhatChanged:
    """Return the changes that may explain an open incident, which began at ``since_ms``.

    ``suspects`` are the incident's suspected causes, most likely first.
    """
    services = _related_services(incident, state_machine.manifest, suspects, history.groups)
    cited = cited_changes(incident, state_machine.genesis.f)
    nodes = {it.node for it in state_machine.manifest.service if it.name in services}
    related = [
        it
        for it in history.changes
        if it.service in services or it.id in cited or (it.service == HOST and it.node in nodes)
    ]
    blamed = sorted((it for it in related if it.id in cited), key=lambda it: cited.index(it.id))
    if (
        not blamed
        and suspects
        and suspects[0].kind in _CHANGE_FAULTS
        and not _is_walked_in_cloud(incident)
    ):
        blamed = _last_deployment(related, suspects[0].service, since_ms)
    del blamed[MAX_BLAMED:]
    taken_back = {it.reverses for it in related if it.loaded_ms and it.live_ms < since_ms}
    others = [
        it
        for it in related
        if it not in blamed
        and it.id not in taken_back
        and it.live_ms >= since_ms - LOOKBACK_MS
        and not (it.is_undo and it.at_ms >= since_ms)  # The summary lists that as an action.
    ]
    observed = [history.observed_ms[it] for it in services if it in history.observed_ms]
    is_quiet = observed and not blamed and not others
    quiet_ms = max(0, min(LOOKBACK_MS, since_ms - max(observed))) if is_quiet else 0
    elsewhere = (it for it in history.changes if it.service not in (*services, HOST))
    # A series of changes to the host must not push a service's own change off the list.
    ranked = sorted(others, key=lambda it: it.service == HOST)
    newest_of_host = [it for it in others if it.service == HOST][:MIN_HOST_CHANGES]
    listed = {
        it.id
        for it in [*newest_of_host, *(it for it in ranked if it not in newest_of_host)][:MAX_OTHERS]
    }
    return WhatChanged(
        blamed=tuple(blamed),
        others=tuple(replace(it, diff="") for it in others if it.id in listed),
        excluded=tuple(it for it in history.groups if it not in services),
        omitted=max(0, len(others) - MAX_OTHERS),
        quiet_ms=quiet_ms,
        unseen=tuple(_unseen(services, history, state_machine.manifest))[:MAX_UNSEEN],
        unrelated=sum(it.live_ms >= since_ms - quiet_ms for it in elsewhere) if quiet_ms else 0,
        reminders=undo_reminders(blamed, history.changes),
        compared=_compared(services, nodes, history, since_ms - quiet_ms) if quiet_ms else (),
        comparison=history.comparisons.get((incident.key, suspects[0].service), "")
        if suspects
        else "",
    )


def with_later_changes(listed: WhatChanged, current: WhatChanged, closed_ms: int) -> WhatChanged:
    """Return a closed incident's ``listed`` changes, with the last ones that were observed only afterwards."""
    known = {it.id for it in (*listed.blamed, *listed.others)}
    from_ms = closed_ms - LAST_CHANGES_MS
    late = [it for it in current.others if it.id not in known and from_ms <= it.at_ms <= closed_ms]
    return replace(listed, others=(*late, *listed.others)) if late else listed


def with_later_verdicts(listed: WhatChanged, changes: Iterable[ShownChange]) -> WhatChanged:
    """Return a closed incident's ``listed`` changes with the verdicts that ``changes`` has by now."""
    if all(it.verdict != PENDING for it in (*listed.blamed, *listed.others)):
        return listed
    judged = {it.id: it for it in changes if it.verdict != PENDING}

    def updated(change: ShownChange) -> ShownChange:
        now = judged.get(change.id)
        if now is None or change.verdict != PENDING:
            return change
        return replace(
            change,
            verdict=now.verdict,
            reason=now.reason,
            verdict_text=now.verdict_text,
            figures=now.figures,
            judged_ms=now.judged_ms,
        )

    blamed, others = (tuple(map(updated, it)) for it in (listed.blamed, listed.others))
    return replace(listed, blamed=blamed, others=others)


def is_in_effect(change: ShownChange, changes: Iterable[ShownChange], at_ms: int) -> bool:
    """Check whether ``change`` was neither undone nor replaced by one of ``changes`` before ``at_ms``."""
    part = (change.service, change.kind, change.name)
    return not 0 < change.reverted_ms < at_ms and not any(
        (it.service, it.kind, it.name) == part and change.at_ms < it.at_ms < at_ms for it in changes
    )


def _related_services(
    incident: IncidentLifecycleState,
    manifest: Manifest,
    suspects: Sequence[SuspectedCause],
    groups: Mapping[str, str],
) -> list[str]:
    """Return the incident's affected and suspected services, followed by their dependencies."""
    signals = [it.signal for it in incident.anomalies]
    found = list(
        dict.fromkeys(
            (*(it.service for it in suspects), incident.subject, *(it.service for it in signals))
        )
    )
    proxies, elsewhere = _shared_proxies(found, manifest, groups)
    for caller in found:
        callees = dict.fromkeys(it.callee for it in manifest.call if it.caller == caller)
        skipped = elsewhere if caller in proxies else ()
        found += [it for it in callees if it not in found and it not in skipped]
    found += [it for it in proxies if it not in found]
    known = [str(it.name) for it in manifest.service]
    # An incident about users or a machine may name no service, and then any service may matter.
    return [it for it in found if it in known] or known


def _shared_proxies(
    affected: Sequence[str], manifest: Manifest, groups: Mapping[str, str]
) -> tuple[list[ServiceName], set[ServiceName]]:
    """Return the entry points in front of the affected projects, and the backends of all other projects."""
    backends = {it.name for it in manifest.service if it.kind == "http" and it.name in groups}
    entries = {it.name for it in manifest.service}
    entries -= {it.callee for it in manifest.call if it.caller in entries}
    located = [it for it in affected if it in groups and it not in entries]
    above = {caller for it in located for caller in manifest.callers_of(it)}
    projects = {groups[it] for it in located}
    in_front = {it.caller for it in manifest.call if it.callee in backends}
    proxies = (it for it in above & entries if it in in_front and groups.get(it) not in projects)
    return sorted(proxies), {it for it in backends - above if groups[it] not in projects}


def cited_changes(incident: IncidentLifecycleState, f: int) -> list[str]:
    """Return the ids of the changes that the diagnosis blames, or that the agents voted to undo.

    That takes over ``f`` votes, and more than were against it. An unhealthy verdict alone is no
    blame, because the incident may have another cause.
    """
    diagnosis = incident.last_conclusive_diagnosis
    hypotheses = list(diagnosis.hypotheses[:1]) if diagnosis is not None else []
    proposals = (it for attempt in incident.attempts for it in attempt.proposals.values())
    accept, reject = AssessmentVerdict.ACCEPT, AssessmentVerdict.REJECT
    plans = [it.plan for it in proposals if it.count(accept) > max(f, it.count(reject))]
    found = [it.change for plan in plans for it in plan.actions if isinstance(it, RevertChange)]
    for hypothesis in (*hypotheses, *(it.hypothesis for it in plans)):
        found += blamed_changes(hypothesis)
    return [it.hex() for it in dict.fromkeys(found)]


def _is_walked_in_cloud(incident: IncidentLifecycleState) -> bool:
    """Check for a cause that names its own parts, so that any change to blame would be cited."""
    diagnosis = incident.last_conclusive_diagnosis
    hypotheses = diagnosis.hypotheses[:1] if diagnosis is not None else ()
    cited = {cited_id(it, CitationKind.CHECK) for each in hypotheses for it in each.evidence}
    return any(it.is_reproduced and it.id in cited for it in checks_of(Role.PLATFORM))


def _last_deployment(
    changes: Sequence[ShownChange], service: str, since_ms: int
) -> list[ShownChange]:
    """Return the changes that are meant by a diagnosis of a bad deployment which cites none."""
    own = [
        it
        for it in changes
        if it.service == service
        and not it.is_undo
        and since_ms - LOOKBACK_MS <= it.live_ms <= since_ms + SAME_DEPLOYMENT_MS
        and is_in_effect(it, changes, since_ms)
    ]
    newest_ms = max((it.live_ms for it in own), default=0)
    deployment = [
        it
        for it in own
        if newest_ms - it.live_ms <= SAME_DEPLOYMENT_MS and not has_worked(it.verdict, it.reason)
    ]
    return sorted(deployment, key=lambda it: it.kind != ChangeKind.RELEASE)


def _compared(
    services: Sequence[str], nodes: Iterable[str], history: ChangeHistory, from_ms: int
) -> tuple[str, ...]:
    """Return what is compared of ``services``, and what all their machines have compared since ``from_ms``."""
    kinds = {kind for it in services for kind in history.compared.get(it, ())}
    machines = [history.host_compared.get(it, {}) for it in sorted(nodes)]
    subjects = (
        subject
        for subject in (machines[0] if machines else ())
        if all(subject in it and it[subject] <= from_ms + FIRST_READING_MS for it in machines)
    )
    return (*(name for kind, name in _COMPARED_NAMES.items() if kind in kinds), *subjects)


def _unseen(services: Sequence[str], history: ChangeHistory, fleet: Manifest) -> Iterator[str]:
    """Yield a sentence for the services that are not observed, and for each unreadable part of the others."""
    if hidden := [label_of(fleet, it) for it in services if it not in history.observed_ms]:
        if (more := len(hidden) - MAX_NAMED_SERVICES) > 0:
            hidden[MAX_NAMED_SERVICES:] = [f"{more} more services"]
        yield f"Changes of {join_with_and(hidden)} cannot be seen."
    unrelated = history.observed_ms.keys() - set(services)
    for sentence in history.unreadable:
        words = set(re.findall(r"[\w-]+", sentence))
        if words.isdisjoint(unrelated) or not words.isdisjoint(services):
            yield sentence
