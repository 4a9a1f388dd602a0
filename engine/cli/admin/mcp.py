"""``admin mcp``: serves incident data to an AI assistant, or queries external MCP servers."""

import argparse
import asyncio
import io
import sys
from contextlib import closing, redirect_stdout
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from engine.cli import CommandError
from engine.cli.incident.history import add_ledger_arguments, default_data_dir
from engine.core.codec import Malformed
from engine.core.installation import COMMAND

if TYPE_CHECKING:
    from collections.abc import Mapping

    from engine.llm.mcp.settings import ExternalMcpServerConfig
    from engine.stream.past_incidents import PastIncident


def add_serve_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``serve mcp``."""
    add_ledger_arguments(parser)
    _add_tool_arguments(parser)
    parser.set_defaults(action="serve", incident="", config=None)


def _add_tool_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--log-lines",
        action="store_true",
        help=(
            "send redacted log lines to the assistant and its model (default: only the masked "
            "templates in incident reports)"
        ),
    )
    use = parser.add_mutually_exclusive_group()
    use.add_argument(
        "--propose-key",
        type=Path,
        metavar="FILE",
        help=(
            "let the assistant propose actions, which a person must approve, with this key from "
            "'access authorize' (default: no proposals)"
        ),
    )
    use.add_argument(
        "--as-of",
        type=_unix_ms,
        default=0,
        metavar="TIME",
        help=(
            "serve the stored data as it was at this time, such as 2026-03-01T14:05:00Z, and "
            "nothing later (default: the present)"
        ),
    )


def _unix_ms(text: str) -> int:
    try:
        at_ms = round(1_000 * datetime.fromisoformat(text).timestamp())
    except ValueError, OverflowError:
        at_ms = 0
    if at_ms <= 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a time like 2026-03-01T14:05:00Z")
    return at_ms


def add_client_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``admin mcp``."""
    add_ledger_arguments(parser)
    parser.set_defaults(incident="", log_lines=False, as_of=0, propose_key=None)
    parser.add_argument(
        "--config",
        type=Path,
        metavar="FILE",
        help=(
            "read the list of MCP servers from this settings file (default: the instance's "
            "settings)"
        ),
    )
    parser.add_argument(
        "action",
        choices=("ask", "tools"),
        help=(
            "choose an action: 'ask' queries your external MCP servers about an incident, "
            "and 'tools' shows which of their tools Incident Commander may call"
        ),
    )
    parser.add_argument(
        "incident",
        nargs="?",
        metavar="ID",
        help="query the MCP servers about the incident with this ID (default: the newest)",
    )


def run(args: argparse.Namespace) -> int:
    """Run the MCP server until standard input closes, or query external MCP servers.

    Return 1 if querying the external servers fails.

    Raises:
        CommandError: There is no such incident, or no server is configured.
    """
    if args.action == "serve":
        return _serve(args)
    try:
        servers = _servers(args)
        if args.action == "tools":
            return asyncio.run(_list(servers))
        return asyncio.run(_ask(servers, args))
    except Malformed as error:
        raise CommandError(str(error)) from None


def _ledger(args: argparse.Namespace) -> Path:
    from engine.reports.incidents.postmortem.history import ledger_at

    return Path(args.ledger or ledger_at(args.data_dir or default_data_dir()))


# --- MCP server -----------------------------------------------------------------------------------


def _serve(args: argparse.Namespace) -> int:
    from engine import VERSION
    from engine.llm.mcp.messages import MAX_BYTES
    from engine.llm.mcp.server import BlockingToolbox, McpServer
    from engine.reports.assistant.mcp_tools.toolbox import InstanceToolbox

    if sys.stdin.isatty():
        hint = (
            "this MCP server is meant to be started by an AI assistant. For the setup, see "
            "docs/how-to/assistants.md"
        )
        print(hint, file=sys.stderr)

    def ledger() -> Path:
        try:
            return _ledger(args)
        except CommandError as error:
            raise Malformed(str(error)) from None

    if args.propose_key is not None and not args.propose_key.is_file():
        raise CommandError(
            f"{args.propose_key}: no such key file. Create one with {COMMAND} access authorize NAME",
            exit_code=2,
        )
    toolbox = InstanceToolbox(
        ledger,
        log_lines=args.log_lines,
        at_ms=args.as_of,
        proposal_key=args.propose_key,
        report_templates=True,
        how_to_enable_logs=f"The user can switch them on by adding --log-lines to {COMMAND} serve mcp.",
    )
    output = sys.stdout
    if isinstance(output, io.TextIOWrapper):
        output.reconfigure(encoding="utf-8", newline="\n")
    # A log message on standard output would corrupt the protocol.
    with closing(asyncio.new_event_loop()) as loop, redirect_stdout(sys.stderr):
        tools = BlockingToolbox(
            toolbox.specs(), lambda name, given: loop.run_until_complete(toolbox.call(name, given))
        )
        server = McpServer(tools, toolbox.resources, toolbox.read_resource, VERSION)
        while line := sys.stdin.buffer.readline(MAX_BYTES + 2):
            if line.strip():
                output.write(server.answer(line).decode())
                output.flush()
    return 0


# --- MCP client -----------------------------------------------------------------------------------


def _servers(args: argparse.Namespace) -> Mapping[str, ExternalMcpServerConfig]:
    from engine.config.loader import read_settings, settings_of
    from engine.core.aws.secret_store import AWS_SECRETS
    from engine.core.paths import DataPaths
    from engine.reports.incidents.runbooks.instance_search import data_dir_of_ledger

    if args.config is not None:
        settings = read_settings(args.config)[0]
    else:
        found = settings_of(DataPaths(data_dir_of_ledger(_ledger(args))))
        if found is None:
            raise CommandError(
                "this instance has no settings file. Select one with --config FILE", exit_code=2
            )
        settings = found
    if not settings.mcp:
        raise CommandError(
            "the settings list no MCP servers. See [mcp] in docs/how-to/assistants.md"
        )
    AWS_SECRETS.add(settings.secret_references("mcp"))
    return settings.mcp


async def _ask(servers: Mapping[str, ExternalMcpServerConfig], args: argparse.Namespace) -> int:
    from engine.core.clock import SystemClock
    from engine.llm.mcp.external_tools import call_configured_tools, tool_context_for

    case = tool_context_for(_incident(args), SystemClock().unix_ms())
    print(f"querying {', '.join(servers)} about {case.incident}", file=sys.stderr)
    answers = await call_configured_tools(servers, case)
    print("\n\n".join(it.fenced for it in answers))
    return 0 if any(not it.why_not for it in answers) else 1


def _incident(args: argparse.Namespace) -> PastIncident:
    from engine.reports.assistant.mcp_tools.backend import select_incident
    from engine.reports.incidents.postmortem.history import IncidentHistory

    past = IncidentHistory(_ledger(args))
    try:
        return select_incident(past.all(), args.incident)
    finally:
        past.close()


async def _list(servers: Mapping[str, ExternalMcpServerConfig]) -> int:
    from engine.llm.mcp.external_tools import list_server_tools
    from engine.reports.incidents.postmortem.escaping import plain

    code = 0
    for name, server in servers.items():
        print(name)
        try:
            offered = await list_server_tools(server)
        except Malformed as error:
            print(f"  ✗ {plain(str(error))}")
            code = 1
            continue
        for tool in sorted({*offered, *server.tools}):
            usage = "used" if tool in server.tools else "not used: it is not listed in the settings"
            if tool not in offered:
                usage, code = "listed in the settings, but the server does not offer it", 1
            print(
                f"  {'✓' if tool in server.tools and tool in offered else '○'} {plain(tool)}: {usage}"
            )
    return code
