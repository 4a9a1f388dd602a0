"""Content of the side panel about the object selected in the 3D scene. No I/O."""

from collections.abc import Sequence

from controlroom.shared.incidents import brief_of
from controlroom.shared.row_accessors import concerns
from controlroom.window.cards import (
    Bar,
    Card,
    CardSpan,
    CardText,
    Row,
    Sparkline,
    cut,
    headline_rows,
    incident_label,
    path_rows,
    status_row,
    text,
    votes_bar,
    wrapped,
)
from controlroom.window.scene.map_objects import kind_and_name
from controlroom.window.scene.missing import MissingDelivery
from controlroom.window.scene.model import SceneFrame
from controlroom.window.scene.palette import (
    BAD,
    DIM,
    GOLD,
    HEALTH,
    INK,
    KIND_NAMES,
    KINDS,
    OK,
    ROLES,
    WARN,
)
from controlroom.window.timeline import TimedMessage
from engine.stream.changes import with_short_paths
from engine.stream.labels import author_label, event_label, phase_label
from engine.stream.service_status import service_traffic
from engine.stream.state import IncidentRow, LinkRow, ScreenState, ServiceRow
from engine.stream.system_map import site_figures, status_of
from engine.stream.work import WORK_WORDS, work_in_order, work_note

_VOTES = {"accept": ("✓ accepts", OK), "reject": ("✖ rejects", BAD), "abstain": ("– abstains", DIM)}
_MAX_AGENT_ENTRIES = 6
_DIFF_ROW_CHARS = 36
_MAX_SECTION_ITEMS = 3


def details(thing: str, frame: SceneFrame, message: TimedMessage | None = None) -> Card | None:
    """Return the details card of the selected object, or None if the object no longer exists.

    Args:
        thing: The object's ID, as returned by ``scene.picking``.
        frame: The displayed frame.
        message: The consensus message, if ``thing`` refers to one.
    """
    kind, _, name = thing.partition(":")
    match kind:
        case "agent":
            return _agent(name, frame)
        case "service":
            return _service(name, frame.state) or _map_object(name, frame.state)
        case "link":
            row = frame.state.links.get(name)
            return _link(row) if row is not None else None
        case "message":
            lack = frame.lacks.get(int(name))
            if lack is not None:
                return _missing_message(lack)
            return _message(message, frame) if message is not None else None
        case "role":
            return _role(name, frame)
        case "actuator":
            return _actuator(frame.state)
        case "plan" | "certificate" | "incident" | "council":
            return _incident(frame.state)
        case _:
            return None


def fact(name: str, value: str, colour: tuple[int, int, int] = INK) -> CardText:
    """Return a row with a name on the left and a value on the right."""
    return CardText((CardSpan(name, DIM),), (CardSpan(cut(value, 34), colour, mono=True),))


def heading(words: str) -> CardText:
    """Return a section heading row."""
    return text(words.upper(), DIM, mono=True)


# --- one card per object type ---------------------------------------------------------------------


def _agent(name: str, frame: SceneFrame) -> Card | None:
    state = frame.state
    row = state.agents.get(name)
    if row is None:
        return None
    style, status = ROLES.get(row.role), HEALTH[row.health]
    rows: list[Row] = [
        text(f"{style.glyph if style else '●'} {name}", style.colour if style else INK, large=True),
        fact("health", f"{status.glyph} {status.word}", status.colour),
        fact("phase", phase_label(row.phase)),
        fact("view, executed", f"{row.view}, {row.executed}"),
        fact("restarts", str(row.restarts)),
        fact("public key", f"{row.key[:24]}…" if row.key else "not reported"),
    ]
    if row.primary:
        rows.append(fact("leads this view", "♛ primary"))
    if name in frame.seats.row_of and frame.quarantine_progress[frame.seats.row_of[name]] > 0:
        rows.append(text("✖ quarantined: its votes do not count", BAD))
    tally, swarm = frame.tally, state.swarm
    if tally is not None and swarm is not None and name in frame.seats.row_of:
        agent_index = frame.seats.row_of[name]
        for label, values in (("prepare", tally.prepares), ("commit", tally.commits)):
            rows.append(votes_bar(label, int(values[agent_index]), swarm))
        if tally.against[agent_index]:
            rows.append(
                text(f"≠ has {int(tally.against[agent_index])} votes for another digest", WARN)
            )
    if row.vote:
        word, colour = _VOTES.get(row.vote, (row.vote, INK))
        rows.append(fact("vote on the plan", word, colour))
    return Card("AGENT", (*rows, *_agent_entries(name, state)), status.colour)


def _agent_entries(name: str, state: ScreenState) -> list[Row]:
    """Return rows with the agent's latest entries in the incident's timeline, newest first."""
    rows: list[Row] = []
    entries = [entry for entry in state.timeline if entry.who == name]
    for entry in reversed(entries[-_MAX_AGENT_ENTRIES:]):
        rows += [
            heading(f"{event_label(entry.kind)}  entry {entry.sequence_number}"),
            *wrapped(entry.text),
        ]
    return rows


def _service(name: str, state: ScreenState) -> Card | None:
    row = state.services.get(name)
    if row is None:
        return None
    status, traffic = HEALTH[row.health], service_traffic(state, row)
    rows: list[Row] = [
        text(row.label, INK, large=True),
        fact("health", f"{status.glyph} {status.word}", status.colour),
        *_traffic(row, traffic.rate, traffic.errors),
        fact("release", row.release or "not reported"),
        *([fact("pid", str(row.pid))] if row.pid else []),
    ]
    if row.note:
        rows += wrapped(row.note, status.colour)
    incidents = [it for it in (state.incident, *state.beside.values()) if it and not it.closed_ms]
    findings = [it.finding for it in incidents if it.finding is not None]
    statements = [it.statement for it in findings if it.service == name]
    statements += [it.statement for it in state.warnings.values() if it.service == name]
    rows += _section("findings", statements)
    rows += _section(
        "background work",
        [
            f"{HEALTH[it.health].glyph} {it.kind} {it.label}: {work_note(it) or WORK_WORDS[it.health]}"
            for it in work_in_order(state)
            if name == it.service or name in it.consumers
        ],
    )
    changes = sorted(state.changes.values(), key=lambda it: -it.at_ms)
    rows += _section(
        "recent changes",
        [
            f"{with_short_paths(it.summary)} ({'undone' if it.reverted_ms else it.verdict})"
            for it in changes
            if it.service == name
        ],
    )
    for title, calls in (
        ("called by", [it for it in state.links.values() if it.callee == name]),
        ("calls", [it for it in state.links.values() if it.caller == name]),
    ):
        if calls:
            rows.append(heading(title))
        for call in calls[:6]:
            other = call.caller if title == "called by" else call.callee
            colour = BAD if call.errors >= 0.1 else WARN if call.errors >= 0.02 else INK
            summary = f"{call.rate:.1f}/s  {call.errors:.0%} errors"
            if not (call.rate or call.errors) or call.health is not None:
                summary = f"probe: {call.note}" if call.health is not None else "none counted"
            rows.append(fact(other, summary, colour))
    claims = [entry for entry in state.timeline if concerns(entry, name)]
    for entry in reversed(claims[-3:]):
        rows += [
            heading(f"{event_label(entry.kind)}  {author_label(entry.who)}"),
            *wrapped(entry.text, max_lines=4),
        ]
    return Card("SERVICE", tuple(rows), status.colour)


def _map_object(key: str, state: ScreenState) -> Card | None:
    """Return the card of a site or an external dependency."""
    kind, name = kind_and_name(key)
    if name not in (state.sites if kind == "site" else state.externals):
        return None
    status = status_of(state, kind, name)
    health_style = HEALTH[status.health]
    rows: list[Row] = [
        text(name, INK, large=True),
        *wrapped(f"{health_style.glyph} {status.text}", max_lines=4),
    ]
    if kind == "external":
        calls = state.map.connections if state.map else ()
        rows += _section("called by", [caller for caller, callee in calls if callee == name])
        return Card("EXTERNAL DEPENDENCY", tuple(rows), health_style.colour)
    site = state.sites[name]
    figures = zip(("latency", "up in 24 h", "traffic"), site_figures(site), strict=True)
    rows += [fact(label, it or "not measured") for label, it in figures]
    rows += _section("served by", [*site.backends, site.proxy])
    return Card("SITE", tuple(rows), health_style.colour)


def _traffic(row: ServiceRow | LinkRow, rate: float | None, errors: float | None) -> list[Row]:
    share = errors or 0.0
    colour = BAD if share >= 0.1 else WARN if share >= 0.02 else INK
    bar = Bar("errors", share, 1.0, 0.0, colour, f"{share:.1%}")
    took = row.mean_ms or row.p95_ms
    return [
        fact("requests", "not measured" if rate is None else f"{rate:.1f} per second"),
        fact("errors", "not measured") if errors is None else bar,
        fact("latency" if row.mean_ms else "p95", f"{took:.0f} ms" if took else "not reported"),
    ]


def _link(row: LinkRow) -> Card:
    title = text(f"{row.caller} → {row.callee}", INK, large=True)
    if row.health is not None:
        # This link is checked by a synthetic probe, so it has no request counts.
        health_style = HEALTH[row.health]
        return Card(
            "CALL",
            (title, fact("probe result", f"{health_style.glyph} {row.note}", health_style.colour)),
        )
    if not (row.rate or row.errors):
        return Card("CALL", (title, fact("requests", "none counted")))
    return Card(
        "CALL", (title, *_traffic(row, row.rate, row.errors)), BAD if row.errors >= 0.1 else None
    )


def _message(sent: TimedMessage, frame: SceneFrame) -> Card:
    event = sent.event
    style = KINDS.get(event.kind)
    flight_ms = (sent.received_s - sent.sent_s) * 1000
    rows: list[Row] = [
        text(f"{style.glyph if style else '·'} {event.kind}", style.colour if style else INK, large=True),
        fact("from", event.sender),
        fact("to", event.receiver),
        fact("view, number", f"{event.view}, {event.sequence_number}"),
        fact("digest", event.digest.hex()),
        fact("transit time", f"{flight_ms:.2f} ms" if flight_ms > 0 else "not reported"),
        fact("result", f"✖ {event.refused}", BAD) if event.refused else fact("result", "✓ accepted", OK),
    ]  # fmt: skip
    other = _contradicted(sent, frame)
    if other:
        rows += [
            heading("two conflicting messages"),
            CardText((CardSpan(other[0], WARN, mono=True),), (CardSpan(other[1], BAD, mono=True),)),
            *wrapped(
                "The same agent signed both for the same round. This proves that it is faulty."
            ),
        ]
    rows += wrapped("From the unverified message trace. Only the ledger is authoritative.", DIM)
    return Card("MESSAGE", tuple(rows), BAD if event.refused or other else None)


def _missing_message(lack: MissingDelivery) -> Card:
    broadcast = lack.broadcast
    style = KINDS.get(broadcast.kind)
    rows = (
        text(
            f"{style.glyph if style else '·'} {broadcast.kind}",
            style.colour if style else INK,
            large=True,
        ),
        fact("from", broadcast.sender),
        fact("to", lack.receiver),
        fact("view, number", f"{broadcast.view}, {broadcast.sequence_number}"),
        fact("digest", lack.first.event.digest.hex()),
        fact("result", "? no record of arrival", WARN),
        *wrapped(
            f"{lack.first.event.receiver} received this message, but {lack.receiver} has "
            "no record of it. It was lost or never sent: the trace lists only received "
            "messages."
        ),
    )
    return Card("MESSAGE", rows, WARN)


def _contradicted(sent: TimedMessage, frame: SceneFrame) -> tuple[str, str] | None:
    """Return the hashes of two conflicting consensus messages from the given message's sender.

    The hashes are hexadecimal. Returns None if the sender did not contradict itself in that consensus round.
    """
    event = sent.event
    sender = frame.seats.row_of.get(event.sender)
    if sender is None or event.kind not in KIND_NAMES:
        return None
    key = (sender, KIND_NAMES.index(event.kind), event.view, event.sequence_number)
    pair = frame.contradictions.get(key)
    if pair is None:
        return None
    first, second = (f"{digest & (1 << 64) - 1:016x}" for digest in pair)
    return first, second


def _role(name: str, frame: SceneFrame) -> Card:
    style = ROLES.get(name)
    rows = [row for row in frame.state.agents.values() if row.role == name]
    counts = {status: sum(row.health is status for row in rows) for status in HEALTH}
    card_rows: list[Row] = [
        text(f"{style.glyph if style else '●'} {name} × {len(rows)}", large=True)
    ]
    card_rows += [
        fact(f"{HEALTH[status].glyph} {HEALTH[status].word}", str(count), HEALTH[status].colour)
        for status, count in counts.items()
        if count
    ]
    unhealthy = [row for row in rows if HEALTH[row.health].word != "ok"]
    card_rows += [fact(row.id, phase_label(row.phase)) for row in unhealthy[:8]]
    return Card("ROLE", tuple(card_rows))


def _actuator(state: ScreenState) -> Card:
    frozen = state.swarm is not None and state.swarm.frozen
    row = state.incident
    rows: list[Row] = [
        text("Actuator", large=True),
        fact("automation", "‖ frozen" if frozen else "✓ on", WARN if frozen else OK),
        *wrapped(
            "Runs a fix only with a certificate, and verifies the quorum's signatures itself."
        ),
    ]
    if row is not None and row.certificate:
        rows += [fact("certificate", f"▣ {row.certificate[:16]}", GOLD), *_fix_rows(row)]
    rows += [
        it
        for entry in state.timeline
        if entry.kind in ("acted", "undone")
        for it in (
            heading(f"{event_label(entry.kind)}  entry {entry.sequence_number}"),
            *wrapped(entry.text),
        )
    ]
    return Card("ACTUATOR", tuple(rows), WARN if frozen else None)


def _incident(state: ScreenState) -> Card | None:
    row = state.incident
    if row is None:
        return None
    brief = brief_of(row)
    rows: list[Row] = [
        *headline_rows(row),
        status_row(row, state),
        *(wrapped(brief.impact) if brief.impact else ()),
        *path_rows(row, state),
        *(wrapped(f"! {row.held}", WARN) if row.held and not row.closed_ms else ()),
        fact("incident", row.key),
        fact("attempt, version", f"{row.attempt}, {row.version}"),
        heading("plan"),
        *_fix_rows(row),
        fact("digest", row.plan_digest[:24] or "–"),
        fact("risk", row.risk or "–"),
        fact("certificate", row.certificate[:24] or "not yet", GOLD if row.certificate else DIM),
        heading("cause"),
        *wrapped(brief.cause or "unknown", max_lines=6),
    ]
    if brief.request_path:
        rows.append(heading("tests along the request"))
        for line in brief.request_path:
            rows += wrapped(line.replace("✗", "✖", 1), BAD if "✗" in line[:3] else INK, max_lines=4)
    rows += _section("evidence", brief.evidence)
    rows += _section("what changed", [with_short_paths(it) for it in row.what_changed or ()])
    rows += _diff_rows(brief.diff)
    if row.finding is not None and row.finding.next_command:
        rows += [heading("next command"), *wrapped(row.finding.next_command, max_lines=6)]
    if state.slo is not None:
        rows.append(Sparkline(state.slo.history, 120))
    return Card(incident_label(row), tuple(rows), BAD if not row.closed_ms else OK)


def _diff_rows(diff: Sequence[str]) -> list[Row]:
    """Return the lines of a diff. A long line is continued on indented rows."""
    rows = [
        text(("  " if start else "") + line[start : start + _DIFF_ROW_CHARS], mono=True)
        for line in diff
        for start in range(0, len(line), _DIFF_ROW_CHARS)
    ]
    return [heading("diff of the blamed change"), *rows] if rows else []


def _fix_rows(row: IncidentRow) -> list[Row]:
    """Return the plan's steps, each with its command and host, and the plan's warnings."""
    if row.brief is None or not row.brief.fix:
        return wrapped(row.plan or "none yet")
    rows: list[Row] = []
    for step in row.brief.fix:
        rows += wrapped(step.text, max_lines=8)
        if step.command:
            prompt = f"on {step.host}:" if " " in step.host else f"{step.host}$"
            rows += wrapped(f"{prompt} {step.command}", DIM, max_lines=10)
    return rows + [
        it for words in row.brief.warnings for it in wrapped(f"! {words}", WARN, max_lines=10)
    ]


def _section(title: str, texts: Sequence[str]) -> list[Row]:
    """Return a heading and the first few ``texts``, or nothing if there are no texts."""
    rows = [row for words in texts[:_MAX_SECTION_ITEMS] for row in wrapped(words, max_lines=6)]
    if len(texts) > _MAX_SECTION_ITEMS:
        rows.append(text(f"and {len(texts) - _MAX_SECTION_ITEMS} more", DIM))
    return [heading(title), *rows] if rows else []
