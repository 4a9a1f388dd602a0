"""How an engine that is not a rehearsal's is set up: one TOML file.

It holds the fleet, or names a file that does, and how it is watched, acted on and told of. What the
swarm may do alone stands here too, or in a policy that it names. It holds no secret: tokens lie in
0600 files that it names.
"""

import shutil
from math import isfinite
from pathlib import Path
from typing import Annotated, TypeVar
from urllib.parse import urlsplit

import msgspec

from engine.cluster.fleet_manifest import Manifest, read_manifest
from engine.cluster.policy import Automation, Handover, Rules, read_rules, write_rules
from engine.codec import Malformed, digest_of, encode
from engine.files import replace_file
from engine.fleet_in_settings import Spellings, manifest_text, read_fleet, take_fleet
from engine.mcp.settings import ForeignServer
from engine.orchestrators.command_safety import objection_to
from engine.orchestrators.own_dials import Turnable
from engine.paths import RunPaths
from engine.resources.bindings import Binding, Command, fields_of, on_this_machine
from engine.resources.validation import read_resources
from engine.scribe.settings import Models
from engine.telemetry.adapters import cloudwatch_settings
from engine.telemetry.adapters.log_lines import Format, objection_to_level
from engine.telemetry.adapters.prometheus_settings import Asked, Server
from engine.teller.settings import Tell
from engine.time_spans import seconds_of
from engine.toml_files import tables_in
from engine.vocabulary import SignalKind

T = TypeVar("T")
R = TypeVar(
    "R", "LogFile", "Bound", "Promise", cloudwatch_settings.Metric, cloudwatch_settings.LogGroup
)
Port = Annotated[int, msgspec.Meta(ge=0, le=65_535)]


HealthUrl = Annotated[str, msgspec.Meta(max_length=2_000)]
"""Checked by ``_check_url``, whose error names the setting."""


HostName = Annotated[
    str,
    msgspec.Meta(pattern=r"^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:\d{1,5})?$", max_length=255),
]


def _check_url(setting: str, url: str) -> None:
    """Raise a ``ValueError`` that names ``setting`` unless ``url`` can be probed. It shows no password."""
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


class Doors(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Where OTLP and Alertmanager may knock: at ``port``, and at the ports behind it for one agent each."""

    host: str = "127.0.0.1"
    port: Port = 4318
    certificate: str = ""
    key: str = ""
    names: tuple[str, ...] = ()
    token_file: str = ""
    """A 0600 file with what senders show, made if it is new; the run's own token without it."""
    token_variable: str = ""
    """Or the environment variable that holds it."""


class LogFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A log to follow: a file, a unit's journal, a container's, or what a command prints."""

    service: str
    path: str = ""
    format: Format = Format.JSON
    """Of a file; what others print is known."""
    unit: str = ""
    """Of systemd, by ``journalctl``."""
    container: str = ""
    """By ``docker logs``."""
    command: tuple[str, ...] = ()
    """Program and arguments, without a shell: ``["kubectl", "logs", "-f", "deploy/orders"]``."""
    level: str = ""
    """A regular expression whose group is the word for the level, where no usual logger writes the log."""

    def __post_init__(self) -> None:
        """Refuse what names no log, or two, and a pattern that finds nothing."""
        if sum(map(bool, (self.path, self.unit, self.container, self.command))) != 1:
            raise ValueError("name one of path, unit, container and command")
        objection = objection_to_level(self.level) if self.level else ""
        if objection:
            raise ValueError(objection)


class Bound(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A metric that must not reach its limit: what is warned of before it does."""

    service: str
    metric: str
    """As its source calls it."""
    kind: SignalKind
    """``memory``, ``disk``, ``files``, ``pool``, ``queue`` or ``quota``."""
    limit: Annotated[float, msgspec.Meta(gt=0)]

    def __post_init__(self) -> None:
        """Refuse what is no share of anything."""
        if not self.kind.is_bounded or not isfinite(self.limit):
            raise ValueError("kind is memory, disk, files, pool, queue or quota, limit a number")


class Promise(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What tells whether the promise to users is kept; each agent asks for itself."""

    url: HealthUrl = ""
    """A page as users see it, or ``tcp://host:port``."""
    query: str = ""
    """Or what a Prometheus server is asked: the share of users' requests that fail, 0 to 1."""
    service: str = ""
    """Who answers users first; without it, whoever is called from outside."""
    host: HostName | None = None
    """The name by which users come, where ``url`` has only an address: many servers answer nobody else."""
    ca_file: str = ""
    """The absolute path of a PEM file with a private certificate authority to trust."""
    verify_tls: bool = True
    """False checks only the certificate's validity dates, and not its issuer or host name."""

    def __post_init__(self) -> None:
        """Refuse what asks nobody, or two."""
        if bool(self.url) == bool(self.query):
            raise ValueError("name url or query, and not both")
        if self.url:
            _check_url("url", self.url)
        if self.ca_file and not Path(self.ca_file).is_absolute():
            raise ValueError(f"ca_file {self.ca_file!r} is a relative path. Write the whole path")

    def asked(self, server: Server | None) -> Asked:
        """What is asked, of ``server`` where it is a query."""
        return Asked(self.url, self.query, server, self.host or "", self.ca_file, self.verify_tls)


class Alerts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What is to be known of the alerts of other systems."""

    repeat: str = "4h"
    """After how long they say again that one fires (Alertmanager's ``repeat_interval``). One that is not said
    again has ended, though nobody was told so. Where they are seen to take longer, that counts."""

    def __post_init__(self) -> None:
        """Refuse what is no time."""
        if not seconds_of(self.repeat):
            raise ValueError("repeat is a time, such as 4h")

    @property
    def last_ms(self) -> int:
        """After how long an alert that is not said again has ended."""
        return 1_000 * seconds_of(self.repeat)


class Mirror(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A DynamoDB table that the ledger is copied to."""

    table: str


class Runbooks(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What people wrote down for an incident."""

    folder: str
    """Of Markdown files, from where the settings lie."""
    model: str = ""
    """Finds them by what they mean, on this machine: a name at huggingface.co, or a folder from where the settings
    lie."""

    def beside(self, settings_file: Path) -> Path:
        """Where that is, for who reads a copy of the settings."""
        return (settings_file.parent / Path(self.folder).expanduser()).absolute()

    def model_beside(self, settings_file: Path) -> str:
        """The model, for who reads a copy of the settings."""
        folder = (settings_file.parent / Path(self.model).expanduser()).absolute()
        return str(folder) if self.model and folder.is_dir() else self.model


class Changes(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Where it stands what a release changed."""

    repository: str
    """A git checkout, from where the settings lie."""

    def beside(self, settings_file: Path) -> Path:
        """Where that is, for who reads a copy of the settings."""
        return (settings_file.parent / Path(self.repository).expanduser()).absolute()


class Events(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Where what happens is told, beside the screens."""

    stream: str = ""
    """Name of a Kinesis stream."""
    bus: str = ""
    """Name of an EventBridge bus."""


class Settings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The whole file."""

    fleet: str = ""
    """Path of the fleet's manifest, from where this file lies; empty where the file itself holds it."""
    policy: str = ""
    """Path of the policy; the cautious default without it."""
    automation: Automation | None = None
    """What the swarm may do alone, where no policy is named."""
    handover: Handover | None = None
    """How people are told, where no policy is named."""
    tell: Tell | None = None
    """Who is told by which way, with messages that change as the incident does."""
    models: Models | None = None
    """Which language models write answers and drafts; none without it."""
    agents: int = 5
    doors: Doors | None = None
    prometheus: tuple[Server, ...] = ()
    log: tuple[LogFile, ...] = ()
    health: dict[str, HealthUrl] = {}
    """By service: the page that answers 200 while it is well, or ``tcp://host:port``."""
    promise: Promise | None = None
    limit: tuple[Bound, ...] = ()
    cloudwatch: cloudwatch_settings.Settings | None = None
    resources: dict[str, Binding] = {}
    """By service: what it is restarted by, on AWS or on this machine. Others are watched only."""
    mirror: Mirror | None = None
    events: Events | None = None
    runbooks: Runbooks | None = None
    mcp: dict[str, ForeignServer] = {}
    """Other people's servers, and the tools of them that may be asked about an incident."""
    alerts: Alerts = Alerts()
    host: dict[str, HostName] = {}
    """By service: as which host its health page is asked, where the address there has no name."""
    changes: Changes | None = None
    environment: str | tuple[str, ...] = ()
    """The environment that this instance monitors. Telemetry that names another one is left out."""

    def __post_init__(self) -> None:
        """Reject an empty environment name, and a health check whose address cannot be requested."""
        for name in (self.environment,) if isinstance(self.environment, str) else self.environment:
            if not any(map(str.isalnum, name)):
                raise ValueError(f'environment: {name!r} is not a name. Use one like "production"')
        for service, url in self.health.items():
            _check_url(f"health of {service!r}", url)


def read_settings(path: Path) -> tuple[Settings, Manifest, Rules]:
    """The settings in a TOML file, with the fleet and the policy that they hold or name.

    Raises:
        Malformed: a file is missing or wrong; names the file, the place and the remedy.
    """
    settings, manifest = _parse(path)
    if manifest is None:
        manifest = read_fleet(path.parent / settings.fleet)
    try:
        settings = _with_known_names(settings, manifest)
        objection = _objection_to(settings, manifest)
    except Malformed as error:
        objection = str(error)
    if objection:
        raise Malformed(f"{path}: {objection}")
    if settings.policy:
        return settings, manifest, read_rules(path.parent / settings.policy)
    automation, handover = settings.automation or Automation(), settings.handover or Handover()
    return settings, manifest, Rules(automation=automation, handover=handover)


def read_policy(path: Path) -> Rules:
    """The rules in a policy's file, or those that a settings file holds or names.

    Raises:
        Malformed: the file is missing or wrong.
    """
    try:
        keys = set(tables_in(path))
    except (OSError, Malformed):
        keys = set()
    return read_settings(path)[2] if keys & {"fleet", "service"} else read_rules(path)


def _parse(path: Path) -> tuple[Settings, Manifest | None]:
    """The settings, and the fleet where it stands in the same file."""
    try:
        found = tables_in(path)
    except OSError as error:
        raise Malformed(f"{path}: cannot read the settings: {error.strerror}") from None
    try:
        manifest, found = take_fleet(found, path.stem)
        # First, since they have a kind each, and an error should say what that kind takes.
        found["resources"] = read_resources(found.get("resources", {}))
        return msgspec.convert(found, Settings), manifest
    except Malformed as error:
        raise Malformed(f"{path}: {error}") from None
    except msgspec.ValidationError as error:
        page = "telling" if "`$.tell" in str(error) else "operations"
        raise Malformed(f"{path}: {error}; see docs/{page}.md for the form") from None


def _with_known_names(settings: Settings, manifest: Manifest) -> Settings:
    """``settings`` with services called as ``manifest`` does, however they are written.

    Raises:
        Malformed: two spellings of one service stand in one table.
    """
    names = Spellings((it.name, it.aliases) for it in manifest.service)

    def known(text: str) -> str:
        return names.match(text) or text

    def by_service(table: str, found: dict[str, T]) -> dict[str, T]:
        named = {known(name): value for name, value in found.items()}
        if len(named) < len(found):
            twice = next(it for it in found if known(it) != it)
            raise Malformed(f"{twice!r} stands twice in [{table}], with two spellings; keep one")
        return named

    def row(found: R) -> R:
        return msgspec.structs.replace(found, service=known(found.service))

    def callers(binding: Binding) -> Binding:
        """A way belongs to whoever takes it."""
        if not isinstance(binding, Turnable) or not binding.dial:
            return binding
        dials = (msgspec.structs.replace(it, caller=known(it.caller)) for it in binding.dial)
        return msgspec.structs.replace(binding, dial=tuple(dials))

    promise, cloudwatch = settings.promise, settings.cloudwatch
    if promise is not None:
        promise = row(promise)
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
        resources={
            name: callers(it) for name, it in by_service("resources", settings.resources).items()
        },
        log=tuple(map(row, settings.log)),
        limit=tuple(map(row, settings.limit)),
        promise=promise,
        cloudwatch=cloudwatch,
    )


def _objection_to(settings: Settings, manifest: Manifest) -> str:
    named = [
        *settings.resources,
        *settings.health,
        *settings.host,
        *(log.service for log in settings.log),
        *([settings.promise.service] if settings.promise and settings.promise.service else []),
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
            return f"[{table}] stands here and in {settings.policy}; remove one of the two"
    if settings.promise is not None and settings.promise.query and not settings.prometheus:
        return "promise: a query needs a Prometheus server to ask; add [[prometheus]]"
    for service, binding in on_this_machine(settings.resources).items():
        commands = dict(binding.commands) if isinstance(binding, Command) else {}
        for dial in binding.dial:
            commands |= {f"dial {dial.title}: {it}": argv for it, argv in dial.commands.items()}
            if dial.caller and dial.caller not in callers:
                return f"resources.{service}: dial {dial.title}: nobody of that name calls anything"
        for field, argv in commands.items():
            objection = objection_to(argv) if argv else ""
            if objection:
                return f"resources.{service}: {field}: {objection}"
    return ""


def prepare(settings_file: Path, paths: RunPaths) -> Settings:
    """Lay the settings, the manifest and the policy into the run's folder, where all parts read.

    A run that exists goes on with the manifest that its genesis pins and the policy that is in force.

    Raises:
        Malformed: a file is missing or wrong.
    """
    settings, manifest, rules = read_settings(settings_file)
    if not paths.genesis.exists():
        replace_file(paths.manifest, manifest_text(with_bindings(manifest, settings)))
        write_rules(rules, paths.policy)
    # Last: where it is, the manifest is too, by which its names are read.
    shutil.copyfile(settings_file, paths.settings)
    replace_file(paths.settings_place, f"{settings_file.resolve()}\n")
    paths.runbooks.unlink(missing_ok=True)
    if settings.runbooks is not None:
        # The copy lies elsewhere.
        places = (
            settings.runbooks.beside(settings_file),
            settings.runbooks.model_beside(settings_file),
        )
        replace_file(paths.runbooks, f"{places[0]}\n{places[1]}\n")
    return settings


def repository_of(settings: Settings | None, paths: RunPaths) -> Path | None:
    """The checkout that the settings of the run at ``paths`` name; None where they name none."""
    if settings is None or settings.changes is None:
        return None
    try:
        place = paths.settings_place.read_text(encoding="utf-8").strip()
    except (OSError, UnicodeDecodeError):
        place = str(paths.settings)
    return settings.changes.beside(Path(place))


def bound_in(settings: Settings | None) -> dict[str, str]:
    """By service, the digest of what ``settings`` bind it to, commands included."""
    found = settings.resources if settings is not None else {}
    return {name: _digest_of_binding(binding) for name, binding in found.items()}


def _digest_of_binding(binding: Binding) -> str:
    # What is empty is left out, so that a field that a later release adds changes nothing.
    fields = {key: value for key, value in fields_of(binding).items() if value}
    return digest_of("bound", encode(fields)).hex()[:32]


def unordered(manifest: Manifest, settings: Settings | None) -> list[str]:
    """Services that ``settings`` bind to something else than operators ordered: nothing is done there."""
    bound = bound_in(settings)
    here = (it for it in manifest.service if it.bound and not it.place)
    return [it.name for it in here if it.bound != bound.get(it.name, "")]


def with_bindings(manifest: Manifest, settings: Settings) -> Manifest:
    """``manifest`` with what its services are bound to pinned, so that only operators change it."""
    bound = bound_in(settings)
    services = tuple(
        msgspec.structs.replace(spec, bound=bound.get(spec.name, "")) for spec in manifest.service
    )
    return msgspec.structs.replace(manifest, service=services)


def settings_of(paths: RunPaths) -> Settings | None:
    """The settings of the run at ``paths``; None for a rehearsal's, which has none.

    Raises:
        Malformed: the file is wrong.
    """
    if not paths.settings.exists():
        return None
    settings, manifest = _parse(paths.settings)
    # Another fleet may have been ordered since the run was founded.
    return _with_known_names(settings, manifest or read_manifest(paths.manifest))
