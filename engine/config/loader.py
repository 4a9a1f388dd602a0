"""The TOML settings file of an engine that monitors a real fleet.

It defines the fleet or refers to a manifest, and configures monitoring, remediation and
notifications. It also sets the swarm's autonomy or refers to a policy file. It contains no secrets:
tokens are in 0600 files or AWS secrets that it refers to.
"""

from contextlib import suppress
from math import isfinite
from pathlib import Path
from typing import Annotated, Literal
from urllib.parse import urlsplit

import msgspec

from engine.agents.recording.settings import RecordingConfig
from engine.agents.symptoms.known_problems import KnownProblemsConfig
from engine.config.deploy_settings import DeployConfig
from engine.config.host_discovery import DiscoveryConfig, has_options, port_of, with_port
from engine.config.services import ServiceNameMatcher, manifest_text, read_fleet, take_fleet
from engine.consensus.cluster.fleet_changes import merge_discovered_services
from engine.consensus.cluster.policy import (
    Automation,
    EscalationConfig,
    Rules,
    automation_for,
    read_rules,
    write_rules,
)
from engine.core.aws.secret_references import SecretReference, parse_references
from engine.core.codec import Malformed, digest_of, encode
from engine.core.io.files import replace_file
from engine.core.io.toml_files import make_private, read_toml
from engine.core.paths import DataPaths
from engine.core.quantities import parse_duration_s
from engine.core.types import Policy, SignalKind
from engine.integrations.aws.scope import AwsConfig
from engine.integrations.kubernetes.namespace_settings import KubernetesConfig
from engine.llm.mcp.settings import ExternalMcpServerConfig
from engine.llm.settings import LlmConfig
from engine.migrations.settings import AliasedToml, read_aliased_toml
from engine.observe.changes.settings import ChangesConfig
from engine.observe.checks.plugins.settings import CommandCheckConfig
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.synthetic.expectation import BodyExpectation
from engine.observe.checks.synthetic.settings import CertificateConfig, FlowConfig, HeartbeatConfig
from engine.observe.fleet.command_triggers import MAX_COMMANDS
from engine.observe.fleet.manifest import Manifest, ServiceSpec, read_manifest
from engine.observe.host.command_safety import objection_to
from engine.observe.platforms.base_binding import fields_of
from engine.observe.platforms.custom_parameters import ParameterizedBinding
from engine.observe.platforms.workload_watch import WorkloadScope, workload_key
from engine.observe.telemetry.adapters import cloudwatch_settings
from engine.observe.telemetry.adapters.log_lines import LogFormat, level_pattern_error
from engine.observe.telemetry.adapters.prometheus_settings import ProbeSource, PrometheusConfig
from engine.outputs.notify.secrets import used_secrets, variable_of
from engine.outputs.notify.settings import NotifyConfig
from engine.remediation.resources.bindings import Binding, on_this_machine
from engine.remediation.resources.validation import read_resources
from engine.remediation.user_actions import UserAction, triggers_of

SecretUse = Literal["notify", "checks", "llm", "mcp", "ingest"]
Port = Annotated[int, msgspec.Meta(ge=0, le=65_535)]


HealthUrl = Annotated[str, msgspec.Meta(max_length=2_000)]
"""A health check URL. ``_check_url`` validates it, so that the error can name the setting."""


HostName = Annotated[
    str,
    msgspec.Meta(pattern=r"^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:\d{1,5})?$", max_length=255),
]


def _check_url(setting: str, url: str) -> None:
    """Raise a ``ValueError`` that names ``setting`` if ``url`` cannot be probed. Passwords are not shown."""
    scheme, separator, rest = url.partition("://")
    address = (rest if separator else url).rpartition("@")[2].partition("?")[0]
    shown = f"{scheme}://{address}" if separator else address
    if not separator:
        raise ValueError(f"{setting}: {shown!r} has no scheme. Use {f'http://{shown}'!r}")
    if scheme not in ("http", "https", "tcp"):
        raise ValueError(f"{setting}: {shown!r} must begin with http://, https:// or tcp://")
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port
    except ValueError:
        host, port = "", None
    if not host or any(map(str.isspace, host)):
        example = f"{scheme}://127.0.0.1:8080 or {scheme}://[::1]:8080"
        raise ValueError(f"{setting}: {shown!r} has no valid host and port. Use {example}")
    if scheme == "tcp" and (port is None or not url.endswith(f":{port}") or "/" in rest):
        raise ValueError(f"{setting}: {shown!r} must have the form tcp://HOST:PORT")


class IngestConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Listen address for OTLP and Alertmanager webhooks.

    ``port`` feeds all agents, and each of the following ports feeds one agent.
    """

    host: str = "127.0.0.1"
    """The address to listen on."""
    port: Port = 4318
    """The port whose telemetry goes to all agents.

    Each of the next port numbers sends telemetry to one agent only.
    """
    certificate: str = ""
    """The path of the TLS certificate, as a PEM file."""
    key: str = ""
    """The path of the private key for ``certificate``."""
    names: tuple[str, ...] = ()
    """Additional host names that senders may use in their requests."""
    token_file: str = ""
    """A 0600 file with the senders' bearer token, created if missing. Defaults to the instance's own token."""
    token_variable: str = ""
    """An environment variable that holds the token, as an alternative to ``token_file``."""


class LogFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A log to follow: a file, a unit's journal, a container's log or a command's output."""

    service: str
    """The service that writes the log."""
    path: str = ""
    """The path of a log file."""
    format: LogFormat = LogFormat.JSON
    """The format of the log file in ``path``. Other log sources need no format."""
    unit: str = ""
    """A systemd unit, read with ``journalctl``."""
    container: str = ""
    """A container, read with ``docker logs``."""
    command: tuple[str, ...] = ()
    """Program and arguments, without a shell: ``["kubectl", "logs", "-f", "deploy/orders"]``."""
    level: str = ""
    """A regular expression whose group captures the log level, for logs in an unusual format."""
    optional: bool = False
    """Whether the file may be missing, because the service creates it with its first error."""

    def __post_init__(self) -> None:
        """Require exactly one log source and a valid level pattern."""
        if sum(map(bool, (self.path, self.unit, self.container, self.command))) != 1:
            raise ValueError("set exactly one of path, unit, container and command")
        objection = level_pattern_error(self.level) if self.level else ""
        if objection:
            raise ValueError(objection)


class MetricLimitConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A metric with a limit. The swarm warns before the limit is reached."""

    service: str
    """The service that the metric belongs to."""
    metric: str
    """The metric's name in its source."""
    kind: SignalKind
    """The type of resource that the metric measures: ``memory``, ``disk``, ``files``, ``pool``, ``queue`` or
    ``quota``.
    """
    limit: Annotated[float, msgspec.Meta(gt=0)]
    """The value at which the resource is used up, in the metric's unit."""

    def __post_init__(self) -> None:
        """Require a kind of limited resource and a finite limit."""
        if not self.kind.is_bounded or not isfinite(self.limit):
            raise ValueError(
                "kind must be memory, disk, files, pool, queue or quota, and limit must be a "
                "finite number"
            )


class ProbeConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The synthetic request that measures whether the site meets its SLO."""

    url: HealthUrl = ""
    """The address to probe: a user-facing URL, or ``tcp://host:port``."""
    query: str = ""
    """A Prometheus query for the fraction (0 to 1) of user requests that fail, as an alternative to ``url``."""
    service: str = ""
    """The user-facing service. Defaults to the service that is called from outside."""
    host: HostName | None = None
    """The host name that users request, if ``url`` has only an IP address. Many servers require it."""
    ca_file: str = ""
    """The absolute path of a PEM file with a private certificate authority to trust."""
    verify_tls: bool = True
    """Whether to verify the certificate's issuer and host name. If false, only its validity dates are checked."""
    expect: BodyExpectation | None = None
    """What the page must contain, after any redirects."""

    def __post_init__(self) -> None:
        """Require either a valid URL or a query, and an absolute ``ca_file``."""
        if bool(self.url) == bool(self.query):
            raise ValueError("set either url or query, but not both")
        if self.url:
            _check_url("url", self.url)
        if self.expect is not None and not self.url.startswith("http"):
            raise ValueError(
                "expect needs an HTTP response. Set url to an HTTP URL, or remove expect"
            )
        if self.ca_file and not Path(self.ca_file).is_absolute():
            raise ValueError(f"ca_file {self.ca_file!r} is a relative path. Use an absolute path")

    def probe_source(self, server: PrometheusConfig | None) -> ProbeSource:
        """Return the URL or Prometheus query that the probe sends. A query goes to ``server``."""
        return ProbeSource(
            self.url,
            self.query,
            server,
            self.host or "",
            self.ca_file,
            self.verify_tls,
            self.expect,
        )


class ExternalAlertsConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings for the alerts that other systems send."""

    repeat: str = "4h"
    """The interval at which firing alerts are resent (Alertmanager's ``repeat_interval``).

    An alert that is not resent expires. If a longer interval is observed, that one is used.
    """

    def __post_init__(self) -> None:
        """Require ``repeat`` to be a non-zero duration."""
        if not parse_duration_s(self.repeat):
            raise ValueError("repeat must be a duration, such as 4h")

    @property
    def last_ms(self) -> int:
        """The time after which an alert that is not resent expires."""
        return 1_000 * parse_duration_s(self.repeat)


class LedgerMirrorConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A DynamoDB table that the ledger is copied to."""

    table: str
    """The name of the DynamoDB table."""


class RunbooksConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The location of the user's runbooks, and the model that searches them."""

    directory: str = msgspec.field(name="folder")
    """The directory of Markdown files, relative to the settings file."""
    model: str = ""
    """A local embedding model for semantic search: a huggingface.co name, or a directory.

    A directory is relative to the settings file.
    """

    def beside(self, settings_file: Path) -> Path:
        """Return the absolute runbook directory, resolved against the original ``settings_file``."""
        return (settings_file.parent / Path(self.directory).expanduser()).absolute()

    def model_beside(self, settings_file: Path) -> str:
        """Return the model's name, or its absolute directory resolved against the original ``settings_file``."""
        directory = (settings_file.parent / Path(self.model).expanduser()).absolute()
        return str(directory) if self.model and directory.is_dir() else self.model


class EventExportConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The AWS targets to which the ledger's operations are published as events."""

    stream: str = ""
    """Name of a Kinesis stream."""
    bus: str = ""
    """Name of an EventBridge bus."""


class EngineSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The contents of the settings file."""

    fleet: str = ""
    """Path of the fleet manifest, relative to this file. Empty if the fleet is defined inline."""
    policy: str = ""
    """Path of the policy file. Without it, the cautious default policy applies."""
    automation: Automation | None = None
    """Whether fixes of each risk level are only reported, need approval or run automatically.

    Used if there is no policy file. Without this table, every fix needs approval.
    """
    handover: EscalationConfig | None = None
    """The command or webhook that receives incidents that the agents escalate. Used if there is no policy file."""
    notify: NotifyConfig | None = msgspec.field(name="tell", default=None)
    """The notification channels and recipients. Notifications are updated as an incident changes."""
    llm: LlmConfig | None = msgspec.field(name="models", default=None)
    """The LLMs that write answers and drafts. Without this section, no LLM is used."""
    agents: int = 5
    """The number of agents in the swarm."""
    ingest: IngestConfig | None = msgspec.field(name="doors", default=None)
    """The ingest endpoint for OTLP telemetry and Alertmanager webhooks."""
    prometheus: tuple[PrometheusConfig, ...] = ()
    """The Prometheus servers to query."""
    log: tuple[LogFile, ...] = ()
    """The logs to follow."""
    health: dict[str, HealthUrl] = {}
    """The health check of each service: a URL that returns 200 while the service is healthy, or ``tcp://host:port``."""
    probe: ProbeConfig | None = msgspec.field(name="promise", default=None)
    """The synthetic request that measures whether the site meets its SLO."""
    limit: tuple[MetricLimitConfig, ...] = ()
    """Metrics of resources that can run out, such as a connection pool, each with its maximum value."""
    cloudwatch: cloudwatch_settings.CloudWatchConfig | None = None
    """The metrics, log groups and alarms to read from CloudWatch."""
    resources: dict[str, Binding] = {}
    """What runs each service, such as a systemd unit or an ECS service.

    A service without an entry is monitored but never fixed.
    """
    mirror: LedgerMirrorConfig | None = None
    """The DynamoDB table that the ledger is copied to."""
    events: EventExportConfig | None = None
    """The Kinesis stream or EventBridge bus that receives each ledger entry as an event."""
    runbooks: RunbooksConfig | None = None
    """The location of your runbooks."""
    mcp: dict[str, ExternalMcpServerConfig] = {}
    """External MCP servers, and which of their tools may be called about an incident."""
    alerts: ExternalAlertsConfig = ExternalAlertsConfig()
    """The handling of alerts that other systems send."""
    host: dict[str, HostName] = {}
    """The host name to send with each service's health check, if the URL has only an IP address."""
    changes: ChangesConfig = ChangesConfig()
    """The change log, the saved copies from which changes are undone, and the git repository."""
    environment: str | tuple[str, ...] = ()
    """The environment to monitor, such as ``production``. Telemetry labelled with another environment is ignored."""
    checks: ChecksConfig = ChecksConfig()
    """The direct checks of real traffic, the host and the data stores."""
    expect: dict[str, BodyExpectation] = {}
    """What the response to each service's health check must contain."""
    action: Annotated[tuple[UserAction, ...], msgspec.Meta(max_length=MAX_COMMANDS)] = ()
    """Your own fixes: commands that run for a finding or an alert."""
    kubernetes: Annotated[tuple[KubernetesConfig, ...], msgspec.Meta(max_length=16)] = ()
    """The Kubernetes namespaces whose new workloads are monitored automatically."""
    recording: RecordingConfig = RecordingConfig()
    """The journal of each agent's telemetry, from which an incident can be replayed."""
    discovery: DiscoveryConfig | None = None
    """Which services of this machine are added and removed automatically. Without this section, none are."""
    known_problems: tuple[KnownProblemsConfig, ...] = ()
    """What was already broken at each run of ``connect``."""
    aws: Annotated[tuple[AwsConfig, ...], msgspec.Meta(max_length=16)] = ()
    """The AWS regions whose new resources are monitored automatically."""
    deploy: DeployConfig = DeployConfig()
    """How these settings are deployed to AWS."""
    secrets: dict[str, str] = {}
    """The source of each secret variable: ``secretsmanager:NAME``, ``ssm:/NAME`` or an ARN, with an optional ``#JSON_KEY``."""

    def secret_variables(self, *uses: SecretUse) -> set[str]:
        """Return the variables from which the given tables, by default all, read secrets."""
        by_use: dict[SecretUse, list[str]] = {
            "notify": [*map(variable_of, used_secrets(self.notify))] if self.notify else [],
            "checks": [
                *(it.password_env for it in self.checks.datastore.values()),
                *(it.env for flow in self.checks.flow for it in flow.secrets.values()),
            ],
            "llm": [self.llm.key_variable] if self.llm else [],
            "mcp": [it.token_variable for it in self.mcp.values()],
            "ingest": [self.ingest.token_variable] if self.ingest else [],
        }
        return {it for use in uses or by_use for it in by_use[use] if it}

    def secret_references(self, *uses: SecretUse) -> dict[str, SecretReference]:
        """Return the entries of ``[secrets]`` that the given tables, by default all, use."""
        region, profile = (self.aws[0].region, self.aws[0].profile) if self.aws else ("", "")
        used, found = self.secret_variables(*uses), parse_references(self.secrets, region, profile)
        return {name: it for name, it in found.items() if name in used}

    @property
    def workload_scopes(self) -> tuple[WorkloadScope, ...]:
        """The tables of all platforms whose new workloads are monitored automatically."""
        return (*self.kubernetes, *self.aws)

    @property
    def probe_host(self) -> str:
        """The host name that the synthetic probe requests, or "" if there is no probe."""
        probe = self.probe
        return (probe.host or urlsplit(probe.url).hostname or "") if probe else ""

    def __post_init__(self) -> None:
        """Reject an empty environment name, and a health check whose address cannot be requested."""
        for name in (self.environment,) if isinstance(self.environment, str) else self.environment:
            if not any(map(str.isalnum, name)):
                raise ValueError(f'environment: {name!r} is not a name. Use one like "production"')
        for service, url in self.health.items():
            _check_url(f"health of {service!r}", url)
        watched = [(it.context, name) for it in self.kubernetes for name in it.namespaces]
        if twice := [it for it in watched if watched.count(it) > 1]:
            raise ValueError(f"kubernetes: namespace {twice[0][1]!r} is listed twice; remove one")
        regions = [it.region for it in self.aws]
        if repeated := [it for it in regions if regions.count(it) > 1]:
            raise ValueError(f"aws: region {repeated[0]!r} is listed twice; remove one")
        if unused := parse_references(self.secrets).keys() - self.secret_variables():
            valid = ", ".join(sorted(self.secret_variables())) or "none"
            raise ValueError(
                f"[secrets] {min(unused)} is not used by any setting. Remove or rename it "
                f"(valid names: {valid})"
            )


def read_settings(path: Path) -> tuple[EngineSettings, Manifest, Rules]:
    """Read a settings file, with the fleet and the policy that it contains or refers to.

    Raises:
        Malformed: A file is missing or invalid. The message gives the file, the location and the fix.
    """
    settings, manifest, file = _parse(path)
    if manifest is None:
        manifest = read_fleet(path.parent / settings.fleet)
    try:
        settings = _with_known_names(settings, manifest)
        objection = (
            _settings_error(settings, manifest)
            or _expectation_error(settings)
            or _action_error(settings)
        )
    except Malformed as error:
        objection = str(error)
    if objection:
        raise Malformed(f"{path}: {file.as_written(objection)}")
    if settings.policy:
        return settings, manifest, read_rules(path.parent / settings.policy, Policy.ASK)
    automation, handover = (
        settings.automation or automation_for(Policy.ASK),
        settings.handover or EscalationConfig(),
    )
    return settings, manifest, Rules(automation=automation, handover=handover)


def read_policy(path: Path) -> Rules:
    """Read the policy rules from a policy file, or through a settings file.

    Raises:
        Malformed: The file is missing or invalid.
    """
    try:
        keys = set(read_toml(path))
    except OSError, Malformed:
        keys = set()
    return read_settings(path)[2] if keys & {"fleet", "service"} else read_rules(path, Policy.ASK)


def _parse(path: Path) -> tuple[EngineSettings, Manifest | None, AliasedToml]:
    """Parse the settings file.

    Return the settings, the fleet manifest if it is defined inline, and the raw file, whose key
    spellings are used in error messages.
    """
    try:
        file = read_aliased_toml(path, "settings")
    except OSError as error:
        raise Malformed(f"{path}: cannot read the settings: {error.strerror}") from None
    try:
        manifest, found = take_fleet(file.tables, path.stem)
        # Decode resources first, so that an error can list the fields of the resource's kind.
        found["resources"] = read_resources(found.get("resources", {}))
        return msgspec.convert(found, EngineSettings), manifest, file
    except Malformed as error:
        raise Malformed(f"{path}: {file.as_written(error)}") from None
    except msgspec.ValidationError as error:
        page = "notifications" if "`$.tell" in str(error) else "operations"
        page = "notifications" if "[secrets]" in str(error) else page
        page = "fixes" if "`$.action" in str(error) else page
        page = "checks" if "`$.checks" in str(error) else page
        raise Malformed(
            f"{path}: {file.as_written(error)}; see docs/how-to/{page}.md for the format"
        ) from None


def _with_known_names(settings: EngineSettings, manifest: Manifest) -> EngineSettings:
    """Return ``settings`` with all service names spelled as in ``manifest``.

    Raises:
        Malformed: One table has two spellings of the same service.
    """
    names = ServiceNameMatcher((it.name, it.aliases) for it in manifest.service)

    def known(text: str) -> str:
        return names.match(text) or text

    def by_service[T](table: str, found: dict[str, T]) -> dict[str, T]:
        named = {known(name): value for name, value in found.items()}
        if len(named) < len(found):
            twice = next(it for it in found if known(it) != it)
            raise Malformed(f"{twice!r} appears twice in [{table}], with two spellings; remove one")
        return named

    def row[
        R: (
            "LogFile",
            "MetricLimitConfig",
            "ProbeConfig",
            CertificateConfig,
            CommandCheckConfig,
            FlowConfig,
            HeartbeatConfig,
            UserAction,
            cloudwatch_settings.CloudWatchMetric,
            cloudwatch_settings.LogGroup,
        )
    ](found: R) -> R:
        return msgspec.structs.replace(found, service=known(found.service))

    def callers(binding: Binding) -> Binding:
        """Normalize the service names in the runtime parameters of a ``[resources]`` entry."""
        if not isinstance(binding, ParameterizedBinding) or not binding.parameters:
            return binding
        parameters = (
            msgspec.structs.replace(it, caller=known(it.caller)) for it in binding.parameters
        )
        return msgspec.structs.replace(binding, parameters=tuple(parameters))

    probe_config, cloudwatch = settings.probe, settings.cloudwatch
    if probe_config is not None:
        probe_config = row(probe_config)
    if cloudwatch is not None:
        cloudwatch = msgspec.structs.replace(
            cloudwatch,
            metric=tuple(map(row, cloudwatch.metric)),
            log=tuple(map(row, cloudwatch.log)),
        )
    return msgspec.structs.replace(
        settings,
        health=by_service("health", settings.health),
        host=by_service("host", settings.host),
        expect=by_service("expect", settings.expect),
        checks=msgspec.structs.replace(
            settings.checks,
            certificate=tuple(map(row, settings.checks.certificate)),
            command=tuple(map(row, settings.checks.command)),
            flow=tuple(map(row, settings.checks.flow)),
            heartbeat=tuple(map(row, settings.checks.heartbeat)),
        ),
        changes=msgspec.structs.replace(
            settings.changes, files=by_service("changes.files", settings.changes.files)
        ),
        resources={
            name: callers(it) for name, it in by_service("resources", settings.resources).items()
        },
        log=tuple(map(row, settings.log)),
        action=tuple(map(row, settings.action)),
        limit=tuple(map(row, settings.limit)),
        probe=probe_config,
        cloudwatch=cloudwatch,
    )


def _expectation_error(settings: EngineSettings) -> str:
    for service in settings.expect:
        url = settings.health.get(service, "")
        if not url.startswith("http"):
            return (
                f"expect of {service!r} needs an HTTP health check; set its health to an HTTP URL"
            )
        if settings.probe is not None and url == settings.probe.url:
            return (
                f"expect of {service!r}: only the probe requests this URL; move expect to [probe]"
            )
    return ""


def _action_error(settings: EngineSettings) -> str:
    names = [it.name for it in settings.action]
    for action in settings.action:
        if names.count(action.name) > 1:
            return f"action {action.name!r} is listed twice; rename or remove one"
        for key, argv in action.commands.items():
            if objection := objection_to(argv):
                return f"action {action.name!r}: {key}: {objection}"
    return ""


def _settings_error(settings: EngineSettings, manifest: Manifest) -> str:
    named = [
        *settings.resources,
        *settings.health,
        *settings.host,
        *settings.expect,
        *settings.changes.files,
        *(it.service for it in settings.checks.certificate if it.service),
        *(it.service for it in settings.checks.command if it.service),
        *(it.service for it in settings.checks.flow if it.service),
        *(it.service for it in settings.checks.heartbeat if it.service),
        *(log.service for log in settings.log),
        *(it.service for it in settings.action if it.service),
        *([settings.probe.service] if settings.probe and settings.probe.service else []),
        *(bound.service for bound in settings.limit),
        *(m.service for m in (settings.cloudwatch.metric if settings.cloudwatch else ())),
    ]
    known, callers = {it.name for it in manifest.service}, {it.caller for it in manifest.call}
    for service in named:
        if service not in known:
            where = settings.fleet or "any [[service]]"
            return f"service {service!r} is not in {where}; add it there or remove it"
    for table in ("automation", "handover") if settings.policy else ():
        if getattr(settings, table) is not None:
            return f"[{table}] is set both here and in {settings.policy}; remove one of the two"
    if settings.probe is not None and settings.probe.query and not settings.prometheus:
        return "promise: a query needs a Prometheus server; add [[prometheus]]"
    for service, binding in on_this_machine(settings.resources).items():
        commands = dict(binding.commands)
        for parameter in binding.parameters:
            commands |= {
                f"parameter {parameter.title}: {it}": argv
                for it, argv in parameter.commands.items()
            }
            if parameter.caller and parameter.caller not in callers:
                return (
                    f"resources.{service}: parameter {parameter.title}: its caller is not a "
                    "service that calls another service"
                )
        for field, argv in commands.items():
            objection = objection_to(argv) if argv else ""
            if objection:
                return f"resources.{service}: {field}: {objection}"
    return ""


def prepare(settings_file: Path, paths: DataPaths) -> EngineSettings:
    """Copy the settings, manifest and policy into the data directory, where all processes read them.

    An instance that is already bootstrapped keeps its existing manifest and policy.

    Raises:
        Malformed: A file is missing or invalid.
    """
    settings, manifest, rules = read_settings(settings_file)
    make_private(settings_file)
    if not paths.genesis.exists():
        replace_file(paths.manifest, manifest_text(with_bindings(manifest, settings)))
        write_rules(rules, paths.policy)
    # Copy the settings after the manifest, which readers need to resolve the names in them.
    copy_settings(settings_file.read_bytes(), paths)
    replace_file(paths.settings_origin, f"{settings_file.resolve()}\n")
    paths.runbooks.unlink(missing_ok=True)
    if settings.runbooks is not None:
        # Store absolute paths, because the copy of the settings is in another directory.
        runbook_paths = (
            settings.runbooks.beside(settings_file),
            settings.runbooks.model_beside(settings_file),
        )
        replace_file(paths.runbooks, f"{runbook_paths[0]}\n{runbook_paths[1]}\n")
    return settings


def copy_settings(text: bytes | str, paths: DataPaths) -> None:
    """Store the settings, which may contain passwords, so that only the instance's users can read them."""
    # ``replace_file`` adds the group of a shared directory. On separate machines, the
    # users have no common group.
    replace_file(paths.settings, text, mode=0o600 if paths.apart is None else 0o666)


def repository_of(settings: EngineSettings | None, paths: DataPaths) -> Path | None:
    """Return the git checkout that the instance's settings refer to, or None if there is none."""
    if settings is None or not settings.changes.repository:
        return None
    try:
        origin = paths.settings_origin.read_text(encoding="utf-8").strip()
    except OSError, UnicodeDecodeError:
        origin = str(paths.settings)
    return settings.changes.beside(Path(origin))


def binding_digests(settings: EngineSettings | None) -> dict[str, str]:
    """Return a hash of each service's ``[resources]`` entry, which says what runs the service.

    The hash covers the entry's commands too.
    """
    found = settings.resources if settings is not None else {}
    return {name: binding_digest(binding) for name, binding in found.items()}


def binding_digest(binding: Binding) -> str:
    """Return the hash of one ``[resources]`` entry."""
    # Omit empty fields, so that a field added in a later release does not change the digest.
    fields = {key: value for key, value in fields_of(binding).items() if value}
    return digest_of("bound", encode(fields)).hex()[:32]


def services_with_unapplied_bindings(
    manifest: Manifest, settings: EngineSettings | None
) -> list[str]:
    """Return the services whose ``[resources]`` entry no longer matches its hash in the manifest.

    No action runs on these services until an operator applies the change.
    """
    bound = binding_digests(settings)
    here = (it for it in manifest.service if it.bound and not it.node)
    return [it.name for it in here if it.bound != bound.get(it.name, "")]


def with_bindings(manifest: Manifest, settings: EngineSettings) -> Manifest:
    """Return ``manifest`` with the hash of each service's ``[resources]`` entry and actions in it.

    After that, only an operator's command can change how a service is controlled.
    """
    bound, watched = binding_digests(settings), _watched_workloads(settings)
    services = tuple(
        msgspec.structs.replace(
            spec,
            bound=bound.get(spec.name, ""),
            commands=triggers_of(settings.action, spec.name),
            workload=watched.get(spec.name, ""),
        )
        for spec in manifest.service
    )
    watch = tuple(it for scope in settings.workload_scopes for it in scope.watched)
    watch += (settings.discovery.watch,) if settings.discovery else ()
    return msgspec.structs.replace(manifest, service=services, watch=watch)


def _watched_workloads(settings: EngineSettings) -> dict[str, str]:
    """Return the workload of each listed service that runs in a watched namespace or on the host."""
    config = settings.discovery or DiscoveryConfig(tools=())
    on_host = {name: config.workload_of(it) for name, it in settings.resources.items()}
    return {name: it for name, it in on_host.items() if it} | {
        name: key[1]
        for name, binding in settings.resources.items()
        if (key := workload_key(binding))
        and any(it.covers(binding) for it in settings.workload_scopes)
    }


def with_discovered_workloads(settings: EngineSettings, fleet: Manifest) -> EngineSettings:
    """Return ``settings`` with resources for the discovered workloads, and none for deleted ones.

    A discovered workload gets a resource only if the settings cover it, in the same cluster
    as when it was discovered.
    """
    if not (settings.workload_scopes or settings.discovery) or not fleet.watch:
        return settings
    gone = _watched_workloads(settings).keys() - {it.name for it in fleet.service}
    resources = {name: it for name, it in settings.resources.items() if name not in gone}
    for spec in fleet.service:
        if not spec.workload or spec.node or spec.name in resources:
            continue
        for scope in settings.workload_scopes:
            binding = scope.binding_at(spec.workload)
            if binding is not None and binding_digest(binding) == spec.bound:
                resources[spec.name] = binding
    health = {name: url for name, url in settings.health.items() if name not in gone}
    log = tuple(it for it in settings.log if it.service not in gone)
    settings = msgspec.structs.replace(settings, resources=resources, health=health, log=log)
    return _with_host_workloads(settings, fleet)


def _with_host_workloads(settings: EngineSettings, fleet: Manifest) -> EngineSettings:
    """Return ``settings`` with the services that were found on the host, and with moved ports."""
    if settings.discovery is None:
        return settings
    resources, health, logs = dict(settings.resources), dict(settings.health), list(settings.log)
    for spec in fleet.service:
        name, found = spec.name, spec.found
        if found and name not in resources and (it := _found_binding(spec, settings.discovery)):
            resources[name] = it
            with suppress(ValueError):
                _check_url("health", found.health)
                health.setdefault(name, found.health)
            logs += [
                LogFile(name, path, LogFormat.PLAIN, optional=True) for path in found.logs if path
            ]
            logs += [
                LogFile(name, path, LogFormat.JSON, optional=True)
                for path in found.json_logs
                if path
            ]
        if spec.moved_port and name in health and port_of(health[name]) == spec.moved_port[0]:
            health[name] = with_port(health[name], spec.moved_port[1])
    return msgspec.structs.replace(settings, resources=resources, health=health, log=tuple(logs))


def _found_binding(spec: ServiceSpec, config: DiscoveryConfig) -> Binding | None:
    """Return a reported resource, if it only names something in the scope of ``config``."""
    if spec.found is None or not spec.is_on_host:
        return None
    try:
        binding: Binding = msgspec.json.decode(spec.found.resource, type=Binding)
    except msgspec.DecodeError:
        return None
    is_pinned = (config.workload_of(binding), binding_digest(binding)) == (
        spec.workload,
        spec.bound,
    )
    return binding if is_pinned and not has_options(binding) else None


def manifest_of(paths: DataPaths, fleet: Manifest | None = None) -> Manifest:
    """Read the fleet that the settings in the data directory describe.

    If the ``fleet`` that is in effect is given, the result includes its discovered workloads.

    Raises:
        Malformed: The settings or the manifest are missing or invalid.
    """
    inline = _parse(paths.settings)[1] if paths.settings.exists() else None
    listed = inline or read_manifest(paths.manifest)
    if fleet is None or not fleet.watch:
        return listed
    if fleet.host_watch:
        gone = {str(it.name) for it in listed.service} - {it.name for it in fleet.service}
        listed = listed.without(gone)
    return merge_discovered_services(msgspec.structs.replace(listed, watch=fleet.watch), fleet)


def demo_settings_file(paths: DataPaths) -> Path:
    """Return the path of the settings that ``demo`` writes for its shop."""
    return paths.fleet / "settings.toml"


def demo_settings_of(paths: DataPaths) -> EngineSettings | None:
    """Read the demo shop's resources, checks and change log settings. Return None if there are none.

    Raises:
        Malformed: The file is invalid.
    """
    file = demo_settings_file(paths)
    return _parse(file)[0] if file.exists() else None


def settings_of(paths: DataPaths, fleet: Manifest | None = None) -> EngineSettings | None:
    """Read the settings in the data directory. Return None for the demo (see ``demo_settings_of``).

    If the ``fleet`` that is in effect is given, the settings include its discovered workloads.

    Raises:
        Malformed: The file is invalid.
    """
    if not paths.settings.exists():
        return None
    settings, manifest, _ = _parse(paths.settings)
    # Prefer the inline fleet, because the fleet may have changed since bootstrap.
    settings = _with_known_names(settings, manifest or read_manifest(paths.manifest))
    return settings if fleet is None else with_discovered_workloads(settings, fleet)
