"""Puts the names of instances, such as ``shop on app1``, into texts and commands. No I/O.

The ``labelled`` values are only for wording. Their ``service`` is no longer a name in the ledger.
"""

import re

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.core.installation import COMMAND
from engine.core.types import (
    Anomaly,
    Hypothesis,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    MaintenanceEnded,
    MaintenanceStarted,
    Operation,
    PlanProposed,
    PlanRequested,
    RemediationPlan,
    Repair,
    SignalId,
    TruncatedBlastRadius,
)
from engine.observe.checks.model import with_texts
from engine.observe.fleet.instances import (
    ENGINE_NODE,
    entry_named,
    label_of,
    namesakes_of,
    service_name,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.walk.model import Walk
from engine.stream.changes import ShownChange, WhatChanged
from engine.stream.findings import ShownFinding


def label(state_machine: IncidentStateMachine | None, entry: str) -> str:
    """Return the name under which people read about ``entry``."""
    return entry if state_machine is None else label_of(state_machine.manifest, entry)


def shared_name(fleet: Manifest, entry: str) -> str:
    """Return the name that ``entry`` shares with services on other nodes, or "" if there are none."""
    return service_name(fleet, entry) if namesakes_of(fleet, entry)[1:] else ""


def with_node(fleet: Manifest, entry: str) -> str:
    """Return ``shop on app1`` for an instance, and ``redis on node db`` for another service of a node."""
    spec = fleet.spec(entry)
    if spec is None or not spec.node or shared_name(fleet, entry):
        return label_of(fleet, entry)
    return f"{entry} on node {spec.node}"


def command_name(fleet: Manifest, entry: str) -> str:
    """Return the name of ``entry`` in a command, such as ``shop-app1``. It is the same on every node."""
    spec, shared = fleet.spec(entry), shared_name(fleet, entry)
    if spec is None or not shared:
        return entry
    name = f"{shared}-{spec.node or ENGINE_NODE}"
    return name if entry_named(fleet, name) == spec else entry


def labelled[About: Repair | Hypothesis](
    state_machine: IncidentStateMachine | None, about: About
) -> About:
    """Return an action or a hypothesis whose service is its label."""
    name = label(state_machine, about.service)
    return about if name == about.service else replace(about, service=name)


def labelled_plan(
    state_machine: IncidentStateMachine | None, plan: RemediationPlan
) -> RemediationPlan:
    """Return a plan whose actions and affected services have labels."""
    radius, reached = plan.blast_radius, tuple(label(state_machine, it) for it in plan.reached)
    return replace(
        plan,
        actions=tuple(labelled(state_machine, it) for it in plan.actions),
        undo=tuple(labelled(state_machine, it) for it in plan.undo),
        blast_radius=replace(radius, first=reached)
        if isinstance(radius, TruncatedBlastRadius)
        else reached,
    )


def labelled_operation(state_machine: IncidentStateMachine, operation: Operation) -> Operation:
    """Return an operation whose anomalies, hypotheses, plan or services have labels."""

    def with_evidence(it: Hypothesis) -> Hypothesis:
        cited = (
            replace(one, signal=labelled_signal(state_machine, one.signal)) for one in it.evidence
        )
        return replace(labelled(state_machine, it), evidence=tuple(cited))

    match operation:
        case IncidentOpened() | IncidentCorroborated():
            anomalies = (labelled_anomaly(state_machine, it) for it in operation.anomalies)
            return replace(operation, anomalies=tuple(anomalies))
        case IncidentDiagnosed():
            return replace(
                operation,
                hypotheses=tuple(map(with_evidence, operation.hypotheses)),
                ruled_out=tuple(labelled(state_machine, it) for it in operation.ruled_out),
            )
        case PlanProposed() | PlanRequested():
            return replace(operation, plan=labelled_plan(state_machine, operation.plan))
        case MaintenanceStarted() | MaintenanceEnded():
            return replace(
                operation, services=tuple(label(state_machine, it) for it in operation.services)
            )
        case _:
            return operation


def labelled_change(fleet: Manifest, change: ShownChange) -> ShownChange:
    """Return ``change`` with what its ``label`` needs. A change that a person recorded has no node."""
    spec, shared = fleet.spec(change.service), shared_name(fleet, change.service)
    node = change.node or (spec.node if spec and shared else "")
    return replace(change, shared_name=shared, node=node)


def labelled_changes(fleet: Manifest, found: WhatChanged) -> WhatChanged:
    """Return ``found`` with the shared name in each change of an instance."""
    blamed, others = (
        tuple(labelled_change(fleet, it) for it in changes)
        for changes in (found.blamed, found.others)
    )
    return replace(found, blamed=blamed, others=others)


def labelled_anomaly(state_machine: IncidentStateMachine | None, anomaly: Anomaly) -> Anomaly:
    """Return an anomaly whose service and caller are their labels."""
    return replace(anomaly, signal=labelled_signal(state_machine, anomaly.signal))


def labelled_signal(state_machine: IncidentStateMachine | None, signal: SignalId) -> SignalId:
    """Return a signal whose service and caller are their labels."""
    service, caller = label(state_machine, signal.service), label(state_machine, signal.caller)
    return replace(signal, service=service, caller=caller)


def labelled_finding(fleet: Manifest, finding: ShownFinding) -> ShownFinding:
    """Return ``finding`` with the label in the place where its summary names its own service.

    A node writes the summary without knowing the other nodes. That place is the start of the summary
    or follows a preposition, and precedes any quotation, so a path, a user or a database keeps its name.
    Elsewhere, the instances on the finding's node have their shared names.
    """
    summary, past = (
        _with_shared_names(fleet, finding.node, _with_label(fleet, finding.service, it))
        for it in (finding.summary, finding.past_summary)
    )
    return replace(
        finding,
        summary=summary,
        past_summary=past,
        details=tuple(_with_shared_names(fleet, finding.node, it) for it in finding.details),
        chain=tuple(_with_shared_names(fleet, finding.node, it) for it in finding.chain),
        walk=finding.walk
        and with_texts(finding.walk, lambda it: _with_shared_names(fleet, finding.node, it)),
    )


def labelled_walk(fleet: Manifest, walk: Walk, node: str) -> Walk:
    """Return a walk that ran on ``node`` with shared names in its steps and its cause, which show the node."""
    steps = tuple(replace(it, name=_with_shared_names(fleet, node, it.name)) for it in walk.steps)
    cause = walk.cause and replace(
        walk.cause, summary=_with_shared_names(fleet, node, walk.cause.summary)
    )
    summary = _with_label(fleet, walk.target, walk.summary)
    name = label_of(fleet, walk.target) if summary != walk.summary else walk.label
    return replace(walk, summary=summary, steps=steps, cause=cause, label=name)


def _with_label(fleet: Manifest, entry: str, text: str) -> str:
    spec, name = fleet.spec(entry), label_of(fleet, entry)
    if spec is None or name == entry or name in text:
        return text
    name_match = re.match(
        r"((?:[^“\"'`]*?[ (](?:of|to|from|for|by|in|service) )??)"
        rf"{re.escape(entry)}(?=[,:;.)]?(?: |$))(?! on )",
        text,
    )
    if name_match is None:
        return text.replace(f" {entry} on {spec.node} ", f" {name} ", 1)
    return f"{name_match[1]}{name}{text[name_match.end() :]}"


def _with_shared_names(fleet: Manifest, node: str, text: str) -> str:
    """Return ``text`` with ``shop`` for the entry ``shop-NODE``, except in quotations, paths and commands."""
    if not node or f"-{node}" not in text or COMMAND in text:
        return text
    word = rf"“.*”|(?<![\w./@-])[\w-]+-{re.escape(node)}(?![\w/@-]|\.\w)"
    own = {str(it.name) for it in fleet.service if it.node == node}
    return re.sub(word, lambda it: service_name(fleet, it[0]) if it[0] in own else it[0], text)
