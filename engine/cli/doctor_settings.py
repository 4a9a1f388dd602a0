"""The checks of ``main.py doctor --config FILE``: do the configured endpoints and sources respond?"""

import asyncio
import socket
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from engine.cli.doctor_llm import examine_models
from engine.cli.doctor_notify import examine_handover, examine_tell
from engine.cli.finding import Finding, Status
from engine.config.loader import Settings, read_settings
from engine.consensus.cluster.bootstrap import swarm_of
from engine.core.aws.bindings import Binding
from engine.core.codec import Malformed
from engine.core.lifecycle import Phase
from engine.incidents.git_changes import objection_to
from engine.llm.mcp.settings import ForeignServer
from engine.llm.mcp.tool_results import one_line
from engine.remediation.orchestrators.custom_parameters import OwnDial
from engine.remediation.orchestrators.observed_state import Unreadable
from engine.remediation.resources.bindings import Command, LocalBinding, on_aws, on_this_machine
from engine.remediation.resources.parameter_reader import value_of
from engine.remediation.resources.reader import look_at
from engine.telemetry.adapters.prometheus_settings import Server
from engine.telemetry.log_rotation import current_file

ANSWER_WITHIN_S = 5.0


def examine_settings(file: Path) -> Iterator[Finding]:
    """Check every endpoint, source and tool that the settings in ``file`` name."""
    try:
        settings, manifest, rules = read_settings(file)
    except Malformed as error:
        yield Finding("settings", Status.MISSING, str(error), f"edit {file}")
        return
    try:
        agents = len(swarm_of(settings.agents))
    except ValueError as error:
        yield Finding("settings", Status.MISSING, f"{file}: {error}", f"edit agents in {file}")
        return
    yield Finding("settings", Status.OK, f"{file}: fleet {manifest.name}, {agents} agents")
    yield from _doors(settings)
    yield from _probe(settings)
    for server in settings.prometheus:
        yield asyncio.run(_prometheus(server))
    for log in settings.log:
        if log.path:
            yield _log(log.service, current_file(log.path))
    for service, binding in on_this_machine(settings.resources).items():
        spec = manifest.spec(service)
        yield asyncio.run(_state(service, binding, is_job=spec is not None and spec.job))
        for dial in binding.dial:
            yield asyncio.run(_dial(service, dial))
    if settings.tell is not None:
        yield from examine_tell(settings.tell, rules.handover)
    yield from examine_handover(rules.handover)
    yield from _written(settings, file)
    for name, foreign in settings.mcp.items():
        yield asyncio.run(_foreign(name, foreign))
    if settings.models is not None:
        yield from examine_models(settings.models)
    if settings.cloudwatch or on_aws(settings.resources) or settings.mirror or settings.events:
        yield from _aws(settings)


def _probe(settings: Settings) -> Iterator[Finding]:
    if settings.promise is not None and settings.promise.url:
        from engine.cli.doctor_probe import examine_probe  # Loads aiohttp.

        yield asyncio.run(examine_probe(settings.promise))


def _doors(settings: Settings) -> Iterator[Finding]:
    doors = settings.doors
    if doors is None or not doors.port:
        return
    open_now = [
        port
        for port in range(doors.port, doors.port + settings.agents + 1)
        if _listens(doors.host, port)
    ]
    wanted = f"{doors.host}:{doors.port} and the {settings.agents} that follow"
    if len(open_now) == settings.agents + 1:
        yield Finding("doors", Status.OK, f"{wanted} are open")
    else:
        detail = f"{wanted}: {len(open_now)} of {settings.agents + 1} open; is the engine running?"
        yield Finding("doors", Status.OPTIONAL, detail, "main.py engine --config FILE")


def _listens(host: str, port: int) -> bool:
    try:
        with socket.create_connection((host, port), ANSWER_WITHIN_S):
            return True
    except OSError:
        return False


async def _prometheus(server: Server) -> Finding:
    """Send a query with the same credentials as the agents."""
    import aiohttp

    from engine.telemetry.adapters.prometheus_api import REFUSALS, headers_of, refusal_reason

    url = server.url
    query_url = f"{url.rstrip('/')}/api/v1/query"
    try:
        timeout = aiohttp.ClientTimeout(total=ANSWER_WITHIN_S)
        async with (
            aiohttp.ClientSession(timeout=timeout, headers=headers_of(server)) as session,
            session.post(query_url, data={"query": "1"}, allow_redirects=False) as response,
        ):
            if response.status == 200:
                return Finding("Prometheus", Status.OK, f"{url} answers")
            why = f"status {response.status}"
            if response.status in REFUSALS:
                why += f": {await refusal_reason(response)}"
    except (aiohttp.ClientError, TimeoutError, OSError, Malformed) as error:
        why = str(error) or type(error).__name__
    return Finding("Prometheus", Status.MISSING, f"{url}: {why}", f"curl {query_url}?query=1")


def _log(service: str, path: Path) -> Finding:
    try:
        with path.open("rb"):
            return Finding(f"log of {service}", Status.OK, str(path))
    except FileNotFoundError:
        return Finding(f"log of {service}", Status.OPTIONAL, f"{path}: not written yet")
    except OSError as error:
        detail = f"{path}: {error.strerror}"
        return Finding(f"log of {service}", Status.MISSING, detail, f"chmod a+r {path}")


def _written(settings: Settings, file: Path) -> Iterator[Finding]:
    """Check the configured runbook directory and git repository."""
    if settings.runbooks is not None:
        yield _runbooks(settings.runbooks.beside(file))
    if settings.changes is not None:
        yield _repository(settings.changes.beside(file))


def _runbooks(folder: Path) -> Finding:
    from engine.incidents.runbooks.directory import walk

    try:
        found = walk(folder)
    except Malformed as error:
        return Finding("runbooks", Status.MISSING, str(error), "edit [runbooks] folder")
    if found.left_out:
        return Finding("runbooks", Status.WARN, "; ".join(found.left_out[:3]), f"ls -l {folder}")
    return Finding("runbooks", Status.OK, f"{len(found.files)} in {folder}")


def _repository(place: Path) -> Finding:
    if why := objection_to(place):
        return Finding("repository", Status.MISSING, f"{place}: {why}", "edit [changes] repository")
    return Finding("repository", Status.OK, str(place))


async def _foreign(name: str, server: ForeignServer) -> Finding:
    """Check that an external MCP server offers every tool that the settings name."""
    from engine.llm.mcp.external_tools import offered_by

    try:
        missing = server.tools.keys() - await offered_by(server)
    except Malformed as error:
        return Finding(f"mcp {name}", Status.MISSING, one_line(str(error)), "edit [mcp]")
    if missing:
        detail = f"it has no {', '.join(sorted(missing))}"
        return Finding(f"mcp {name}", Status.MISSING, detail, "main.py mcp tools")
    return Finding(f"mcp {name}", Status.OK, f"offers {', '.join(server.tools)}")


async def _state(service: str, binding: LocalBinding, *, is_job: bool) -> Finding:
    """Check that the state of a local service can be read, in the same way as the actuator reads it."""
    name = f"state of {service}"
    try:
        seen = await look_at(binding)
    except Unreadable as error:
        return Finding(name, Status.MISSING, str(error), error.mend)
    if not seen.alive:
        is_wanted = seen.on_purpose or (is_job and seen.phase is Phase.ENDED)
        start = "" if is_wanted or is_job else binding.start_line
        status = Status.OK if is_wanted else Status.WARN
        return Finding(name, status, f"is not running: {seen.exit}", start)
    if not seen.pid and isinstance(binding, Command):
        why = "runs, but its status prints no process id: a restart may not be told from none"
        return Finding(name, Status.OPTIONAL, why, "have it print, for instance: pid 1234")
    release = f", release {seen.release}" if seen.release else ""
    pid = f", pid {seen.pid}" if seen.pid else ""
    return Finding(name, Status.OK, f"runs{pid}{release}")


async def _dial(service: str, own: OwnDial) -> Finding:
    """Check that the current value of a service's runtime parameter can be read."""
    name = f"dial of {service}"
    try:
        value, is_full = await value_of(own)
    except Unreadable as error:
        return Finding(name, Status.MISSING, f"{own.title}: {error}", error.mend)
    if own.steps and value not in own.steps:
        why = f"{own.title} stands at {value}, which is none of its values: it is left alone there"
        return Finding(name, Status.WARN, why, f"have values name {value}")
    used = ", all of it used" if is_full else ""
    return Finding(name, Status.OK, f"{own.title} stands at {value}{used}")


def _aws(settings: Settings) -> Iterator[Finding]:
    try:
        from engine.core.aws.clients import AWS_ERRORS, Client, client, code_of
        from engine.core.aws.instances import Runs
    except ImportError:
        yield Finding("AWS", Status.MISSING, "boto3 is not installed", "make venv")
        return

    def ask(name: str, question: Callable[[], str]) -> Finding:
        try:
            return Finding(name, Status.OK, question())
        except AWS_ERRORS as error:
            return Finding(name, Status.MISSING, f"{code_of(error)}: {error}", "aws configure")

    def table(dynamodb: Client, name: str) -> str:
        return f"{name}: {dynamodb.describe_table(TableName=name)['Table']['TableStatus']}"

    yield ask("AWS account", lambda: str(client("sts").get_caller_identity()["Arn"]))
    runs = Runs(client)

    def live(binding: Binding) -> str:
        run = runs.live(binding)
        return f"{run.id}, {'alive' if run.alive else 'gone'}" if run else "no run"

    for service, binding in on_aws(settings.resources).items():
        yield ask(f"{service} on AWS", partial(live, binding))
    if settings.mirror is not None:
        name = settings.mirror.table
        yield ask("mirror", lambda: table(client("dynamodb"), name))
