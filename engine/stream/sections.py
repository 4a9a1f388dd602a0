"""The parts of the UI state (services, agents, timeline and so on) in the binary encoding."""

import typing
from enum import IntEnum

import msgspec

from engine.stream.extension_columns import base_column_names
from engine.stream.state import (
    AgentRow,
    ChangeRow,
    DeployRow,
    DrillRow,
    ExternalRow,
    GapRow,
    HostRow,
    IncidentRow,
    LedgerRow,
    LinkRow,
    MapRow,
    MuteRow,
    MuteTargetRow,
    NodeRow,
    QuestionRow,
    ServiceRow,
    SiteRow,
    SloRow,
    SourceRow,
    StreamRow,
    SwarmRow,
    TimelineEntry,
    TrendRow,
    WarningRow,
    WorkRow,
)


class Section(IntEnum):
    """The number that identifies each part of the UI state in the binary encoding.

    Readers ignore numbers that they do not know.
    """

    AT_MS = 0
    SWARM = 1
    SLO = 2
    DRILL = 3
    INCIDENT = 4
    SERVICES = 5
    LINKS = 6
    AGENTS = 7
    TIMELINE = 8
    LEDGER = 9
    NOTICES = 10
    DEPLOYS = 11
    SOURCES = 13
    QUESTIONS = 14
    BESIDE = 15
    NODES = 16
    WARNINGS = 17
    CHANGES = 18
    TRENDS = 19
    HOSTS = 20
    GAPS = 21
    MUTES = 22
    MUTE_TARGETS = 23
    MAP = 24
    SITES = 25
    EXTERNALS = 26
    WORK = 27


SINGLES: dict[Section, type[StreamRow]] = {
    Section.SWARM: SwarmRow,
    Section.SLO: SloRow,
    Section.DRILL: DrillRow,
    Section.INCIDENT: IncidentRow,
    Section.MAP: MapRow,
}
TABLES: dict[Section, type[StreamRow]] = {
    Section.SERVICES: ServiceRow,
    Section.LINKS: LinkRow,
    Section.AGENTS: AgentRow,
    Section.DEPLOYS: DeployRow,
    Section.SOURCES: SourceRow,
    Section.QUESTIONS: QuestionRow,
    Section.BESIDE: IncidentRow,
    Section.NODES: NodeRow,
    Section.WARNINGS: WarningRow,
    Section.CHANGES: ChangeRow,
    Section.TRENDS: TrendRow,
    Section.HOSTS: HostRow,
    Section.GAPS: GapRow,
    Section.MUTES: MuteRow,
    Section.MUTE_TARGETS: MuteTargetRow,
    Section.SITES: SiteRow,
    Section.EXTERNALS: ExternalRow,
    Section.WORK: WorkRow,
}
LISTS: dict[Section, type[StreamRow]] = {
    Section.TIMELINE: TimelineEntry,
    Section.LEDGER: LedgerRow,
}
COLUMNS: dict[str, tuple[str, ...]] = {
    section.name.lower(): base_column_names(kind)
    for section, kind in (SINGLES | TABLES | LISTS).items()
}
"""Base column names by section, as sent in ``Hello``. ``engine.stream.extension_columns`` handles newer ones."""

LIST_COLUMNS: dict[type[StreamRow], frozenset[str]] = {
    kind: frozenset(
        field.name
        for field in msgspec.structs.fields(kind)
        if typing.get_origin(field.type) is tuple
    )
    for kind in (SINGLES | TABLES | LISTS).values()
}
"""The list-valued columns of each row type. Only their dropped and appended elements are sent."""
