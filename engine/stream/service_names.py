"""The names by which people read and type the services of a UI state. No I/O."""

from collections.abc import Mapping

from engine.stream.state import MapLine, ScreenState, ServiceRow


def service_label(state: ScreenState, name: str) -> str:
    """Return ``shop on app1`` for an instance, and otherwise ``name``."""
    row = state.services.get(name)
    return name if row is None else row.label


def names_of(state: ScreenState) -> set[str]:
    """Return the words with which the services' names and labels begin."""
    return {name for it in state.services.values() for name in (it.name, it.service) if name}


def row_named(services: Mapping[str, ServiceRow], name: str) -> ServiceRow | None:
    """Return the row that has this name, or that ``SERVICE-NODE``, ``SERVICE@NODE`` or a label stands for."""
    found = (
        it
        for it in services.values()
        for mark in ("-", "@", " on ")
        if name == f"{it.service or it.name}{mark}{it.node}"
    )
    return services.get(name) or next(found, None)


def line_texts(state: ScreenState, line: MapLine) -> tuple[str, str]:
    """Return the name and the detail of a line of the map, with a service's role and its node only once."""
    row = state.services.get(line.name) if line.kind == "service" else None
    if row is None:
        return line.name, line.detail
    detail = line.detail_without_node if row.service else line.detail
    return row.label, "; ".join(filter(None, (row.role, detail)))
