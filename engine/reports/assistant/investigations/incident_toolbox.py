"""The tools of an investigation, directed at the incident that is investigated. No I/O of its own."""

from collections.abc import Mapping, Sequence

from engine.llm.investigation.report_checks import displayable
from engine.llm.toolbox import Toolbox, ToolResult, ToolSpec

_LIVE_BY_DEFAULT = frozenset({"processes"})
"""The tools that read the present, and not the newest incident, if a call names no incident."""


class IncidentToolbox:
    """A ``Toolbox`` whose tools default to one incident instead of the newest one."""

    def __init__(self, tools: Toolbox, incident: str) -> None:
        self._tools = tools
        self._incident = incident
        self._specs = {it.name: it for it in tools.specs()}

    def specs(self) -> Sequence[ToolSpec]:
        """Return the tools that can be called, in the order in which to offer them."""
        return list(self._specs.values())

    async def call(self, name: str, arguments: Mapping[str, object]) -> ToolResult:
        """Call a tool. A proposal is always for the investigated incident."""
        spec, given = self._specs.get(name), dict(arguments)
        if spec is not None and not spec.is_read_only:
            given["incident"] = self._incident
            # The approver reads the reason, so it gets the same masking as the report.
            if isinstance(reason := given.get("reason"), str):
                given["reason"] = displayable(reason)
        elif spec is not None and "incident" in spec.input_schema["properties"]:
            default = "" if name in _LIVE_BY_DEFAULT else self._incident
            given["incident"] = given.get("incident") or default
        return await self._tools.call(name, given)
