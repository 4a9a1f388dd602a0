"""The scene's text labels, with their anchors and priorities. No I/O.

Status text includes a symbol, so that colour is never the only cue. The painter measures the labels
and calls ``place_labels`` to position them.
"""

import re

import numpy as np

from controlroom.shared.row_accessors import plan_title
from controlroom.window.scene.agent_ring import HEIGHT
from controlroom.window.scene.buffers import Floats, lifted
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.comets import LATE_MS
from controlroom.window.scene.failing_path import cause_word
from controlroom.window.scene.fixed_objects import GAUGE_BODY, GAUGES
from controlroom.window.scene.hosts import host_labels
from controlroom.window.scene.incident import ACTUATOR, CENTRE
from controlroom.window.scene.incident_timing import (
    NEVER,
    NOT_DONE,
    RESOLVED_SHOWN_S,
    UNKNOWN,
    IncidentTiming,
)
from controlroom.window.scene.label_layout import (
    MAX_LABELS,
    Label,
    LabelSide,
)
from controlroom.window.scene.map_objects import kind_and_name
from controlroom.window.scene.messages import MessageFate
from controlroom.window.scene.model import SceneFrame
from controlroom.window.scene.palette import (
    BAD,
    DIM,
    GOLD,
    HEALTH,
    INK,
    KIND_NAMES,
    OK,
    ROLES,
    UNKNOWN_ROLE,
    WARN,
    Colour,
)
from engine.stream.labels import phase_label
from engine.stream.service_status import incident_note
from engine.stream.state import AgentRow, Health, NodeRole, ServiceRow
from engine.stream.system_map import status_of

NAMED_PX = 11.0
"""In a large swarm, the on-screen radius from which an agent gets its own label."""
CENTRAL = 1.6
"""Horizontal distance from the scene's centre within which an object counts as centred."""
_MAX_NOTES = 4
_ROUTINE_REJECTION = "sequence number is outside the window"
"""A healthy agent's vote that arrives just after a checkpoint gets this reason. It needs no label."""
_BESIDE = (LabelSide.RIGHT, LabelSide.LEFT)
_UPRIGHT = (LabelSide.BELOW, LabelSide.ABOVE)
CROWDED = 2.9
"""The distance between two services of a column below which no label fits between them."""


def labels(frame: SceneFrame, eye: SceneCamera) -> list[Label]:
    """Return all labels of a frame, most important first."""
    found = [
        *_agent_labels(frame, eye),
        *_contradictions(frame),
        *_incident(frame),
        *host_labels(frame.fleet_layout, frame.state, eye),
        *_services(frame),
        *_notes(frame),
    ]
    return sorted(found, key=lambda label: label.priority)


# --- the agents -----------------------------------------------------------------------------------


def _agent_labels(frame: SceneFrame, eye: SceneCamera) -> list[Label]:
    plan = frame.seats
    if not plan.one_by_one:
        return [*_roles(frame, eye), *_nearby_agent_labels(frame, eye)]
    found = []
    label_radius = GAUGES[1][1] * plan.size / GAUGE_BODY + 0.1
    for i, agent in enumerate(plan.ids):
        row = frame.state.agents.get(agent)
        style = ROLES.get(plan.roles[i], UNKNOWN_ROLE)
        sub, colour = _agent_subtitle(frame, i, row)
        urgent = frame.quarantine_progress[i] > 0 or (
            row is not None and row.health is Health.BROKEN
        )
        anchor, sides = _tuple(frame.agents[i]), _outwards(frame.agents[i], eye)
        host = row.node_name or (NodeRole.ENGINE if frame.fleet_layout.hosts else "") if row else ""
        at = f" · {host}" if host else ""
        title = f"{style.glyph} {agent}{at}"
        found.append(
            Label(
                f"agent:{agent}",
                anchor,
                title,
                sub,
                style.colour,
                1 if urgent else 4,
                sides,
                colour,
                label_radius,
            )
        )
    return found


def _outwards(position: Floats, eye: SceneCamera) -> tuple[LabelSide, ...]:
    """Return the sides of an agent on which to try placing its label, best first.

    Sides that face away from the ring come first, so that the label does not cover the vote gauges.
    """
    across = float(np.dot(position, eye.right))
    if abs(across) < CENTRAL:
        return (LabelSide.ABOVE, LabelSide.RIGHT, LabelSide.LEFT)
    near = float(np.dot(position[:2], (eye.position - eye.goal)[:2])) > 0
    second = (LabelSide.BELOW, LabelSide.ABOVE) if near else (LabelSide.ABOVE, LabelSide.BELOW)
    out, back = (
        (LabelSide.RIGHT, LabelSide.LEFT) if across > 0 else (LabelSide.LEFT, LabelSide.RIGHT)
    )
    return (out, *second, back)


def _agent_subtitle(frame: SceneFrame, i: int, row: AgentRow | None) -> tuple[str, Colour]:
    swarm, tally = frame.state.swarm, frame.tally
    if frame.quarantine_progress[i] > 0:
        budget = f" · fault budget {swarm.budget}" if swarm is not None else ""
        return f"✖ quarantined{budget}", BAD
    if row is None:
        return "? no data", DIM
    if row.health is not Health.OK:
        status = HEALTH[row.health]
        return f"{status.glyph} {status.word}, {phase_label(row.phase)}", status.colour
    words = ["primary"] if row.primary else []
    if tally is not None and swarm is not None and frame.t_s - tally.began_s < 4.0 and not row.vote:
        commits = int(tally.commits[i])
        done = commits >= swarm.quorum
        words.append(f"{'✓ ' if done else ''}commit {commits} of {swarm.n}")
    if row.vote:
        words.append(f"{ {'accept': '✓', 'reject': '✖'}.get(row.vote, '–') } {row.vote}s")
    return " · ".join(words) or phase_label(row.phase), {"reject": BAD}.get(row.vote, DIM)


def _roles(frame: SceneFrame, eye: SceneCamera) -> list[Label]:
    """Return one label per agent role, for swarms too large to label each agent.

    A label shows how many agents have the role, how many are healthy and how many have committed in
    the current consensus round.
    """
    found = []
    swarm, tally = frame.state.swarm, frame.tally
    for role, members in frame.seats.groups:
        style = ROLES.get(role, UNKNOWN_ROLE)
        healthy_count = frame.healthy_by_role.get(role, 0)
        words = [
            f"✓ {healthy_count} ok"
            if healthy_count == len(members)
            else f"! {len(members) - healthy_count} unhealthy"
        ]
        if tally is not None and swarm is not None:
            words.append(f"{int((tally.commits[members] >= swarm.quorum).sum())} committed")
        middle = frame.agents[members].mean(axis=0)
        edge = np.hypot(*frame.agents[members, :2].T).max() / max(0.1, np.hypot(*middle[:2]))
        anchor = (middle[0] * edge, middle[1] * edge, frame.agents[members, 2].max() + 0.3)
        near = float(np.dot(middle[:2], (eye.position - eye.goal)[:2])) > 0
        central = abs(float(np.dot(middle, eye.right))) < CENTRAL
        sides = (LabelSide.BELOW, LabelSide.ABOVE) if near and central else _outwards(middle, eye)
        title = f"{style.glyph} {role} × {len(members)}"
        found.append(
            Label(
                f"role:{role}",
                _tuple(anchor),
                title,
                " · ".join(words),
                style.colour,
                2,
                sides,
                DIM,
                0.4,
            )
        )
    if swarm is not None:
        committed = int((tally.commits >= swarm.quorum).sum()) if tally is not None else 0
        sub = f"{committed} of {swarm.n} committed · quorum {swarm.quorum}"
        title = f"round {tally.sequence_number}" if tally is not None else "no round yet"
        found.append(Label("council", (0.0, 0.0, HEIGHT), title, sub, INK, 1, (LabelSide.BELOW,)))
    return found


def _nearby_agent_labels(frame: SceneFrame, eye: SceneCamera) -> list[Label]:
    """Return name labels for the agents of a large swarm that are close to the camera."""
    plan = frame.seats
    at, depth = eye.project(frame.agents)
    inside = (at[:, 0] > 0) & (at[:, 0] < eye.width) & (at[:, 1] > 0) & (at[:, 1] < eye.height)
    pixels = plan.size * eye.scale(depth)
    near = np.flatnonzero(inside & (depth > 0) & (pixels >= NAMED_PX))
    nearest = near[np.argsort(depth[near])][: 2 * MAX_LABELS]
    return [
        Label(
            f"agent:{plan.ids[i]}", _tuple(frame.agents[i]), plan.ids[i], "",
            ROLES.get(plan.roles[i], UNKNOWN_ROLE).colour, 8, (LabelSide.BELOW, LabelSide.ABOVE), DIM, plan.size,
        )
        for i in nearest.tolist()
    ]  # fmt: skip


def _contradictions(frame: SceneFrame) -> list[Label]:
    """Return a "≠" label for each agent that sent two conflicting consensus messages.

    The label shows the hashes of both messages.
    """
    rows = frame.messages
    found: dict[int, Label] = {}
    for index in np.flatnonzero(rows.twin > 0).tolist():
        sender = int(rows.sender[index])
        if sender in found or not len(frame.heads):
            continue
        key = (
            sender,
            int(rows.kind[index]),
            int(rows.view[index]),
            int(rows.sequence_number[index]),
        )
        pair = frame.contradictions.get(key)
        if pair is None:
            continue
        first, second = (f"{digest & (1 << 64) - 1:016x}"[:8] for digest in pair)
        at = frame.agents[sender]
        anchor = (float(at[0]) * 0.55, float(at[1]) * 0.55, float(at[2]) - 0.2)
        found[sender] = Label(
            f"agent:{frame.seats.ids[sender]}", anchor, "≠ two conflicting messages",
            f"{KIND_NAMES[key[1]]} {key[3]}: {first} ≠ {second}", WARN, 0, (LabelSide.BELOW,), INK,
        )  # fmt: skip
    return list(found.values())


# --- the fleet ------------------------------------------------------------------------------------


def _services(frame: SceneFrame) -> list[Label]:
    found = []
    floor = frame.fleet_layout
    # A label below a service would cover the next one in a crowded column.
    ahead = floor.positions[:, None, :2] - floor.positions[None, :, :2]
    is_crowded = ((abs(ahead[..., 0]) < 1.0) & (abs(ahead[..., 1]) < CROWDED)).sum(axis=1) > 1
    for i, name in enumerate(floor.names):
        row = frame.state.services.get(name)
        anchor, label_radius = _tuple(floor.positions[i]), 0.82 * floor.size
        if kind_and_name(name)[0] != "service":
            found.append(_map_label(frame, name, anchor, label_radius))
            continue
        if row is None:
            found.append(
                Label(
                    f"service:{name}",
                    anchor,
                    name,
                    "callers",
                    DIM,
                    7,
                    (LabelSide.BELOW,),
                    DIM,
                    label_radius,
                )
            )
            continue
        status = HEALTH[row.health]
        is_healthy = row.health is Health.OK
        # The ring in which the service stands names its host.
        title = (row.service or name) if is_healthy else f"{status.glyph} {row.label}"
        colour = INK if is_healthy else status.colour
        sub = _service_subtitle(row)
        beside = is_crowded[i] and not floor.hosts
        found.append(
            Label(
                f"service:{name}",
                anchor,
                title,
                sub,
                colour,
                6 if is_healthy else 3,
                (*_BESIDE, *_UPRIGHT) if beside else (*_UPRIGHT, *_BESIDE),
                DIM,
                1.4 * label_radius if beside else label_radius,
            )
        )
    return [_on_path(frame, it) for it in found] if frame.path.hops else found


def _on_path(frame: SceneFrame, label: Label) -> Label:
    """Give a label on the failing path precedence, and mark that of the cause."""
    name, row = label.id.partition(":")[2], frame.state.incident
    if row is None or not any(name in it.names for it in frame.path.hops):
        return label
    label = label._replace(
        priority=2, sides=tuple(dict.fromkeys((*label.sides, *_UPRIGHT, *_BESIDE)))
    )
    if name != frame.path.cause:
        return label
    service = frame.state.services.get(name)
    title = f"✖ {service.label if service else kind_and_name(name)[1]} · {cause_word(row)}"
    sub = "" if label.sub == incident_note(row, name) else label.sub
    # The path arrives from the left.
    sides = tuple(it for it in label.sides if it is not LabelSide.LEFT)
    return label._replace(title=title, sub=sub, colour=BAD, priority=0, sides=sides)


def _map_label(
    frame: SceneFrame, key: str, anchor: tuple[float, float, float], label_radius: float
) -> Label:
    """Return the label of a site or an external dependency."""
    kind, name = kind_and_name(key)
    status = status_of(frame.state, kind, name)
    health_style, is_down = HEALTH[status.health], status.health is Health.BROKEN
    is_plain = kind == "site" and status.health is Health.OK and not status.mute_label
    return Label(
        f"service:{key}",
        anchor,
        f"{health_style.glyph} {_short(name)}",
        "" if is_plain else " · ".join(filter(None, (kind, status.word, status.mute_label))),
        health_style.colour if is_down else INK,
        2 if is_down else 6,
        (LabelSide.LEFT, LabelSide.RIGHT) if kind == "site" else (LabelSide.BELOW, LabelSide.ABOVE),
        DIM,
        1.5 * label_radius,
    )


def _service_subtitle(row: ServiceRow) -> str:
    rate = f"{row.rate:.1f}/s" if 0 < row.rate < 1 else f"{row.rate:.0f}/s"
    words = [rate] if row.rate or row.counts_requests else []
    if row.errors >= 0.005:
        words.append(f"{row.errors:.0%} errors")
    if row.mean_ms or row.p95_ms:
        words.append(f"{row.mean_ms or row.p95_ms:.0f} ms")
    if row.role:
        words.append(row.role)
    return _short(row.note, 32) or " · ".join(words)


# --- the incident ---------------------------------------------------------------------------------


def _incident(frame: SceneFrame) -> list[Label]:
    it, t_s, row = frame.episode, frame.t_s, frame.state.incident
    frozen = frame.state.swarm is not None and frame.state.swarm.frozen
    position = _tuple(ACTUATOR)
    words, colour = ("‖ frozen: no fix runs", WARN) if frozen else ("idle", DIM)
    found: list[Label] = []
    if it is not None and row is not None:
        if it.carried_s <= t_s < it.acted_s and t_s < it.closed_s:
            words, colour = "▣ holds a certificate", GOLD
        elif it.acted_s <= t_s < it.closed_s:
            words, colour = _acted(it)
        centre = _tuple(CENTRE)
        if t_s >= it.sealed_s and t_s < it.carried_s:
            sub = f"signed by a quorum: {it.quorum} of {it.members}"
            found.append(
                Label(
                    "certificate",
                    centre,
                    f"▣ certificate {row.certificate[:8]}",
                    sub,
                    GOLD,
                    1,
                    (LabelSide.RIGHT, LabelSide.ABOVE),
                    DIM,
                    0.95,
                )
            )
        elif it.threshold and it.acted_s == NEVER and it.closed_s == NEVER:
            against = f" · ✖ {it.rejects} against" if it.rejects else ""
            sub = f"✓ {it.accepts} of {it.members} in favour{against}"
            if it.signatures:
                sub = f"▣ {len(it.signatures)} of {it.members} have signed"
            title = _short(plan_title(row)) or "a plan"
            found.append(
                Label(
                    "plan",
                    centre,
                    title,
                    sub,
                    INK,
                    1,
                    (LabelSide.BELOW, LabelSide.ABOVE),
                    DIM,
                    0.95,
                )
            )
        is_recent = 0 <= t_s - it.closed_s < RESOLVED_SHOWN_S
        if it.recovered and is_recent and it.service in frame.fleet_layout.row_of:
            at = lifted(frame.fleet_layout.positions[frame.fleet_layout.row_of[it.service]], 1.2)[0]
            found.append(
                Label(
                    "incident",
                    _tuple(at),
                    "✓ resolved",
                    "confirmed by the agents",
                    OK,
                    1,
                    (LabelSide.RIGHT, LabelSide.ABOVE),
                )
            )
    found.append(
        Label(
            "actuator",
            position,
            "actuator",
            words,
            DIM,
            5,
            (LabelSide.RIGHT, LabelSide.LEFT),
            colour,
            0.85,
        )
    )
    return found


def _acted(it: IncidentTiming) -> tuple[str, Colour]:
    if it.outcome == NOT_DONE:
        return f"✖ not done: {it.target}", BAD
    if it.outcome == UNKNOWN:
        return f"? outcome unknown: {it.target}", WARN
    return "✓ acted", GOLD


def _short(text: str, max_chars: int = 40) -> str:
    """Return ``text``, or if it is too long its first clause or its first words."""
    if len(text) <= max_chars:
        return text
    clause = re.split(r", | \(|; ", text)[0]
    return clause if len(clause) <= max_chars else text[:max_chars].rsplit(" ", 1)[0] + " …"


def _notes(frame: SceneFrame) -> list[Label]:
    """Return the labels for consensus messages that were rejected, lost or late."""
    return [*_refused(frame), *_missing(frame), *_late(frame)]


def _refused(frame: SceneFrame) -> list[Label]:
    """Return a label for each reason why consensus messages were rejected, with their count."""
    rows = frame.messages
    found: dict[str, list[int]] = {}
    for index in np.flatnonzero(
        (rows.fate == MessageFate.REFUSED) & (frame.t_s >= rows.arrive_s)
    ).tolist():
        why = frame.reasons.get(int(rows.number[index]), "refused")
        if why != _ROUTINE_REJECTION:
            found.setdefault(why, []).append(index)
    return [
        _note(frame, indexes[0], f"✖ {why}{_times(indexes)}", "", BAD)
        for why, indexes in list(found.items())[:_MAX_NOTES]
    ]


def _missing(frame: SceneFrame) -> list[Label]:
    """Return a label for each agent that missed a consensus message that other agents received."""
    rows = frame.messages
    found: dict[int, list[int]] = {}
    for index in np.flatnonzero(rows.fate == MessageFate.MISSING).tolist():
        found.setdefault(int(rows.receiver[index]), []).append(index)
    return [
        _note(
            frame, indexes[0], f"? no record of arrival{_times(indexes)}",
            f"{frame.seats.ids[receiver]} has no record of it", DIM,
        )
        for receiver, indexes in list(found.items())[:_MAX_NOTES]
    ]  # fmt: skip


def _late(frame: SceneFrame) -> list[Label]:
    rows = frame.messages
    late = (
        (rows.flight_ms >= LATE_MS) & (rows.fate == MessageFate.TAKEN) & (frame.t_s < rows.arrive_s)
    )
    return [
        _note(
            frame, index,
            f"◷ {KIND_NAMES[int(rows.kind[index])]}, {rows.flight_ms[index] / 1000:.1f} s in transit",
            "", WARN,
        )
        for index in np.flatnonzero(late)[:_MAX_NOTES].tolist()
    ]  # fmt: skip


def _times(indexes: list[int]) -> str:
    return f" × {len(indexes)}" if len(indexes) > 1 else ""


def _note(frame: SceneFrame, index: int, title: str, sub: str, colour: Colour) -> Label:
    number = int(frame.messages.number[index])
    return Label(
        f"message:{number}",
        _tuple(frame.heads[index]),
        title,
        sub,
        colour,
        5,
        (LabelSide.ABOVE, LabelSide.BELOW, LabelSide.RIGHT),
        DIM,
        0.15,
    )


def _tuple(position: Floats | tuple[float, ...]) -> tuple[float, float, float]:
    return float(position[0]), float(position[1]), float(position[2])
