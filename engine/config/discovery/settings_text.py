"""Generation and editing of the settings file that ``connect`` writes. No I/O."""

from collections.abc import Container, Iterable, Iterator, MutableMapping, Sequence

import msgspec
import tomlkit
from tomlkit.items import Table

from engine.config.discovery.capabilities import supported_actions
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.services import internal_name, toml
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.toml_editing import EditableToml, Row, add_key, string_like
from engine.core.types import Policy
from engine.migrations.settings import standard_names
from engine.observe.platforms.discovered import (
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredLog,
    DiscoveredService,
    kind_of,
    service_kind,
)
from engine.observe.platforms.registry import binding_type
from engine.observe.platforms.workload_watch import SCOPE_TABLES

_HEAD = (
    f"# Services discovered by `{COMMAND} connect`. You can edit this file; run the command "
    "again to add new services.\n"
    "# All settings: docs/reference/settings.md\n"
)
_NODE_HEAD = (
    f"# Services discovered on this machine by `{COMMAND} node join`. After editing this "
    "file, run the command again.\n"
    "# All settings: docs/reference/settings.md\n"
)
_TRUST = (
    "earns_trust = true      # a fix needs approval until it has worked on that service; see "
    f"`{COMMAND} policy trust`"
)
_MODES = {
    "observe": "fixes are only reported, not run",
    "ask": "each fix requires approval",
    "auto": "fixes run automatically",
}
_RELEASED_MODES = {
    "observe": "it says what it would do, and does nothing",
    "ask": "it asks before it does anything",
    "auto": "it repairs alone",
}
"""The descriptions that older releases wrote. Existing files record their mode in these words."""
_RISKS = ("low", "medium", "high")
FIRST_PORT = 4_318
"""The default OTLP/HTTP port."""


def free_ports(taken: Iterable[int], count: int) -> int:
    """Return the first port of a range of ``count`` consecutive free ports."""
    used = set(taken)
    return next(
        first for first in range(FIRST_PORT, 65_535) if used.isdisjoint(range(first, first + count))
    )


def new_settings_text(
    name: str,
    mode: str,
    port: int,
    services: Sequence[DiscoveredService],
    calls: Sequence[DiscoveredCall],
    metrics: Metrics,
    entry_point: DiscoveredEntryPoint | None = None,
    namespaces: Sequence[str] = (),
) -> str:
    """Return the text of a new settings file.

    The namespaces of the Kubernetes services are watched, and ``namespaces`` too.
    """
    parts = [
        settings_head(name, mode),
        (
            "[ingest]                # optional: send traces, metrics, logs and alerts to "
            "this port\n"
            f"port = {port}"
        ),
    ]
    if entry_point is not None:
        parts.append(probe_table_text(entry_point, [it.name for it in services]).rstrip())
    if metrics.label:
        parts.append(prometheus_table_text(metrics))
    parts += (it for write in SCOPE_TABLES.all.values() for it in write(services, namespaces))
    return "\n\n".join([*parts, services_text(services, calls)])


def settings_head(name: str, mode: str) -> str:
    """Return the start of a new settings file: the fleet's name and the mode of its fixes."""
    return f"{_HEAD}name = {toml(name)}\n{_TRUST}\n\n{_automation(mode)}"


def node_settings_text(
    name: str,
    services: Sequence[DiscoveredService],
    calls: Sequence[DiscoveredCall],
    metrics: Metrics,
) -> str:
    """Return a new settings file for a node that joins a swarm: its services and their monitoring."""
    parts = [f"{_NODE_HEAD}name = {toml(name)}"]
    if metrics.label:
        parts.append(prometheus_table_text(metrics))
    return "\n\n".join([*parts, services_text(services, calls)])


def probe_table_text(entry_point: DiscoveredEntryPoint, known: Container[str]) -> str:
    """Return the ``[probe]`` section of the settings file for the given probe target.

    The section names the probed service only if that is one of the known services.
    """
    who = f"\nservice = {toml(entry_point.service)}" if entry_point.service in known else ""
    who += f"\nhost = {toml(entry_point.host)}" if entry_point.host else ""
    who += f"\nca_file = {toml(entry_point.ca_file)}" if entry_point.ca_file else ""
    who += (
        ""
        if entry_point.verify_tls
        else "\nverify_tls = false      # only the certificate's validity dates are checked"
    )
    return (
        "[probe]                 # the URL that your users open; each agent requests it "
        "regularly\n"
        f"url = {toml(entry_point.url)}{who}\n"
    )


def _automation(mode: str) -> str:
    """Return an ``[automation]`` section that sets ``mode`` for every risk level."""
    allowed = "\n".join(f"{risk} = {toml(mode)}" for risk in _RISKS)
    return f"[automation]            {_mode_comment(mode)}\n{allowed}"


def _mode_comment(mode: str) -> str:
    return f"# {_MODES[mode]}; other modes: {', '.join(it for it in _MODES if it != mode)}"


def _released_mode_comment(mode: str) -> str:
    return f"# {_RELEASED_MODES[mode]}; else: {', '.join(it for it in _MODES if it != mode)}"


def with_mode(text: str, mode: str) -> str | None:
    """Return the settings ``text`` with the automation ``mode`` set for every risk level.

    Return None if there is no ``[automation]`` section. If the previous ``connect`` set the same
    mode, the user's later edits are kept unless they are more permissive.
    """
    document = EditableToml(text)
    table = _automation_in(document)
    if table is None:
        return None
    is_repeated = _names_mode(table, mode)
    for risk in _RISKS:
        former = table.get(risk)
        wanted = str(Policy(former or mode).stricter(Policy(mode))) if is_repeated else mode
        if former is None and not is_repeated:
            add_key(table, risk, tomlkit.string(wanted))
        elif former not in (None, wanted):
            table[risk] = string_like(wanted, former)
    if isinstance(table, Table) and not is_repeated:
        own = table.trivia.comment
        for it in _MODES:
            own = own.replace(_mode_comment(it), "").replace(_released_mode_comment(it), "")
        table.trivia.comment = f"{_mode_comment(mode)} {own.strip()}".rstrip()
        table.trivia.comment_ws = table.trivia.comment_ws or "  "
    return document.text()


def is_last_requested_mode(text: str, mode: str) -> bool:
    """Check whether ``mode`` is the automation mode that ``connect`` last wrote to the settings.

    The comment on the ``[automation]`` section in ``text`` records that mode.
    """
    try:
        return _names_mode(_automation_in(EditableToml(text)), mode)
    except Malformed:
        return False  # The command reports that when it reads the settings.


def _automation_in(document: EditableToml) -> Row | None:
    tables = (it.get("automation") for it in document.sections)
    return next((it for it in tables if isinstance(it, MutableMapping)), None)


def _names_mode(table: Row | None, mode: str) -> bool:
    return isinstance(table, Table) and any(
        it[mode] in table.trivia.comment for it in (_MODES, _RELEASED_MODES)
    )


def prometheus_table_text(metrics: Metrics) -> str:
    """Return the ``[[prometheus]]`` table for a server that was found."""
    head = "[[prometheus]]          # request metrics and exporters are found automatically"
    values = {"url": metrics.url, **msgspec.structs.asdict(metrics.access)}
    return "\n".join([head, *(f"{key} = {toml(it)}" for key, it in values.items() if it)])


def services_text(
    services: Sequence[DiscoveredService],
    calls: Sequence[DiscoveredCall],
) -> str:
    """Return the TOML ``[[service]]`` tables for ``services``, to append to a settings file."""
    return "\n".join("\n".join([*_service(it, calls), ""]) for it in services)


def call_text(call: DiscoveredCall) -> str:
    """Return a ``[[call]]`` table, for a file that already lists both services."""
    names = f"caller = {toml(call.caller)}\ncallee = {toml(call.callee)}"
    return f"[[call]]\n{names}\nknown_by = {toml(call.known_by.value)}\n"


def _service(service: DiscoveredService, calls: Iterable[DiscoveredCall]) -> Iterator[str]:
    kind, keeps_data = service_kind(service.program), kind_of(service.program)[1]
    yield f"[[service]]             # {service.location}"
    yield f"name = {toml(service.name)}"
    if service.aliases:
        yield f"aliases = {toml(service.aliases)}"
    if kind != "http":
        yield f"kind = {toml(kind)}"
    if keeps_data:
        yield "stateful = true"
    if service.job:
        yield "job = true"
    if service.health:
        yield f"health = {toml(service.health)}"
    if service.host:
        yield f"host = {toml(service.host)}"
    logs = list(map(_log_value, service.logs))
    if len(logs) > 1:
        yield from ("log = [", *(f"    {it}," for it in logs), "]")
    elif logs:
        yield f"log = {logs[0]}"
    platform = binding_type(service.resource)
    if platform and platform.is_monitored_only:
        yield 'may = { "*" = "observe" }   # no service manager owns it, so it is only monitored'
    is_monitored_only = service.job or (
        platform and (platform.is_in_cluster or platform.is_monitored_only)
    )
    if supported_actions(service.resource) or (is_monitored_only and service.resource):
        names = standard_names("settings")["service", "resource"]
        resource = {names.get(key, key): value for key, value in service.resource.items()}
        yield f"resource = {toml(resource)}"
    callees = {it.callee: it.known_by.value for it in calls if it.caller == service.name}
    if callees:
        yield f"calls = {toml(callees)}"


def _log_value(log: DiscoveredLog) -> str:
    table = {key: it for key, it in msgspec.structs.asdict(log).items() if it}
    return toml(log.path if log == DiscoveredLog(log.path) else table)


def with_alias(text: str, service: str, alias: str) -> str | None:
    """Return ``text`` with ``alias`` added to ``service``, or None if the service is not listed."""
    document = EditableToml(text)
    for row in document.rows("service"):
        if internal_name(str(row.get("name"))) != internal_name(service):
            continue
        if "aliases" not in row:
            add_key(row, "aliases", tomlkit.array(toml([alias])))
        elif alias not in row["aliases"]:
            row["aliases"].append(string_like(alias, next(iter(row["aliases"]), None)))
        return document.text()
    return None
