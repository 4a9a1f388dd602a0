"""The ``Toolbox`` of an instance: every tool that a model may call, live or on recorded data."""

import asyncio
import itertools
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
import structlog
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.redacted_fields import FieldRedactor
from engine.core.redaction.prose import edit_quotations, without_free_text
from engine.llm.mcp.server import McpResource, McpTool
from engine.llm.toolbox import ToolResult, ToolSpec, json_schema
from engine.reports.assistant.mcp_tools import definitions, investigation, results
from engine.reports.assistant.mcp_tools.backend import LedgerToolBackend
from engine.reports.assistant.mcp_tools.investigation import InvestigationTool, ToolContext
from engine.reports.assistant.mcp_tools.proposal import ProposalArguments, ProposalTool
from engine.reports.assistant.mcp_tools.sources import MomentSource, incidents_at
from engine.reports.incidents.postmortem.history import IncidentHistory, ledger_at
from engine.reports.incidents.runbooks.incident_entries import is_confirmed_incident
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import Diagnostics, QueryFailed

CALL_TIMEOUT_S = 90.0
"""The first call may have to index a long ledger."""
_PROSE_TOOLS = frozenset({"ask", "incident"})
"""The tools whose wrapped text quotes log lines in a way that cannot be removed reliably."""
_QUOTING_TOOLS = _PROSE_TOOLS | {"evidence", "fleet", "runbooks", "what_to_type"}
_LEDGER_END_TOOLS = _PROSE_TOOLS | {"evidence", "fleet", "what_to_type"}
"""The tools that always describe the end of the ledger, which would reveal a recording's future."""

_Tool = InvestigationTool[Any] | McpTool[Any] | ProposalTool

log = structlog.get_logger()


class InstanceToolbox:
    """The tools for one instance. They use its running engine, or else its stored files."""

    def __init__(
        self,
        ledger: Callable[[], Path],
        *,
        log_lines: bool,
        at_ms: int = 0,
        proposal_key: Path | None = None,
        report_templates: bool = False,
        how_to_enable_logs: str = "",
    ) -> None:
        """Set up the tools without reading anything.

        Args:
            ledger: Locates the ledger for each call, or raises ``Malformed`` if there is none yet.
            log_lines: Whether results may contain log lines and log templates.
            at_ms: A Unix time. If set, the tools use only the data that was stored until then.
            proposal_key: An API client's key file. With it, and without ``at_ms``, the model may propose actions.
            report_templates: Whether the reports on incidents, such as ``ask`` and ``incident``,
                keep their log templates even without ``log_lines``. They never have real lines.
            how_to_enable_logs: A sentence for the results from which log lines are left out.
        """
        self._ledger = ledger
        self._log_lines = log_lines
        self._at_ms = at_ms
        self._source = MomentSource(at_ms)
        self._numbers = itertools.count(1)
        self._templates = log_lines or report_templates
        self._logs_off = (
            f"Log lines are switched off. {how_to_enable_logs}"
            if how_to_enable_logs and not log_lines
            else ""
        )
        self._is_restricted = bool(at_ms) or not self._templates
        self._backend = LedgerToolBackend(ledger, self._visible if self._is_restricted else None)
        omitted = {
            *(() if log_lines else (investigation.LOG_TOOL,)),
            *(() if self._templates else _PROSE_TOOLS),
            *(_LEDGER_END_TOOLS if at_ms else ()),
        }
        reports = definitions.tools(self._backend, lambda: at_ms or SystemClock().unix_ms())
        tools: list[_Tool] = [*investigation.TOOLS, *reports]
        if proposal_key is not None and not at_ms:
            tools.append(ProposalTool(proposal_key))
        self._tools = {it.name: it for it in tools if it.name not in omitted}

    def specs(self) -> Sequence[ToolSpec]:
        """Return the tools that can be called, in the order in which to offer them."""
        return [self._spec(it) for it in self._tools.values()]

    def _spec(self, tool: _Tool) -> ToolSpec:
        if isinstance(tool, ProposalTool):
            return tool.spec
        if isinstance(tool, McpTool):
            spec = tool.spec
            return replace(
                spec,
                may_contain_logs=self._templates and tool.name in _QUOTING_TOOLS,
                output_schema=spec.output_schema and results.with_id_field(spec.output_schema),
            )
        description = tool.description
        if tool.name == "log_patterns" and not self._log_lines:
            description = (
                "Count each service's log lines by level, in the incident's period and before. "
                "The text of log lines is switched off."
            )
        return ToolSpec(
            *(tool.name, description, json_schema(tool.takes)),
            may_contain_logs=self._log_lines and tool.may_contain_logs,
        )

    async def call(self, name: str, arguments: Mapping[str, object]) -> ToolResult:
        """Call a tool. See ``Toolbox``."""
        tool = self._tools.get(name)
        result_id = f"{name if tool is not None else 'error'}-{next(self._numbers)}"
        try:
            if name == investigation.LOG_TOOL and self._logs_off:
                raise Malformed(self._logs_off)
            if tool is None:
                raise Malformed(f"there is no such tool; the tools are: {', '.join(self._tools)}")
            given = _convert(arguments, tool.takes)
            async with asyncio.timeout(CALL_TIMEOUT_S):
                if isinstance(tool, McpTool):
                    return await self._report(result_id, tool, given)
                if isinstance(tool, ProposalTool):
                    assert isinstance(given, ProposalArguments), "converted to the tool's type"
                    votes = await tool.call(self._ledger(), given)
                    return results.tool_result(result_id, votes, log_lines=self._log_lines)
                return await self._investigate(result_id, tool, given)
        except (Malformed, QueryFailed) as error:
            reason = str(error)
        except TimeoutError:
            reason = f"the tool did not finish within {CALL_TIMEOUT_S:.0f} s"
        except Exception as error:
            # A defect in one tool must not end an investigation or an assistant's session.
            log.exception("tool_failed", tool=name)
            reason = f"the tool failed unexpectedly ({type(error).__name__}); use another one"
        return results.error_result(result_id, reason, log_lines=self._log_lines)

    def resources(self) -> Sequence[McpResource]:
        """Return the postmortems that an MCP client may read. This blocks."""
        return () if self._is_restricted else definitions.resources(self._backend)

    def read_resource(self, uri: str) -> str:
        """Return the postmortem at ``uri``. This blocks.

        Raises:
            Malformed: There is no such resource.
        """
        if self._is_restricted:
            raise Malformed(f"{uri}: this server offers no postmortems; use the tool timeline")
        return definitions.read(self._backend, uri)

    async def _investigate(
        self, result_id: str, tool: InvestigationTool[Any], given: object
    ) -> ToolResult:
        ledger = self._ledger()
        async with self._source.open(ledger) as moment:
            context = ToolContext(
                moment, lambda: asyncio.to_thread(self._incidents, ledger), self._log_lines
            )
            found = await tool.call(context, given)
        withheld = (self._logs_off,) if self._logs_off and tool.may_contain_logs else ()
        found = Diagnostics(found.lines, (*withheld, *moment.gaps, *found.missing))
        return results.tool_result(result_id, found, log_lines=self._log_lines)

    async def _report(self, result_id: str, tool: McpTool[Any], given: object) -> ToolResult:
        found = await asyncio.to_thread(tool.call, given)
        if tool.name in _QUOTING_TOOLS and not self._log_lines:
            # A template still has an application's own words.
            edit = partial(edit_quotations, edit=without_free_text)
            found = FieldRedactor(edit=edit).redact(found)
        text = found if isinstance(found, str) else found.text
        return results.tool_result(
            result_id,
            Diagnostics(tuple(text.splitlines())),
            None if isinstance(found, str) else msgspec.to_builtins(found.values),
            log_lines=self._templates,
            max_characters=results.MAX_REPORT_CHARACTERS,
        )

    def _incidents(self, ledger: Path) -> Sequence[PastIncident]:
        with closing(IncidentHistory(ledger, for_people=True)) as past:
            return self._visible(list(filter(is_confirmed_incident, past.all())))

    def _visible(self, rows: Sequence[PastIncident]) -> Sequence[PastIncident]:
        if self._at_ms:
            rows = incidents_at(rows, self._source.recorded(self._ledger()))
        # An incident's search words include log lines, which a search would reveal word by word.
        return rows if self._templates else [replace(it, words=()) for it in rows]


def _convert(arguments: Mapping[str, object], takes: type[msgspec.Struct]) -> object:
    """Return typed arguments. Models often send null for "not set", and numbers as text or the reverse.

    Raises:
        Malformed: An argument is invalid. The message lists the valid ones.
    """
    schema = json_schema(takes)
    fields: dict[str, dict[str, Any]] = schema["properties"]
    given: object = arguments
    if isinstance(given, Mapping):
        given = {
            key: str(it) if type(it) is int and fields.get(key, {}).get("type") == "string" else it
            for key, it in arguments.items()
            if it is not None
        }
    try:
        return msgspec.convert(given, takes, strict=False)
    except (msgspec.ValidationError, UnicodeError) as error:
        valid = "; ".join(
            f"{key} ({_allowed(it)}{', required' if key in schema['required'] else ''})"
            for key, it in fields.items()
        )
        problem = str(error)[:300]
        raise Malformed(f"{problem}. The tool's arguments are: {valid or 'none'}") from None


def _allowed(field: Mapping[str, Any]) -> str:
    if "enum" in field:
        return f"one of {', '.join(field['enum'])}"
    limits = f" from {field['minimum']} to {field['maximum']}" if "maximum" in field else ""
    return f"{field.get('type', 'value')}{limits}"


def open_toolbox(
    data_dir: Path, *, log_lines: bool, at_ms: int = 0, proposal_key: Path | None = None
) -> InstanceToolbox:
    """Return the tools for a data directory, a recording's directory or a ledger file.

    See ``InstanceToolbox`` for the other arguments.
    """
    return InstanceToolbox(
        lambda: ledger_at(data_dir), log_lines=log_lines, at_ms=at_ms, proposal_key=proposal_key
    )
