"""Text rendering of the status line and of the banners below the tab bar."""

from datetime import tzinfo

from controlroom.console.draw.agents import ready_agents
from controlroom.console.draw.text import (
    GLYPHS,
    ROLES,
    StyledLine,
    TextRole,
    TextSpan,
    cell_width,
    clean,
    clock,
    cut_at_word,
    fit_to_width,
    format_short_duration,
    percent,
    wrap_and_elide,
)
from controlroom.shared.incidents import (
    UNCONFIRMED,
    brief_of,
    name_of,
    open_incidents,
)
from controlroom.shared.store import LinkStatus, ScreenStore
from controlroom.shared.user_health import user_facing_health
from engine.core.quantities import pluralize
from engine.stream.incident_status import fleet_notices
from engine.stream.service_status import slo_health
from engine.stream.state import Health, IncidentRow, ScreenState

MAX_BANNERS = 6
"""Maximum number of banner lines at the top of the screen."""
_ALWAYS = 10
"""Rank of the segments that are never dropped."""
_TITLE_RANK = 11
"""Rank of the incident's headline, which is shortened instead of dropped."""
MAX_BRIEF_TITLE_WIDTH = 44
"""Maximum width in cells that the title may claim at the expense of other segments."""


class _Segment:
    """A segment of the top line. When space is short, the lowest rank is dropped first."""

    def __init__(self, rank: int, *spans: TextSpan, right: bool = False) -> None:
        self.rank, self.spans, self.right = rank, spans, right

    def dimmed(self) -> _Segment:
        """Return a greyed-out copy, for data that may be stale."""
        return _Segment(
            self.rank, *(TextSpan(span.text, TextRole.DIM) for span in self.spans), right=self.right
        )

    def brief(self, spare: int = 0) -> _Segment:
        """Return this segment of the top line, shortened if it is the incident's title.

        A title reads "symptom: cause". The symptom is kept, followed by up to ``spare`` more terminal cells.
        """
        span, length = self.spans[0], cell_width(self.spans)
        broken = cell_width([TextSpan(span.text.partition(": ")[0])])
        room = min(length, broken + 1, MAX_BRIEF_TITLE_WIDTH) + spare
        if self.rank != _TITLE_RANK or length <= room:
            return self
        return _Segment(_TITLE_RANK, TextSpan(fit_to_width(span.text, room), span.role))


def top_line(
    store: ScreenStore,
    now_ns: int,
    width: int,
    zone: tzinfo | None = None,
    *,
    selected: IncidentRow | None = None,
    with_headline: bool = True,
) -> StyledLine:
    """Return the status line: open incidents, user impact, freeze, agents and connection.

    The ``selected`` incident comes first, with its headline unless a view already shows that.
    """
    state = store.shown
    incidents = _incident_segments(state, selected or state.incident, with_headline)
    segments = [*incidents, *_impact_segments(state, zone), *_swarm(state)]
    if state.warnings:
        count = f"▲ {pluralize(len(state.warnings), 'warning')}"
        segments.append(_Segment(3, TextSpan(count, TextRole.WARN)))
    if state.swarm is not None and state.swarm.frozen:
        segments.append(_Segment(_ALWAYS, TextSpan("❄ frozen", TextRole.WARN), right=True))
    if store.gaps:
        segments.append(_Segment(0, TextSpan(f"▲ {store.gaps} skipped", TextRole.WARN), right=True))
    if store.status(now_ns) in (LinkStatus.STALE, LinkStatus.WAITING):
        segments = [piece.dimmed() for piece in segments]
    pieces = [*segments, _Segment(_ALWAYS, _age(store, now_ns), right=True)]
    for piece in sorted(pieces, key=lambda piece: piece.rank):
        if piece.rank < _ALWAYS and _total_width([it.brief() for it in pieces], 2) > width:
            pieces.remove(piece)
    spare = width - _total_width([it.brief() for it in pieces], 2)
    pieces = [it.brief(spare) for it in pieces]
    between = 3 if _total_width(pieces, 3) <= width else 2
    left = _joined([piece for piece in pieces if not piece.right], between)
    right = _joined([piece for piece in pieces if piece.right], between)
    gap = max(bool(right), width - 2 - cell_width(left) - cell_width(right))
    return StyledLine("top", (TextSpan(" "), *left, TextSpan(" " * gap), *right, TextSpan(" ")))


def _total_width(pieces: list[_Segment], between: int) -> int:
    return 2 + sum(cell_width(piece.spans) + between for piece in pieces) - between


def _joined(pieces: list[_Segment], between: int) -> list[TextSpan]:
    spans: list[TextSpan] = []
    for piece in pieces:
        spans += [TextSpan(" " * between), *piece.spans] if spans else piece.spans
    return spans


def _incident_segments(
    state: ScreenState, selected: IncidentRow | None, with_headline: bool
) -> list[_Segment]:
    rows = sorted(open_incidents(state), key=lambda row: row is not selected)
    if not rows:
        return [_Segment(_ALWAYS, _calm_span(state))]
    first, *others = rows
    brief, name = brief_of(first), clean(name_of(first))
    glyph, role = ("▲", TextRole.WARN) if first.status == UNCONFIRMED else ("✖", TextRole.BROKEN)
    segments = [_Segment(_ALWAYS, TextSpan(f"{glyph} {name}", role))]
    if with_headline:
        segments.append(_Segment(_TITLE_RANK, TextSpan(clean(brief.headline), TextRole.STRONG)))
        segments.append(_Segment(7, TextSpan(clean(brief.state), TextRole.WARN)))
    if others:
        more = f"+{len(others)} open"
        segments.append(_Segment(_ALWAYS, TextSpan(more, TextRole.WARN)))
        names = ", ".join(clean(name_of(row)) for row in others[:3])
        segments.append(_Segment(4, TextSpan(f"({names})", TextRole.WARN)))
    return segments


def _calm_span(state: ScreenState) -> TextSpan:
    if state.slo is not None and not state.slo.green:
        return TextSpan("▲ SLO RED", TextRole.WARN)
    users = user_facing_health(state)
    if users is not None and users.is_bad:
        return TextSpan("▲ USER IMPACT", TextRole.WARN)
    if not state.services:
        return TextSpan("○ NO DATA", TextRole.DIM)
    return TextSpan("● NO INCIDENT", TextRole.OK)


def _impact_segments(state: ScreenState, zone: tzinfo | None) -> list[_Segment]:
    slo = state.slo
    if slo is None:
        users = user_facing_health(state)
        if users is None:
            return []
        words = f"{GLYPHS[users.health]} users: {clean(users.in_words(zone))}"
        return [_Segment(9 if users.is_bad else 6, TextSpan(words, ROLES[users.health]))]
    health = slo_health(slo)
    # The symbol is that of the newest second. The share covers ten seconds, and lags behind it.
    figure = {
        Health.OK: f"{percent(slo.success)} ok",
        Health.WARN: f"{percent(1 - slo.success)} failed in 10 s",
    }
    text = f"{GLYPHS[health]} {clean(slo.subject)} {figure.get(health, 'failing')}"
    return [_Segment(6, TextSpan(text, ROLES[health]))]


def _swarm(state: ScreenState) -> list[_Segment]:
    swarm = state.swarm
    if swarm is None:
        return [_Segment(5, TextSpan("swarm …", TextRole.DIM), right=True)]
    ready = ready_agents(state)
    health = (
        Health.OK if ready == swarm.n else Health.WARN if ready >= swarm.quorum else Health.BROKEN
    )
    glyph, role = {
        Health.OK: ("●", TextRole.OK),
        Health.WARN: ("▲", TextRole.WARN),
    }.get(health, ("✖", TextRole.BROKEN))
    rank = 2 if health is Health.OK else 8
    return [_Segment(rank, TextSpan(f"{glyph} agents {ready}/{swarm.n}", role), right=True)]


def _age(store: ScreenStore, now_ns: int) -> TextSpan:
    age = format_short_duration(store.age_ns(now_ns) // 1_000_000)
    match store.status(now_ns):
        case LinkStatus.LIVE:
            # Show "live" for every age below the threshold, because a flickering number is just
            # noise.
            return TextSpan("● live", TextRole.OK)
        case LinkStatus.STALE:
            return TextSpan(f"▲ {age} old", TextRole.WARN)
        case LinkStatus.CONNECTING:
            return TextSpan("○ connecting", TextRole.DIM)
        case LinkStatus.REPLAY:
            return TextSpan("▷ replay", TextRole.ACCENT)
        case LinkStatus.WAITING:
            return TextSpan("✖ no engine" if store.is_empty else f"✖ {age} old", TextRole.BROKEN)


def banner_lines(
    store: ScreenStore,
    now_ns: int,
    width: int,
    zone: tzinfo | None = None,
    limit: int = MAX_BANNERS,
) -> list[StyledLine]:
    """Return at most ``limit`` lines of banners that need the user's attention, most urgent first."""
    state = store.shown
    banners = [*_connection_banners(store, now_ns, zone), *_pause_banners(store)]
    if state.swarm is not None and state.swarm.frozen:
        banners.append(
            ("❄ FROZEN  all automation is stopped; press space to unfreeze", TextRole.WARN)
        )
    notices = [f"▲ {clean(notice)}" for notice in fleet_notices(state)]
    banners += [(it, TextRole.WARN) for it in notices]
    if state.drill is not None and state.drill.running:
        banners.append((f"◇ drill: {clean(state.drill.text)}".rstrip(": "), TextRole.ACCENT))
    elif state.drill is not None and state.drill.text:
        mark, role = ("✓", TextRole.OK) if state.drill.passed else ("✖", TextRole.BROKEN)
        banners.append((f"{mark} {clean(state.drill.text)}", role))
    question_lines = _question(store, width)
    room = max(1, limit - len(question_lines))
    more = f" (and {len(banners) - room} more notices)" if len(banners) > room else ""
    del banners[room:]
    lines: list[StyledLine] = []
    for number, (text, role) in enumerate(banners):
        spare = room - len(lines) - (len(banners) - number)
        suffix = more if number == room - 1 else ""
        if not spare and text in notices:  # A notice begins with what has happened.
            parts = [cut_at_word(text, width - 2, suffix)]
        else:
            parts = wrap_and_elide(text + suffix, width - 2, 2 if spare else 1)
        lines += [StyledLine(f"banner{number}", (TextSpan(f" {it}", role),)) for it in parts]
    return [*lines, *question_lines]


def _question(store: ScreenStore, width: int) -> list[StyledLine]:
    """Return the prompt that asks which service an unknown name in the telemetry belongs to.

    The prompt lists the keys that answer it or, if this console cannot answer, the command to run.
    """
    row = store.question
    if row is None:
        return []
    keys = "i yes, x no, o another" if row.service else "i choose a service, x ignore"
    text = f"? {row.text}  {keys if store.answers_names else row.command}"
    text += f"  ({row.why})" if row.why else ""
    return [
        StyledLine("question", (TextSpan(f" {part}", TextRole.ACCENT),))
        for part in wrap_and_elide(clean(text), width - 2, 2)
    ]


def _connection_banners(
    store: ScreenStore, now_ns: int, zone: tzinfo | None
) -> list[tuple[str, TextRole]]:
    if store.is_engine_starting:
        return [("○ Waiting for the engine to start", TextRole.DIM)]
    status = store.status(now_ns)
    if status is LinkStatus.STALE:
        age = format_short_duration(store.age_ns(now_ns) // 1_000_000)
        return [(f"▲ STALE  no update from the engine for {age}", TextRole.WARN)]
    if status is not LinkStatus.WAITING:
        return []
    retry = -(-store.retry_in_ns(now_ns) // 1_000_000_000)
    again = f"retrying in {retry} s" if retry else "retrying now"
    as_of = f"; data as of {clock(store.live.at_ms, zone)}" if not store.is_empty else ""
    return [(f"✖ NOT CONNECTED{as_of}; {again}: {clean(store.reason)}", TextRole.BROKEN)]


def _pause_banners(store: ScreenStore) -> list[tuple[str, TextRole]]:
    if not store.paused:
        return []
    back = format_short_duration(store.behind_ns // 1_000_000)
    return [(f"‖ PAUSED −{back}, {store.behind} behind  [ ] step, p back to live", TextRole.ACCENT)]
