"""Text rendering of the top line, the banners and the plan panel of the incident screen."""

from datetime import tzinfo

from controlroom.console.draw.agents import ready_agents
from controlroom.console.draw.text import (
    GLYPHS,
    ROLES,
    Line,
    Role,
    Span,
    clean,
    clock,
    fitted,
    length_of,
    percent,
    span_of_time,
    within,
    wrapped,
)
from controlroom.shared.store import LinkStatus, Store
from controlroom.shared.user_health import served
from engine.stream.state import Health, IncidentRow, ScreenState

_ENDED = {"recovered", "subsided", "unfounded", "ended by people", "ended by itself or by people"}
_ONLY_OBSERVED = "only observed"
MOST_BANNERS = 6
"""Maximum number of banner lines at the top of the screen."""
_WITH_PEOPLE = {"handed over", "taken over", _ONLY_OBSERVED}


_TITLE = 11
"""Rank of the incident title. It is the highest, so all other segments are dropped first."""
MOST_BRIEF = 60
"""Maximum width in cells that the title may claim at the expense of other segments."""


class _Piece:
    """A segment of the top line. When space is short, the lowest rank is dropped first."""

    def __init__(self, rank: int, *spans: Span, right: bool = False) -> None:
        self.rank, self.spans, self.right = rank, spans, right

    def dimmed(self) -> "_Piece":
        """Return a greyed-out copy, for data that may be stale."""
        return _Piece(
            self.rank, *(Span(span.text, Role.DIM) for span in self.spans), right=self.right
        )

    def brief(self, spare: int = 0) -> "_Piece":
        """Shorten a title to the part before its colon plus ``spare`` cells.

        The part after the colon is the cause. Segments other than the title are returned unchanged.
        """
        span, length = self.spans[0], length_of(self.spans)
        broken = length_of([Span(span.text.partition(": ")[0])])
        room = min(length, broken + 1, MOST_BRIEF) + spare
        if self.rank != _TITLE or length <= room:
            return self
        return _Piece(_TITLE, Span(fitted(span.text, room), span.role))


def top_line(store: Store, now_ns: int, width: int, zone: tzinfo | None = None) -> Line:
    """Return the top line: the incident, its impact and duration, swarm health and data age."""
    state = store.shown
    told = [*_what(state, zone), *_how_bad(state, zone), *_swarm(state)]
    if store.gaps:
        told.append(_Piece(0, Span(f"▲ {store.gaps} skipped", Role.WARN), right=True))
    if store.status(now_ns) in (LinkStatus.STALE, LinkStatus.WAITING):
        told = [piece.dimmed() for piece in told]
    pieces = [*told, _Piece(9, _age(store, now_ns), right=True)]
    while len(pieces) > 2 and _needed([it.brief() for it in pieces], 2) > width:
        pieces.remove(min(pieces, key=lambda piece: piece.rank))
    spare = width - _needed([it.brief() for it in pieces], 2)
    pieces = [it.brief(spare) for it in pieces]
    between = 3 if _needed(pieces, 3) <= width else 2
    left = _joined([piece for piece in pieces if not piece.right], between)
    right = _joined([piece for piece in pieces if piece.right], between)
    gap = max(bool(right), width - 2 - length_of(left) - length_of(right))
    return Line("top", (Span(" "), *left, Span(" " * gap), *right, Span(" ")))


def _needed(pieces: list[_Piece], between: int) -> int:
    return 2 + sum(length_of(piece.spans) + between for piece in pieces) - between


def _joined(pieces: list[_Piece], between: int) -> list[Span]:
    spans: list[Span] = []
    for piece in pieces:
        spans += [Span(" " * between), *piece.spans] if spans else piece.spans
    return spans


def _what(state: ScreenState, zone: tzinfo | None) -> list[_Piece]:
    incident = state.incident
    if incident is None:
        if state.slo is not None and not state.slo.green:
            return [
                _Piece(10, Span("▲ SLO RED", Role.WARN)),
                _Piece(3, Span("nothing claimed yet")),
            ]
        users = served(state)
        if users is not None and users.is_bad:
            return [
                _Piece(10, Span("▲ USERS SUFFER", Role.WARN)),
                _Piece(3, Span("nothing claimed yet")),
            ]
        if not state.services:
            return [_Piece(10, Span("○ NO DATA", Role.DIM))]
        return [_Piece(10, Span("● NO INCIDENT", Role.OK))]
    word = _word(incident)
    title = _Piece(_TITLE, Span(clean(incident.title), Role.STRONG))
    key = _Piece(1, Span(clean(incident.key), Role.DIM))
    if incident.closed_ms:
        took = span_of_time(incident.closed_ms - incident.opened_ms)
        return [_Piece(10, word), title, key, _Piece(7, Span(f"took {took}"))]
    more = [_Piece(8, Span(f"+{len(state.beside)} open: m", Role.WARN))] if state.beside else []
    since = span_of_time(state.at_ms - incident.opened_ms)
    began = _Piece(2, Span(f"since {clock(incident.opened_ms, zone)}"))
    lasts = _Piece(7, Span(f"for {since}", Role.STRONG))
    return [_Piece(10, word), title, *more, key, began, lasts]


def _word(incident: IncidentRow) -> Span:
    status = clean(incident.status)
    if status in _ENDED:
        return Span(f"● {status.upper()}", Role.OK)
    if status in _WITH_PEOPLE:
        return Span(f"■ {status.upper()}", Role.BROKEN)
    if status == "claimed":
        return Span("▲ CLAIMED", Role.WARN)
    return Span(f"✖ {status.upper()}", Role.BROKEN)


def _how_bad(state: ScreenState, zone: tzinfo | None) -> list[_Piece]:
    slo = state.slo
    if slo is None:
        users = served(state)
        if users is None:
            return []
        words = f"{GLYPHS[users.health]} users: {clean(users.in_words(zone))}"
        return [_Piece(9 if users.is_bad else 6, Span(words, ROLES[users.health]))]
    role, glyph = (Role.OK, "●") if slo.green else (Role.BROKEN, "✖")
    said = Span(f"{glyph} {clean(slo.subject)} {percent(slo.success)} good", role)
    return [_Piece(6, said)]


def _swarm(state: ScreenState) -> list[_Piece]:
    swarm = state.swarm
    if swarm is None:
        return [_Piece(5, Span("swarm …", Role.DIM), right=True)]
    ready = ready_agents(state)
    health = (
        Health.OK if ready == swarm.n else Health.WARN if ready >= swarm.quorum else Health.BROKEN
    )
    glyph, role = {
        Health.OK: ("●", Role.OK),
        Health.WARN: ("▲", Role.WARN),
    }.get(health, ("✖", Role.BROKEN))
    budget_role = Role.PLAIN if swarm.budget else Role.WARN
    return [
        _Piece(5, Span(f"{glyph} swarm {ready}/{swarm.n}", role), right=True),
        _Piece(4, Span(f"fault budget {swarm.budget}/{swarm.f}", budget_role), right=True),
    ]


def _age(store: Store, now_ns: int) -> Span:
    age = span_of_time(store.age_ns(now_ns) // 1_000_000)
    match store.status(now_ns):
        case LinkStatus.LIVE:
            # Show "live" for every age below the threshold, because a flickering number is just
            # noise.
            return Span("● live", Role.OK)
        case LinkStatus.STALE:
            return Span(f"▲ {age} old", Role.WARN)
        case LinkStatus.CONNECTING:
            return Span("○ connecting", Role.DIM)
        case LinkStatus.REPLAY:
            return Span("▷ replay", Role.ACCENT)
        case LinkStatus.WAITING:
            return Span("✖ no engine" if store.is_empty else f"✖ {age} old", Role.BROKEN)


def banner_lines(store: Store, now_ns: int, width: int, zone: tzinfo | None = None) -> list[Line]:
    """Return the banners that need the user's attention, most urgent first."""
    state = store.shown
    said = [*_about_the_link(store, now_ns, zone), *_about_the_view(store)]
    if state.swarm is not None and state.swarm.frozen:
        said.append(("❄ FROZEN  all automation is stopped; the space bar thaws it", Role.WARN))
    said += [(f"▲ {clean(notice)}", Role.WARN) for notice in state.notices]
    if state.drill is not None and state.drill.running:
        said.append((f"◇ drill {clean(state.drill.text)}".rstrip(), Role.ACCENT))
    lines = []
    for number, (text, role) in enumerate(said):
        lines += [
            Line(f"banner{number}", (Span(f" {part}", role),))
            for part in within(text, width - 2, 2)
        ]
    asked = _question(store, width)
    return [*lines[: MOST_BANNERS - len(asked)], *asked]


def _question(store: Store, width: int) -> list[Line]:
    """Return the prompt that asks which service an unknown name in the telemetry belongs to.

    The prompt lists the keys that answer it or, if this console cannot answer, the command to run.
    """
    row = store.question
    if row is None:
        return []
    keys = "i yes, x no, o another" if row.service else "i chooses, x none"
    text = f"? {row.text}  {keys if store.answers_names else row.order}"
    text += f"  ({row.why})" if row.why else ""
    return [
        Line("question", (Span(f" {part}", Role.ACCENT),))
        for part in within(clean(text), width - 2, 2)
    ]


def _about_the_link(store: Store, now_ns: int, zone: tzinfo | None) -> list[tuple[str, Role]]:
    status = store.status(now_ns)
    if status is LinkStatus.STALE:
        age = span_of_time(store.age_ns(now_ns) // 1_000_000)
        return [(f"▲ STALE  the engine has said nothing for {age}", Role.WARN)]
    if status is not LinkStatus.WAITING:
        return []
    retry = -(-store.retry_in_ns(now_ns) // 1_000_000_000)
    again = f"next try in {retry} s" if retry else "trying now"
    as_of = f"; shown as of {clock(store.live.at_ms, zone)}" if not store.is_empty else ""
    return [(f"✖ NOT CONNECTED{as_of}; {again}: {clean(store.reason)}", Role.BROKEN)]


def _about_the_view(store: Store) -> list[tuple[str, Role]]:
    if not store.paused:
        return []
    back = span_of_time(store.behind_ns // 1_000_000)
    return [(f"‖ PAUSED −{back}, {store.behind} behind  [ and ] step, p goes on live", Role.ACCENT)]


def plan_lines(state: ScreenState, width: int, zone: tzinfo | None = None) -> list[Line]:
    """Return the plan panel: the proposed action, its reason, blast radius, votes and expiry."""
    incident = state.incident
    if incident is None:
        return _at_rest(state, width)
    if not incident.plan:
        causes = _fact("causes", ", ".join(map(clean, incident.hypotheses)), width)
        with_people = clean(incident.status) in _WITH_PEOPLE
        said = "no repair waits: this is for people" if with_people else "no plan yet"
        waits = _waits(incident, width)
        status = Line("", (Span(said, Role.DIM),))
        return [*causes, *waits, *_runbook(incident, width), status, *_log(incident, width, zone)]
    # An expiry time of 0 means that the plan is gone and only its description is left.
    has_lapsed = not incident.certificate and 0 < incident.not_after_ms < state.at_ms
    asked = incident.needs_approval and not incident.closed_ms and not has_lapsed
    lines = _ask(incident, state.at_ms, width) if asked else []
    if incident.status == _ONLY_OBSERVED:
        lines = _observing(incident, width)
    lines += [
        *_waits(incident, width),
        *_fact("plan", clean(incident.plan), width, Role.STRONG),
        *_votes(incident, width),
        *_fact("because", ", ".join(map(clean, incident.hypotheses)), width)[:2],
        *_runbook(incident, width),
        *_fact("reaches", ", ".join(map(clean, incident.blast_radius)) or "nothing else", width),
    ]
    if incident.certificate:
        lines += _fact("certified", f"{clean(incident.certificate)[:16]}…", width, Role.OK)
    elif has_lapsed:
        since = f"at {clock(incident.not_after_ms, zone)}: nobody can carry it out any more"
        lines += _fact("▲ lapsed", since, width, Role.DIM if incident.closed_ms else Role.WARN)
    else:
        until = f"{clock(incident.not_after_ms, zone)}, digest {clean(incident.plan_digest)[:8]}…"
        lines += _fact("valid to", until, width, Role.DIM)
    return [*lines, *_log(incident, width, zone)]


def _log(incident: IncidentRow, width: int, zone: tzinfo | None) -> list[Line]:
    """Render the log line and its stack trace, with a timestamp so that it is not taken as current."""
    if not incident.log_line:
        return []
    lines = _fact("log", f"{clock(incident.log_ms or 0, zone)} {clean(incident.log_line)}", width)
    for number, frame in enumerate(incident.log_trace or ()):
        lines += _fact("" if number else "trace", clean(frame), width, Role.DIM)
    return lines


def _waits(incident: IncidentRow, width: int) -> list[Line]:
    """Render the reason why the swarm is blocked, which the incident's status does not show."""
    return _fact("▲ waits", clean(incident.held or ""), width, Role.WARN)


def _runbook(incident: IncidentRow, width: int) -> list[Line]:
    return _fact("runbook", clean(incident.runbook or ""), width)


def _at_rest(state: ScreenState, width: int) -> list[Line]:
    lines = [Line("plan", (Span("no incident: nothing to decide", Role.DIM),))]
    swarm = state.swarm
    if swarm is not None:
        lines += _fact("policy", clean(swarm.policy), width)
        lines += _fact("cluster", f"{clean(swarm.cluster)}, epoch {swarm.epoch}", width, Role.DIM)
    return lines


def _ask(incident: IncidentRow, at_ms: int, width: int) -> list[Line]:
    left_ms = incident.not_after_ms - at_ms
    # "13:20 min left" would be read as a time of day.
    left = f"{left_ms // 60_000} min" if left_ms >= 120_000 else f"{max(0, left_ms) // 1_000} s"
    text = f"▲ YOUR APPROVAL IS NEEDED  a approves, r refuses, {left} left"
    return [Line("plan", (Span(part, Role.WARN),)) for part in wrapped(text, width)]


def _observing(incident: IncidentRow, width: int) -> list[Line]:
    target = clean(incident.target or "SERVICE")
    text = f"■ NOT DONE: IT MAY ONLY OBSERVE  main.py trust {target} ask has it ask you"
    return [Line("plan", (Span(part, Role.WARN),)) for part in wrapped(text, width)]


def _votes(incident: IncidentRow, width: int) -> list[Line]:
    role = {"low": Role.OK, "medium": Role.WARN}.get(incident.risk, Role.BROKEN)
    glyph = {"low": "●", "medium": "▲"}.get(incident.risk, "✖")
    enough = Role.OK if incident.accepts >= incident.threshold else Role.PLAIN
    against = f"{incident.rejects} against, " if incident.rejects else ""
    votes = f"{incident.accepts} for, {against}{incident.threshold} needed"
    counted = (Span("votes     ", Role.DIM), Span(votes, enough))
    risk = Span(f"{glyph} {clean(incident.risk)}", role)
    together = (*counted, Span("   risk ", Role.DIM), risk)
    if length_of(together) <= width:
        return [Line("plan", together)]
    return [Line("plan", counted), Line("plan", (Span("risk      ", Role.DIM), risk))]


def _fact(name: str, text: str, width: int, role: Role = Role.PLAIN) -> list[Line]:
    if not text:
        return []
    parts = within(text, width - 10, 3)
    labels = [name, *[""] * (len(parts) - 1)]
    return [
        Line("plan", (Span(f"{label:<10}", Role.DIM), Span(part, role)))
        for label, part in zip(labels, parts, strict=True)
    ]
