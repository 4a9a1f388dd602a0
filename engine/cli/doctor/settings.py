"""The checks of ``doctor --config FILE``: do the configured endpoints and sources respond?"""

import asyncio
import shlex
import socket
import time
from collections.abc import Callable, Iterator
from functools import partial
from importlib.util import find_spec
from pathlib import Path

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.doctor.llm import examine_llm
from engine.cli.doctor.notify import examine_handover, examine_notify
from engine.config.loader import EngineSettings, read_settings
from engine.consensus.cluster.bootstrap import agent_roster
from engine.core.aws.bindings import Binding
from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.lifecycle import OrchestratorPhase
from engine.llm.mcp.settings import ExternalMcpServerConfig
from engine.llm.mcp.tool_results import sanitize_line
from engine.migrations.settings import FileKind, read_aliased_toml
from engine.observe.fleet.manifest import Manifest
from engine.observe.platforms.custom_parameters import CustomParameter
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.user_commands import missing_interpreter
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
from engine.observe.telemetry.log_rotation import current_file
from engine.remediation.resources.bindings import LocalBinding, in_cloud, on_aws, on_this_machine
from engine.remediation.resources.parameter_reader import read_parameter
from engine.remediation.resources.sources import read_service_state
from engine.remediation.user_actions import UserAction
from engine.reports.incidents.git_changes import repository_error

RESPONSE_TIMEOUT_S = 5.0


def examine_secrets(settings: EngineSettings) -> Iterator[DoctorFinding]:
    """Fetch each secret with the user's credentials. The checks that follow can then use them."""
    references = settings.secret_references()
    AWS_SECRETS.add(references)
    asyncio.run(AWS_SECRETS.prefetch(*references))
    for variable in references:
        try:
            AWS_SECRETS.read(variable)
        except Malformed as error:
            remedy = f"check {variable} in [secrets], and your AWS permissions"
            yield DoctorFinding("secrets", DoctorStatus.MISSING, str(error), remedy)
        else:
            yield DoctorFinding("secrets", DoctorStatus.OK, f"{variable} can be read")


def examine_settings(file: Path, deployment: str = "") -> Iterator[DoctorFinding]:
    """Check every endpoint, source and tool that the settings in ``file`` name."""
    try:
        settings, manifest, rules = read_settings(file)
    except Malformed as error:
        yield DoctorFinding("settings", DoctorStatus.MISSING, str(error), f"edit {file}")
        return
    try:
        agents = len(agent_roster(settings.agents))
    except ValueError as error:
        yield DoctorFinding(
            "settings", DoctorStatus.MISSING, f"{file}: {error}", f"edit agents in {file}"
        )
        return
    yield DoctorFinding(
        "settings", DoctorStatus.OK, f"{file}: fleet {manifest.name}, {agents} agents"
    )
    yield from _old_names(settings, file)
    yield from examine_secrets(settings)
    yield from _check_ingest(settings)
    yield from _probe(settings)
    for server in settings.prometheus:
        yield from asyncio.run(_prometheus_findings(server, settings, manifest))
    for log in settings.log:
        if log.path:
            yield _log(log.service, current_file(log.path))
    for service, binding in on_this_machine(settings.resources).items():
        spec = manifest.spec(service)
        yield asyncio.run(_state(service, binding, is_job=spec is not None and spec.job))
        for parameter in binding.parameters:
            yield asyncio.run(_check_parameter(service, parameter))
    yield from (_check_action(it, settings) for it in settings.action)
    if (
        settings.notify is not None and not deployment
    ):  # `deploy health` checks a deployment's channels.
        yield from examine_notify(settings.notify, rules.handover)
    yield from examine_handover(rules.handover)
    yield from _check_runbooks_and_repository(settings, file)
    for name, foreign in settings.mcp.items():
        yield asyncio.run(_check_mcp_server(name, foreign))
    if settings.llm is not None:
        yield from examine_llm(settings.llm)
    if settings.cloudwatch or on_aws(settings.resources) or settings.mirror or settings.events:
        yield from _aws(settings)
    yield from _aws_permissions(settings, deployment)


def _aws_permissions(settings: EngineSettings, deployment: str) -> Iterator[DoctorFinding]:
    if (settings.aws or in_cloud(settings.resources) or on_aws(settings.resources)) and find_spec(
        "boto3"
    ):
        from engine.cli.doctor.aws import examine_aws_permissions

        yield from examine_aws_permissions(settings, deployment)
    elif deployment:
        detail = "not checked: the settings name no AWS resource, or boto3 is not installed"
        yield DoctorFinding("AWS rights", DoctorStatus.WARN, detail)


def _check_action(action: UserAction, settings: EngineSettings) -> DoctorFinding:
    """Check that an action's programs can start and that its trigger can arrive. Nothing is run.

    Reading the settings has already checked the owners and permissions of the programs.
    """
    name = f"action {action.name}"
    for key, argv in action.commands.items():
        if missing := missing_interpreter(argv[0]):
            detail = f"{key}: {argv[0]} needs {missing}, which is not installed"
            return DoctorFinding(name, DoctorStatus.MISSING, detail, f"edit line 1 of {argv[0]}")
    if action.alert and settings.ingest is None and settings.cloudwatch is None:
        detail = f"no source of alerts is configured, so {action.alert} cannot arrive"
        return DoctorFinding(name, DoctorStatus.OPTIONAL, detail, "add [ingest] to the settings")
    if action.finding and (not settings.checks.enabled):
        detail = f"the checks are off, so {action.finding} is never found"
        return DoctorFinding(name, DoctorStatus.MISSING, detail, "set enabled = true in [checks]")
    severity = "a warning or critical finding" if action.on_warning else "a critical finding"
    trigger = f"the alert {action.alert}" if action.alert else f"{severity} of {action.finding}"
    return DoctorFinding(name, DoctorStatus.OK, f"can run {shlex.join(action.run)} for {trigger}")


def _old_names(settings: EngineSettings, file: Path) -> Iterator[DoctorFinding]:
    """Report settings that use an outdated name, in the settings file and its fleet and policy files."""
    files: dict[FileKind, str] = {
        "settings": file.name,
        "fleet": settings.fleet,
        "policy": settings.policy,
    }
    for kind, name in files.items():
        path = file.parent / name
        if name and (old_names := read_aliased_toml(path, kind).old_names):
            renames = ", ".join(f"{old} to {new}" for old, new in old_names.items())
            detail = f"{path} uses old names, which still work and which admin upgrade rewrites"
            yield DoctorFinding(
                "setting names",
                DoctorStatus.OPTIONAL,
                detail,
                f"rename {renames}",
            )


def _probe(settings: EngineSettings) -> Iterator[DoctorFinding]:
    if settings.probe is not None and settings.probe.url:
        from engine.cli.doctor.probe import examine_probe  # Loads aiohttp.

        yield asyncio.run(examine_probe(settings.probe))


def _check_ingest(settings: EngineSettings) -> Iterator[DoctorFinding]:
    ingest = settings.ingest
    if ingest is None or not ingest.port:
        return
    open_now = [
        port
        for port in range(ingest.port, ingest.port + settings.agents + 1)
        if _listens(ingest.host, port)
    ]
    wanted = f"{ingest.host}:{ingest.port} and the next {settings.agents} ports"
    if len(open_now) == settings.agents + 1:
        yield DoctorFinding("ingest", DoctorStatus.OK, f"{wanted} are open")
    else:
        detail = f"{wanted}: {len(open_now)} of {settings.agents + 1} open; is the engine running?"
        yield DoctorFinding(
            "ingest", DoctorStatus.OPTIONAL, detail, f"{COMMAND} serve engine --config FILE"
        )


def _listens(host: str, port: int) -> bool:
    try:
        with socket.create_connection((host, port), RESPONSE_TIMEOUT_S):
            return True
    except OSError:
        return False


async def _prometheus(server: PrometheusConfig) -> DoctorFinding:
    """Check that the Prometheus ``server`` answers a test query, using the agents' credentials."""
    import aiohttp

    from engine.core.net.http_session import http_session
    from engine.observe.telemetry.adapters.prometheus_api import (
        REFUSALS,
        headers_of,
        refusal_reason,
    )

    url = server.url
    query_url = f"{url.rstrip('/')}/api/v1/query"
    try:
        timeout = aiohttp.ClientTimeout(total=RESPONSE_TIMEOUT_S)
        async with (
            http_session(timeout=timeout, headers=headers_of(server)) as session,
            session.post(query_url, data={"query": "1"}, allow_redirects=False) as response,
        ):
            if response.status == 200:
                return DoctorFinding("Prometheus", DoctorStatus.OK, f"{url} responds")
            why = f"status {response.status}"
            if response.status in REFUSALS:
                why += f": {await refusal_reason(response)}"
    except (aiohttp.ClientError, TimeoutError, OSError, Malformed) as error:
        why = str(error) or type(error).__name__
    return DoctorFinding(
        "Prometheus", DoctorStatus.MISSING, f"{url}: {why}", f"curl {query_url}?query=1"
    )


async def _prometheus_findings(
    server: PrometheusConfig, settings: EngineSettings, manifest: Manifest
) -> list[DoctorFinding]:
    """Check that the Prometheus ``server`` responds, and list what is read and what is left out."""
    from engine.observe.telemetry.adapters.prometheus_api import PrometheusConnection, open_session
    from engine.observe.telemetry.adapters.prometheus_discovered import LiveReading
    from engine.server.checks.exporter_checks import service_names

    found = await _prometheus(server)
    if found.status is not DoctorStatus.OK or not server.discovers:
        return [found]
    name, live = "Prometheus metrics", LiveReading(server, service_names(manifest, settings))
    try:
        async with open_session(server) as session:
            reading = await live.current(PrometheusConnection(server.url, session), time.time())
    except Malformed as error:
        return [found, DoctorFinding(name, DoctorStatus.WARN, str(error))]
    status = DoctorStatus.OK if reading.sources else DoctorStatus.WARN
    sources = ", ".join(reading.sources) or "the server has no data on the monitored services"
    return [
        found,
        DoctorFinding(name, status, sources),
        *(DoctorFinding(name, DoctorStatus.OPTIONAL, f"not read. {it}") for it in reading.left_out),
    ]


def _log(service: str, path: Path) -> DoctorFinding:
    try:
        with path.open("rb"):
            return DoctorFinding(f"log of {service}", DoctorStatus.OK, str(path))
    except FileNotFoundError:
        return DoctorFinding(
            f"log of {service}", DoctorStatus.OPTIONAL, f"{path}: the file does not exist yet"
        )
    except OSError as error:
        detail = f"{path}: {error.strerror}"
        fix = (
            f"sudo {COMMAND} connect --install"
            if isinstance(error, PermissionError)
            else f"ls -ld {path}"
        )
        return DoctorFinding(f"log of {service}", DoctorStatus.MISSING, detail, fix)


def _check_runbooks_and_repository(settings: EngineSettings, file: Path) -> Iterator[DoctorFinding]:
    """Check the configured runbook directory and git repository."""
    if settings.runbooks is not None:
        yield _runbooks(settings.runbooks.beside(file))
    if settings.changes.repository:
        yield _repository(settings.changes.beside(file))


def _runbooks(directory: Path) -> DoctorFinding:
    from engine.reports.incidents.runbooks.directory import list_runbook_files

    try:
        found = list_runbook_files(directory)
    except Malformed as error:
        return DoctorFinding("runbooks", DoctorStatus.MISSING, str(error), "edit [runbooks] folder")
    if found.left_out:
        return DoctorFinding(
            "runbooks", DoctorStatus.WARN, "; ".join(found.left_out[:3]), f"ls -l {directory}"
        )
    return DoctorFinding("runbooks", DoctorStatus.OK, f"{len(found.files)} in {directory}")


def _repository(path: Path) -> DoctorFinding:
    if why := repository_error(path):
        return DoctorFinding(
            "repository", DoctorStatus.MISSING, f"{path}: {why}", "edit [changes] repository"
        )
    return DoctorFinding("repository", DoctorStatus.OK, str(path))


async def _check_mcp_server(name: str, server: ExternalMcpServerConfig) -> DoctorFinding:
    """Check that an external MCP server offers every tool that the settings name."""
    from engine.llm.mcp.external_tools import list_server_tools

    try:
        missing = server.tools.keys() - await list_server_tools(server)
    except Malformed as error:
        return DoctorFinding(
            f"mcp {name}", DoctorStatus.MISSING, sanitize_line(str(error)), "edit [mcp]"
        )
    if missing:
        detail = f"the server does not offer {', '.join(sorted(missing))}"
        return DoctorFinding(
            f"mcp {name}", DoctorStatus.MISSING, detail, f"{COMMAND} admin mcp tools"
        )
    return DoctorFinding(f"mcp {name}", DoctorStatus.OK, f"offers {', '.join(server.tools)}")


async def _state(service: str, binding: LocalBinding, *, is_job: bool) -> DoctorFinding:
    """Check that the state of a local service can be read, in the same way as the actuator reads it."""
    name = f"state of {service}"
    try:
        seen = await read_service_state(binding)
    except StateUnavailableError as error:
        return DoctorFinding(name, DoctorStatus.MISSING, str(error), error.fix)
    if not seen.alive:
        is_wanted = seen.on_purpose or (is_job and seen.phase is OrchestratorPhase.ENDED)
        start = "" if is_wanted or is_job else binding.start_line
        status = DoctorStatus.OK if is_wanted else DoctorStatus.WARN
        return DoctorFinding(name, status, f"not running: {seen.exit}", start)
    if not seen.pid and "status" in binding.commands:
        why = "running, but the status command prints no process ID, so a restart may go undetected"
        return DoctorFinding(
            name,
            DoctorStatus.OPTIONAL,
            why,
            "make the status command print a line such as: pid 1234",
        )
    release = f", release {seen.release}" if seen.release else ""
    pid = f", pid {seen.pid}" if seen.pid else ""
    return DoctorFinding(name, DoctorStatus.OK, f"running{pid}{release}")


async def _check_parameter(service: str, own: CustomParameter) -> DoctorFinding:
    """Check that the current value of a service's runtime parameter can be read."""
    name = f"parameter of {service}"
    try:
        value, is_full = await read_parameter(own)
    except StateUnavailableError as error:
        return DoctorFinding(name, DoctorStatus.MISSING, f"{own.title}: {error}", error.fix)
    if own.steps and value not in own.steps:
        why = (
            f"{own.title} is {value}, which is not one of its configured values, so it will "
            "not be changed"
        )
        return DoctorFinding(name, DoctorStatus.WARN, why, f"add {value} to the parameter's values")
    used = ", fully used" if is_full else ""
    return DoctorFinding(name, DoctorStatus.OK, f"{own.title} is {value}{used}")


def _aws(settings: EngineSettings) -> Iterator[DoctorFinding]:
    try:
        from engine.core.aws.clients import AWS_ERRORS, Client, client, error_code
        from engine.core.aws.instances import AwsInstanceReader
    except ImportError:
        yield DoctorFinding("AWS", DoctorStatus.MISSING, "boto3 is not installed", "make venv")
        return

    def ask(name: str, question: Callable[[], str]) -> DoctorFinding:
        try:
            return DoctorFinding(name, DoctorStatus.OK, question())
        except AWS_ERRORS as error:
            return DoctorFinding(
                name, DoctorStatus.MISSING, f"{error_code(error)}: {error}", "aws configure"
            )

    def table(dynamodb: Client, name: str) -> str:
        return f"{name}: {dynamodb.describe_table(TableName=name)['Table']['TableStatus']}"

    yield ask("AWS account", lambda: str(client("sts").get_caller_identity()["Arn"]))
    runs = AwsInstanceReader(client)

    def live(binding: Binding) -> str:
        instance = runs.live(binding)
        return (
            f"{instance.id}, {'running' if instance.alive else 'stopped'}"
            if instance
            else "no instance"
        )

    for service, binding in on_aws(settings.resources).items():
        yield ask(f"{service} on AWS", partial(live, binding))
    if settings.mirror is not None:
        name = settings.mirror.table
        yield ask("mirror", lambda: table(client("dynamodb"), name))
