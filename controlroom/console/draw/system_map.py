"""The table of sites and the tree of the map. No I/O."""

from controlroom.console.draw.text import (
    GLYPHS,
    ROLES,
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    cell_width,
    clean,
    columns_that_fit,
    fit_to_width,
    header_line,
    table_line,
)
from controlroom.shared.incidents import incident_name
from engine.stream.service_names import line_texts
from engine.stream.state import ScreenState
from engine.stream.system_map import (
    STATE_WORDS,
    MapStatus,
    line_status,
    site_figures,
    site_note,
    site_status,
    sites_in_order,
    trees_in_order,
)

_FIGURES = (
    Column("latency", 7, 5, right=True),
    Column("24 h up", 7, 4, right=True),
    Column("traffic", 8, 3, right=True),
)


def _state_span(status: MapStatus, text: str) -> TextSpan:
    role = TextRole.DIM if status.mute else ROLES[status.health]
    return TextSpan(f"{GLYPHS[status.health]} {clean(text)}", role)


def site_lines(state: ScreenState, width: int) -> tuple[StyledLine, list[StyledLine]]:
    """Return the header and the rows of the table of sites, failing ones first."""
    sites = sites_in_order(state)
    name = min(width // 3 + 2, max([4, *map(len, state.sites)]))
    word = max([4, *(len(STATE_WORDS[it.health]) for it in sites)])
    wanted = (
        Column("site", name, 9),
        Column("state", word + 2, 9),
        *_FIGURES,
        Column("status", 0, 8),
    )
    columns = columns_that_fit(wanted, width, min_width=13)
    lines = []
    for site in sites:
        status = site_status(state, site)
        note = f"{site.incident and incident_name(site.incident)} {site_note(state, site)}".strip()
        cells = {
            "site": TextSpan(clean(site.name)),
            "state": _state_span(status, status.word),
            "status": TextSpan(clean(note), TextRole.BROKEN if site.incident else TextRole.DIM),
        }
        for column, figure in zip(_FIGURES, site_figures(site), strict=True):
            cells[column.title] = TextSpan(figure) if figure else TextSpan("·", TextRole.DIM)
        lines.append(table_line(site.name, cells, columns, width))
    return header_line(columns, width), lines


def map_lines(state: ScreenState, width: int) -> list[StyledLine]:
    """Return the map. The lines of one tree are one item, whose key is its root's ``KIND:NAME``."""
    lines = []
    for tree in trees_in_order(state):
        for line in tree:
            name, detail = line_texts(state, line)
            spans = [
                TextSpan(clean(line.branch), TextRole.DIM),
                TextSpan(f"{clean(name)}  ", TextRole.PLAIN if line.branch else TextRole.STRONG),
            ]
            if status := line_status(state, line):
                spans.append(_state_span(status, f"{status.text}  "))
            spans.append(
                TextSpan(fit_to_width(clean(detail), width - cell_width(spans)), TextRole.DIM)
            )
            lines.append(StyledLine(f"{tree[0].kind}:{tree[0].name}", tuple(spans)))
    return lines
