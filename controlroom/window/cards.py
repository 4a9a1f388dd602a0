"""Content of the panels that overlay the 3D scene, as rows of text and bars. No I/O.

The painter decides the pixel layout. Every status has a symbol and a word as well as a colour.
"""

import textwrap
from typing import NamedTuple

from controlroom.shared.incidents import brief_of
from controlroom.shared.row_accessors import plan_title
from controlroom.shared.user_health import user_facing_health
from controlroom.window.scene.failing_path import PathHop, cause_word, failing_path
from controlroom.window.scene.incident_timing import RESOLVED_SHOWN_S
from controlroom.window.scene.map_objects import kind_and_name
from controlroom.window.scene.model import SceneFrame
from controlroom.window.scene.palette import BAD, DIM, GOLD, HEALTH, INK, KINDS, OK, WARN, Colour
from engine.core.quantities import format_time_span
from engine.stream.briefs import SEVERITY_NAMES
from engine.stream.changes import with_short_paths
from engine.stream.incident_status import duration_label, state_label
from engine.stream.service_status import slo_health
from engine.stream.state import Health, IncidentRow, ScreenState, SwarmRow
from engine.stream.work import WORK_WORDS, work_counts, work_in_order

MAX_LINE_CHARS = 96
"""Maximum line length in characters. Longer lines are truncated with an ellipsis."""
HEADLINE_CHARS = 32
"""The number of characters in large type that fit on one line of a card."""


class CardSpan(NamedTuple):
    """A piece of text in one colour."""

    text: str
    colour: Colour = INK
    mono: bool = False


class CardText(NamedTuple):
    """One line of text. The spans in ``right`` are right-aligned."""

    spans: tuple[CardSpan, ...]
    right: tuple[CardSpan, ...] = ()
    large: bool = False


class Bar(NamedTuple):
    """A progress bar with an optional threshold mark."""

    label: str
    value: float
    total: float
    enough: float
    """Value at which the threshold mark is drawn, or 0 for no mark."""
    colour: Colour
    words: str


class Sparkline(NamedTuple):
    """A small chart of a time series. Values are in parts per thousand, oldest first."""

    values: tuple[int, ...]
    room: int
    """Number of slots. If there are fewer values, the slots on the left stay empty."""


Row = CardText | Bar | Sparkline


class Card(NamedTuple):
    """The title and rows of one overlay panel."""

    title: str
    rows: tuple[Row, ...]
    edge: Colour | None = None
    """Border colour that shows the panel's overall status, if it has one."""


def text(words: str, colour: Colour = INK, *, mono: bool = False, large: bool = False) -> CardText:
    """Return a single-colour line of text."""
    return CardText((CardSpan(cut(words), colour, mono),), large=large)


def wrapped(words: str, colour: Colour = INK, max_lines: int = 6, wide: int = 44) -> list[Row]:
    """Wrap text to a given line width and maximum number of lines, ending in an ellipsis if cut."""
    return [text(it, colour) for it in _wrap(words, max_lines, wide)]


def _wrap(words: str, max_lines: int, wide: int) -> list[str]:
    words = cut(words, 400)
    # Capitals are wider, which matters for the names of variables.
    wide -= min(wide // 5, sum(len(it) for it in words.split() if it.isupper() and it[8:]) // 3)
    # A path or a host name is kept whole unless it is longer than a line.
    lines = textwrap.wrap(words, wide, break_on_hyphens=False) or [""]
    if len(lines) > max_lines:
        lines = [*lines[: max_lines - 1], lines[max_lines - 1] + " …"]
    return lines


def cut(words: str, max_chars: int = MAX_LINE_CHARS) -> str:
    """Replace the unprintable characters in a text and truncate it to the given length."""
    printable = "".join(letter if letter.isprintable() else "·" for letter in words)
    return printable if len(printable) <= max_chars else printable[: max_chars - 1] + "…"


# --- the incident -----------------------------------------------------------------------------------


def incident_card(state: ScreenState) -> Card:
    """Return the incident panel: the failure, its impact and the plan."""
    row = state.incident
    if row is None:
        return Card("INCIDENT", (*_no_incident_rows(state), *_slo(state)))
    if _status(row)[1] == OK and 0 < row.closed_ms < state.at_ms - 1_000 * RESOLVED_SHOWN_S:
        last = (*_labelled("last", brief_of(row).headline, 3), status_row(row, state))
        return Card("INCIDENT", (*_no_incident_rows(state), *_slo(state), *last))
    rows: list[Row] = [
        *headline_rows(row),
        status_row(row, state),
        *_slo(state),
    ]
    if cause := brief_of(row).cause:
        rows += _labelled("cause", cause, 4)
    rows += path_rows(row, state)
    if row.blamed_changes and row.what_changed:
        rows += _labelled("changed", with_short_paths(row.what_changed[0], 0), 3)
    if row.held and not row.closed_ms:
        rows += _labelled("blocked", row.held, 3, WARN)
    rows += _plan(row, state)
    return Card(f"{incident_label(row)}  {cut(row.key, 28)}", tuple(rows), _status(row)[1])


def status_row(row: IncidentRow, state: ScreenState) -> CardText:
    """Return the incident's state and its duration."""
    since = f"{'took' if row.closed_ms else 'for'} {duration_label(row, state.at_ms)}"
    return CardText((CardSpan(*_status(row)),), (CardSpan(since, DIM, mono=True),))


def _labelled(label: str, words: str, max_lines: int, colour: Colour = INK) -> list[Row]:
    """Return ``words`` on at most the given number of lines, to the right of ``label``."""
    return [
        CardText(
            (CardSpan(("" if index else label).ljust(10), DIM, mono=True), CardSpan(line, colour))
        )
        for index, line in enumerate(_wrap(words, max_lines, 36))
    ]


def path_rows(row: IncidentRow, state: ScreenState) -> list[Row]:
    """Return the hops of the failing requests, and the first test along them that has failed."""
    hops = failing_path(state).hops
    rows: list[Row] = []
    for index, hop in enumerate(hops):
        glyph, word, colour = ("!", "affected", WARN) if hop.is_failing else ("·", "", DIM)
        if index == len(hops) - 1:
            glyph, word, colour = "✖", cause_word(row), BAD
        elif hop.names[0] not in state.services:
            glyph, word, colour = "·", "entry", DIM
        label = CardSpan(("    →" if index else "path").ljust(10), DIM, mono=True)
        for number, line in enumerate(_wrap(_hop_name(hop, state), 2, 25)):
            mark = CardSpan("  " if number else f"{glyph} ", colour, mono=True)
            left = (label._replace(text=" " * 10) if number else label, mark, CardSpan(line))
            rows.append(CardText(left, () if number else (CardSpan(word, colour),)))
    failed = [it.strip() for it in brief_of(row).request_path if it.strip().startswith("✗")]
    if failed and not row.closed_ms:
        rows += _labelled("test", failed[0].replace("✗", "✖", 1), 3)
    return rows


def _hop_name(hop: PathHop, state: ScreenState) -> str:
    names = (
        state.services[it].label if it in state.services else kind_and_name(it)[1]
        for it in hop.names
    )
    return (", " if hop.is_failing else " or ").join(names)


def headline_rows(row: IncidentRow) -> list[Row]:
    """Return the incident's headline, in large type unless that takes more than three lines."""
    lines = _wrap(brief_of(row).headline, 4, HEADLINE_CHARS)
    return (
        [text(it, large=True) for it in lines]
        if len(lines) <= 3
        else wrapped(brief_of(row).headline)
    )


def incident_label(row: IncidentRow) -> str:
    """Return ``INCIDENT``, preceded by the incident's severity if it is known."""
    severity = SEVERITY_NAMES.get(brief_of(row).severity, "")
    return f"{severity} INCIDENT".lstrip()


def _no_incident_rows(state: ScreenState) -> list[Row]:
    if not state.services and not state.agents:
        return [text("○ no data yet", DIM, large=True)]
    if state.slo is not None and not state.slo.green:
        return [text("! SLO is red", WARN, large=True), text("no incident yet", DIM)]
    users = user_facing_health(state)
    if users is not None and users.is_bad:
        return [text("! users are affected", WARN, large=True), text("no incident yet", DIM)]
    return [text("✓ No incident", OK, large=True)]


def _status(row: IncidentRow) -> tuple[str, Colour]:
    word = cut(brief_of(row).state or state_label(row.shown_status), 32)
    if row.is_unverified:
        return f"? {word}", WARN
    if row.status in ("recovered", "subsided", "unfounded", "ended by itself or by people"):
        return f"✓ {word}", OK
    if row.status in ("handed over", "taken over", "only observed"):
        return f"■ {word}", WARN
    if row.needs_approval:
        return f"! {word}", WARN
    if row.status == "claimed":
        return f"? {word}", WARN
    # A fix is in progress. The cross is reserved for incidents that have no response yet.
    answered = row.status in ("proposed", "decided", "certified", "acted")
    return (f"▸ {word}", KINDS["commit"].colour) if answered else (f"✖ {word}", BAD)


def _slo(state: ScreenState) -> list[Row]:
    slo = state.slo
    if slo is None:
        return [*_users(state), *_work(state)]
    styles = {Health.OK: ("✓ green", OK), Health.WARN: ("! recent errors", WARN)}
    word, colour = styles.get(slo_health(slo), ("✖ failing now", BAD))
    headline = CardText(
        (CardSpan(f"{cut(slo.subject, 16)} SLO ", DIM), CardSpan(word, colour)),
        (CardSpan(f"{1 - slo.success:.0%} failed in 10 s", INK),),
    )
    return [headline, Sparkline(slo.history, 120)]


def _work(state: ScreenState) -> list[Row]:
    """Return a row that counts the states of the workers, queues and scheduled jobs."""
    healths = {it.health for it in work_in_order(state)}
    worst = next((it for it in WORK_WORDS if it in healths), None)
    if worst is None:
        return []
    counts = CardSpan(f"{HEALTH[worst].glyph} {work_counts(state)}", HEALTH[worst].colour)
    return [CardText((CardSpan("background work ", DIM), counts))]


def _users(state: ScreenState) -> list[Row]:
    """Return the rows with the synthetic probe's status, for fleets without an SLO probe."""
    users = user_facing_health(state)
    # The advice on a missing probe would push an open incident's facts down.
    if users is None or (users.remedy and state.incident and not state.incident.closed_ms):
        return []
    health_style = HEALTH[users.health]
    lasts = (
        f"for {format_time_span(max(0, state.at_ms - users.since_ms))}" if users.since_ms else ""
    )
    headline = CardText(
        (
            CardSpan("users ", DIM),
            CardSpan(f"{health_style.glyph} {cut(users.word, 36)}", health_style.colour),
        ),
        (CardSpan(lasts, DIM, mono=True),),
    )
    return [headline, *(wrapped(users.remedy, DIM) if users.remedy else ())]


def _plan(row: IncidentRow, state: ScreenState) -> list[Row]:
    if not row.plan:
        return []
    rows: list[Row] = [
        *_labelled("plan", plan_title(row), 3),
        *_labelled(
            "risk", f"{row.risk}, affects {', '.join(row.blast_radius) or 'no other service'}", 2
        ),
    ]
    if row.threshold and state.swarm is not None and not (row.certificate or row.closed_ms):
        needs = f"{row.threshold} votes, then {state.swarm.quorum} signatures"
        rows += _labelled("needs", needs, 1)
    if row.threshold:
        total = state.swarm.n if state.swarm is not None else max(row.threshold, row.accepts)
        against = f", {row.rejects} against" if row.rejects else ""
        enough = row.accepts >= row.threshold
        glyph = "✓ " if enough else ""
        caption = f"{glyph}{row.accepts} of {total}{against}"
        colour = OK if enough else KINDS["commit"].colour
        rows.append(Bar("votes in favour", row.accepts, total, row.threshold, colour, caption))
    if row.certificate:
        rows.append(
            CardText(
                (
                    CardSpan("certificate  ", DIM),
                    CardSpan(f"▣ {row.certificate[:12]}", GOLD, mono=True),
                )
            )
        )
    return rows


# --- the agents -----------------------------------------------------------------------------------


def agents_card(frame: SceneFrame) -> Card:
    """Return the panel about the agents.

    It shows the consensus leader, how many more faulty agents can be tolerated, and the votes in
    the current consensus round.
    """
    swarm, tally = frame.state.swarm, frame.tally
    if swarm is None:
        return Card("AGENTS", (text("○ no data yet", DIM),))
    healthy_count = sum(frame.healthy_by_role.values())
    glyph, colour = (
        ("✓", OK) if healthy_count == swarm.n else ("!", WARN) if swarm.ready else ("✖", BAD)
    )
    budget = WARN if swarm.budget < swarm.f else INK
    rows: list[Row] = [
        CardText((CardSpan(f"{glyph} {healthy_count} of {swarm.n} healthy", colour),),
             (CardSpan(f"quorum {swarm.quorum}", INK, mono=True),)),
        CardText((CardSpan("primary ", DIM), CardSpan(f"♛ {cut(swarm.primary, 18)}")),
             (CardSpan(f"view {swarm.view}", DIM, mono=True),)),
        CardText((CardSpan("fault budget ", DIM), CardSpan(f"{swarm.budget} of {swarm.f}", budget)),
             (CardSpan(f"entry {swarm.executed}", DIM, mono=True),)),
    ]  # fmt: skip
    if tally is not None:
        more = f" +{tally.more}" if tally.more else ""
        rows.append(
            CardText((CardSpan(f"round {tally.sequence_number}{more}", INK),),
                 (CardSpan(f"{tally.took_ms:.1f} ms real time", DIM, mono=True),))
        )  # fmt: skip
        best = int(tally.prepares.max()), int(tally.commits.max())
        rows += [
            votes_bar(label, value, swarm)
            for label, value in zip(("prepare", "commit"), best, strict=True)
        ]
    if frame.turning:
        rows.append(text("○ changing the primary", WARN))
    edge = WARN if swarm.budget < swarm.f else None
    return Card("AGENTS", tuple(rows), edge)


def votes_bar(label: str, votes: int, swarm: SwarmRow) -> Bar:
    """Return a bar with the number of votes in a consensus phase and a mark at the quorum."""
    done = votes >= swarm.quorum
    caption = f"{'✓ ' if done else ''}{votes} of {swarm.n}"
    colour = OK if done else KINDS[label].colour
    return Bar(label, votes, swarm.n, swarm.quorum, colour, caption)


# --- legend and notices -----------------------------------------------------------------------------


def legend_card(frame: SceneFrame) -> Card:
    """Return the legend of the 3D scene: its symbols, and counts of items not drawn individually."""
    kinds: list[Row] = [
        CardText((CardSpan(f"{KINDS[kind].glyph} ", KINDS[kind].colour), CardSpan(words, DIM)))
        for kind, words in (
            ("pre-prepare", "pre-prepare: the primary proposes"),
            ("prepare", "prepare: agents echo the proposal"),
            ("commit", "commit: agents cast the final vote"),
            ("view-change", "view change: a new primary takes over"),
        )
    ]
    kinds.append(CardText((CardSpan("✖ ", BAD), CardSpan("rejected by its receiver", DIM))))
    kinds.append(CardText((CardSpan("? ", DIM), CardSpan("missed by this agent only", DIM))))
    kinds.append(CardText((CardSpan("◷ ", WARN), CardSpan("in transit for 250 ms or more", DIM))))
    kinds.append(CardText((CardSpan("≠ ", WARN), CardSpan("two conflicting messages", DIM))))
    kinds.append(CardText((CardSpan("→ ", BAD), CardSpan("path of the failing requests", DIM))))
    kinds.append(text("  ".join(f"{it.glyph} {it.word}" for it in HEALTH.values()), DIM))
    return Card("LEGEND", (*kinds, *aggregated_rows(frame)))


def aggregated_rows(frame: SceneFrame) -> list[Row]:
    """Return legend rows that count, by kind, the items that the scene does not draw individually."""
    return [
        CardText((CardSpan(f"{count} ", INK, mono=True), CardSpan(what, DIM)))
        for what, count in frame.aggregated.items()
    ]


def notice_rows(state: ScreenState, wide: int = 64, approval: str = "") -> tuple[Row, ...]:
    """Return the notices that need attention, most urgent first, in lines of ``wide`` characters.

    ``approval`` replaces the request to approve the displayed plan, which names the console's key.
    """
    request = state.incident.approval_notice if approval and state.incident else None
    rows: list[Row] = []
    if state.swarm is not None and state.swarm.frozen:
        rows.append(text("‖ FROZEN  all automation is stopped", WARN))
    if state.drill is not None and state.drill.running:
        rows += wrapped(f"⚡ DRILL  {state.drill.text}", KINDS["prepare"].colour, 12, wide)
    elif state.drill is not None and state.drill.text:
        mark, colour = ("✓", OK) if state.drill.passed else ("✖", BAD)
        rows += wrapped(f"{mark} {state.drill.text}", colour, 12, wide)
    for notice in state.notices[:4]:
        rows += wrapped(f"! {approval if notice == request else notice}", WARN, 3, wide)
    for warning in list(state.warnings.values())[:2]:
        rows += wrapped(f"! warning: {warning.statement}", WARN, 3, wide)
    return tuple(rows)


def card_text(card: Card) -> str:
    """Return a card as plain text, for the clipboard."""
    lines = [card.title] if card.title else []
    for row in card.rows:
        match row:
            case CardText(spans, right):
                left = "".join(span.text for span in spans)
                lines.append(f"{left}  {''.join(span.text for span in right)}".rstrip())
            case Bar():
                lines.append(f"{row.label}  {row.words}")
            case Sparkline():
                pass
    return "\n".join(lines)
