"""``fleet``: shows or changes the list of monitored services. The ledger records changes."""

import argparse
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.cli.common.component import add_optional_data_dir, find_instance
from engine.cli.common.edited_settings import validate_settings_text
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.service_argument import entry_for
from engine.cli.common.submit import (
    fetch_config_status,
    fleet_change,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.config.discovery.settings_text import with_alias
from engine.config.loader import (
    EngineSettings,
    copy_settings,
    read_settings,
    settings_of,
    with_bindings,
)
from engine.config.services import read_fleet, toml
from engine.config.settings_digest import settings_digest
from engine.consensus.cluster.fleet_changes import (
    differences,
    merge_discovered_services,
    merge_remote_services,
)
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.toml_files import replace_toml, toml_text
from engine.core.paths import DataPaths
from engine.core.types import ServiceName
from engine.observe.fleet.instances import ENGINE_NODE, label_of, service_name
from engine.observe.fleet.manifest import CallSpec, Manifest
from engine.observe.telemetry.ignored_services import add_ignored_service
from engine.observe.telemetry.service_names import ServiceNames
from engine.stream.local_instances import live_instances
from engine.stream.remote import RemoteEngine

TIMEOUT_S = 90.0
NO_CHANGES = "no changes: these services are already monitored"
DEFAULT_SETTINGS_FILE = "incident-commander.toml"
"""The settings file that ``connect`` writes by default."""
MAX_PATH_BYTES = 4 << 10
"""Maximum length of a file path on Linux."""


def add_show_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``fleet show``."""
    add_engine_arguments(parser)
    parser.set_defaults(word=None, file=None, name=None, config=None, connect=None)


def add_set_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``fleet set``."""
    _add_change_arguments(parser, "set", {"FILE": "read the services from this settings file"})


def add_alias_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``fleet alias``."""
    operands = {
        "SERVICE": "add the alias to this service",
        "NAME": "treat this name in traces and metrics as another name of SERVICE",
    }
    config = f"write the alias to this settings file (default: {DEFAULT_SETTINGS_FILE}, else the instance's settings file)"
    _add_change_arguments(parser, "alias", operands, config)


def add_ignore_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``fleet ignore``."""
    _add_change_arguments(parser, "ignore", {"NAME": "ignore telemetry with this service name"})


def add_call_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``fleet call``."""
    operands = {
        "CALLER": "name the service that sends the requests",
        "CALLEE": "name the service that receives the requests; it may run on another machine",
    }
    _add_change_arguments(parser, "call", operands)


def _add_change_arguments(
    parser: argparse.ArgumentParser,
    word: str,
    operands: dict[str, str],
    config: str = argparse.SUPPRESS,
) -> None:
    """Add the arguments of the given ``fleet`` subcommand.

    ``operands`` maps each positional argument's name to its help text. Missing and surplus
    arguments are reported later, by ``run``.
    """
    parser.usage = f"%(prog)s [options] {' '.join(operands)}"
    shown = [*operands.items(), ("NAME", argparse.SUPPRESS)]
    for dest, (metavar, text) in zip(("file", "name"), shown, strict=False):
        parser.add_argument(dest, nargs="?", metavar=metavar, help=text)
    parser.add_argument("--config", type=Path, metavar="FILE", help=config)
    if word == "set":
        add_engine_arguments(parser)
        parser.set_defaults(connect=None)
    else:
        add_optional_data_dir(parser)
    parser.set_defaults(word=word)


def run(args: argparse.Namespace) -> int:
    """Show or change the list of monitored services, depending on the subcommand.

    Raises:
        CommandError: The file is invalid, the engine does not respond, or the change is rejected.
    """
    args.connect = getattr(args, "connect", None) or ""
    if args.word == "alias":
        add_service_alias(args.file or "", args.name or "", args.config, args.data_dir)
        return 0
    if args.word == "call":
        paths = find_instance(args.data_dir)
        if not args.file or not args.name:
            raise CommandError(
                "a caller and a callee are required. Example: fleet call front reports", exit_code=2
            )
        run_engine_request(lambda: _add_call(OperatorClient(paths), args.file, args.name))
        return 0
    if args.word == "ignore":
        paths = find_instance(args.data_dir)
        if not args.file or args.name:
            raise CommandError(
                "exactly one name is required. Example: fleet ignore kube-proxy", exit_code=2
            )
        add_ignored_service(paths, args.file)
        print(f"{args.file} is now ignored and will not be reported as an unknown service")
        return 0
    # A change that was meant for a stopped local instance must not go to a saved remote one.
    is_local = args.word == "set" and not args.connect
    where = find_instance(args.data_dir) if is_local else select_engine(args)
    if args.word is None:
        run_engine_request(lambda: _show(OperatorClient(where)))
        return 0
    if args.file is None or args.name:
        raise CommandError(
            "exactly one settings file is required. Example: fleet set prod.toml", exit_code=2
        )
    _set_fleet(Path(args.file), where)
    return 0


def _set_fleet(file: Path, where: DataPaths | RemoteEngine) -> None:
    try:
        settings, manifest, _ = read_settings(file)
    except Malformed as error:
        raise CommandError(str(error)) from None
    wanted = with_bindings(manifest, settings)
    if isinstance(where, RemoteEngine):
        run_engine_request(lambda: _apply_remotely(OperatorClient(where), file, wanted, settings))
    else:
        run_engine_request(
            lambda: _apply_settings(OperatorClient(where), where, file, wanted, settings)
        )


def add_service_alias(
    service: str,
    alias: str,
    config: Path | None = None,
    data_dir: Path | None = None,
    on_progress: Callable[[str], None] | None = None,
) -> None:
    """Add ``alias`` as another name of ``service``, in the settings file and the running instance.

    The settings file ``config`` defaults to the one that ``connect`` wrote in the working
    directory, or else to the one that the instance was started with.

    Raises:
        CommandError: There is no such service, or another service has that name.
    """
    if not alias:
        raise CommandError(
            "a service and an alias are required. Example: fleet alias orders orders-api",
            exit_code=2,
        )
    on_progress = on_progress or _print_line
    config = config or _default_settings_path(data_dir)
    try:
        settings, manifest, _ = read_settings(config)
        holder = config.parent / settings.fleet if settings.fleet else config
        before, config_text = toml_text(holder), toml_text(config)
    except (OSError, Malformed) as error:
        raise CommandError(
            f"{error}; select your settings file with --config", exit_code=2
        ) from None
    names = ServiceNames.of(manifest.service)
    known, taken = names.match(service), names.match(alias)
    if known is None:
        raise CommandError(f"unknown service {service!r}. Known services: {names}", exit_code=2)
    running = [DataPaths(data_dir)] if data_dir else [it.paths for it in live_instances()]
    goes_by_it = next((it for it in running if _uses_settings(it, config, config_text)), None)
    if taken is None:
        text = with_alias(before, known, alias)
        if text is None:
            line = f"aliases = {toml([alias])}"
            raise CommandError(
                f"{holder} has no [[service]] {known}. Add {line} where that service is defined"
            )
        validate_settings_text(text, holder, read_fleet if settings.fleet else None)
        replace_toml(holder, text)
        on_progress(f"wrote {holder}")
    elif taken != known or goes_by_it is None:
        raise CommandError(f"{alias} is already a name of {taken}", exit_code=2)
    if goes_by_it is not None:
        # Also applies an alias that an earlier attempt wrote to the file but failed to apply.
        run_engine_request(partial(_apply_alias, goes_by_it, known, alias, on_progress))
        return
    on_progress(
        "the alias takes effect at the next start. To apply it to a running instance: "
        f"{COMMAND} fleet set {config}"
    )


def resolve_unknown_name(data_dir: Path, service: str, name: str) -> str:
    """Make ``name``, an unknown service name seen in telemetry, an alias of ``service``.

    If ``service`` is empty, ignore the name from now on instead. Return a message for the user.

    Raises:
        CommandError: The change cannot be applied or written to the settings.
    """
    if not service:
        add_ignored_service(DataPaths(data_dir), name)
        return f"{name} is now ignored"
    messages: list[str] = []
    add_service_alias(service, name, None, data_dir, messages.append)
    return f"{name} is now an alias of {service}: {messages[-1]}"


def _print_line(line: str) -> None:
    print(line, flush=True)


def _default_settings_path(data_dir: Path | None) -> Path:
    """Return the settings file to use when ``--config`` is not given."""
    here = Path(DEFAULT_SETTINGS_FILE)
    if data_dir is None and here.exists():
        return here
    runs = [DataPaths(data_dir)] if data_dir else [it.paths for it in live_instances()]
    return next(filter(None, map(_original_settings_path, runs)), here)


def _original_settings_path(paths: DataPaths) -> Path | None:
    """Return the user's settings file that the instance was started with, or None for a demo."""
    try:
        return Path(
            read_bounded_text(paths.settings_origin, MAX_PATH_BYTES, "restart the engine").strip()
        )
    except OSError, Malformed:
        return None


def _uses_settings(paths: DataPaths, config: Path, text: str) -> bool:
    """Check whether the instance was started with the file ``config``.

    Older releases did not record the path, so their stored settings are compared with ``text``.
    """
    own = _original_settings_path(paths)
    if own is not None:
        return own == config.resolve()
    return paths.settings.exists() and toml_text(paths.settings) == text


async def _apply_alias(
    paths: DataPaths, service: str, alias: str, on_progress: Callable[[str], None]
) -> None:
    """Add a service alias to the running instance, ignoring any other edits in the settings file."""
    client = OperatorClient(paths)
    status = await fetch_config_status(client)
    if status.fleet.spec(service) is None:
        raise CommandError(
            f"the running instance does not monitor {service} yet. First run: {COMMAND} fleet "
            "set FILE"
        )
    if taken := ServiceNames.of(status.fleet.service).match(alias):
        raise CommandError(f"{alias} is already a name of {taken}", exit_code=2)
    services = tuple(
        msgspec.structs.replace(it, aliases=(*it.aliases, alias)) if it.name == service else it
        for it in status.fleet.service
    )
    wanted = msgspec.structs.replace(status.fleet, service=services)
    copy = toml_text(paths.settings)
    settings = with_alias(copy, service, alias) or copy
    await _apply_fleet(client, paths, settings, status, wanted, on_progress)


async def _add_call(client: OperatorClient, caller: str, callee: str) -> None:
    """Record in the fleet that ``caller`` calls ``callee``. They may run on different nodes."""
    status = await fetch_config_status(client)
    fleet = status.fleet
    names = ServiceNames.of(fleet.service)
    known = [names.match(entry_for(fleet, it)) for it in (caller, callee)]
    if None in known or known[0] == known[1]:
        raise CommandError(
            f"the caller and the callee must be two different services from: {names}", exit_code=2
        )
    call = CallSpec(str(known[0]), ServiceName(str(known[1])))
    if any((it.caller, it.callee) == (call.caller, call.callee) for it in fleet.call):
        print(f"{call.caller} already calls {call.callee}")
        return
    wanted = msgspec.structs.replace(fleet, call=(*fleet.call, call))
    ordered = await submit_and_wait(client, fleet_change(status, wanted), TIMEOUT_S)
    after = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    print(f"{call.caller} calls {call.callee}: in effect from epoch {after.epoch}")


async def _show(client: OperatorClient) -> None:
    status = await fetch_config_status(client)
    for line in format_fleet(status.fleet):
        print(line)


def format_fleet(fleet: Manifest) -> Iterator[str]:
    """Yield a description of the fleet, with one line per service."""
    yield f"{fleet.name}: {len(fleet.service)} services"
    width = max(len(label_of(fleet, spec.name)) for spec in fleet.service)
    has_nodes = any(spec.node for spec in fleet.service)
    by_label = sorted(fleet.service, key=lambda it: label_of(fleet, it.name))
    for spec in by_label if has_nodes else fleet.service:
        modes = ", ".join(f"{repair} {mode}" for repair, mode in spec.modes.items())
        modes = modes.replace("* ", "") or "policy default"
        also = f"; aliases: {', '.join(spec.aliases)}" if spec.aliases else ""
        also += "; discovered" if spec.found else ""
        also += "; port {} moved to {}".format(*spec.moved_port) if spec.moved_port else ""
        yield f"  {label_of(fleet, spec.name):<{width}}  {spec.kind:<8}  {modes}{also}"
    if has_nodes:
        yield from _node_and_call_lines(fleet)
    if fleet.host_watch:
        yield "new services on this host are monitored automatically"
    if fleet.namespaces:
        yield f"watched namespaces: {', '.join(it.namespace for it in fleet.namespaces)}"


def _node_and_call_lines(fleet: Manifest) -> Iterator[str]:
    yield "nodes:"
    for node in sorted({it.node for it in fleet.service}):
        names = sorted(service_name(fleet, it.name) for it in fleet.service if it.node == node)
        yield f"  {node or ENGINE_NODE}: {', '.join(names)}"
    calls = (it for it in fleet.call if fleet.spec(it.caller) is not None)
    lines = sorted(
        f"  {label_of(fleet, it.caller)} → {label_of(fleet, it.callee)}"
        + (" (guessed)" if it.known_by == "guess" else "")
        for it in calls
    )
    yield from ("calls:", *lines) if lines else ()


def _with_previous_modes(wanted: Manifest, before: Manifest) -> Manifest:
    """Return the new service list, with missing automation modes filled in from the old list.

    A service that has no modes (observe, ask or auto) in the new list keeps those it had before.
    """
    old = {spec.name: spec.modes for spec in before.service}
    services = tuple(
        msgspec.structs.replace(spec, modes=spec.modes or old.get(spec.name, {}))
        for spec in wanted.service
    )
    return msgspec.structs.replace(wanted, service=services)


def _merged(wanted: Manifest, before: Manifest) -> Manifest:
    """Return ``wanted`` with the modes and services of ``before`` that no settings file defines."""
    wanted = merge_remote_services(_with_previous_modes(wanted, before), before)
    return merge_discovered_services(wanted, before)


async def _apply_remotely(
    client: OperatorClient, file: Path, wanted: Manifest, settings: EngineSettings
) -> None:
    """Record the service list in the ledger of an engine that already has these settings."""
    before = await fetch_config_status(client)
    if not before.settings_digest:
        print(
            f"warning: the engine does not report its settings, and {file} is not copied to it. "
            "No fixes run on a service whose resource differs there",
            file=sys.stderr,
        )
    elif before.settings_digest != settings_digest(settings):
        raise CommandError(
            f"the resources, actions or discovery in {file} differ from the engine's settings. "
            "Deploy this file first, or run the command on the engine's host"
        )
    wanted = _merged(wanted, before.fleet)
    changes = list(differences(before.fleet, wanted))
    _print_line("\n".join(changes) or NO_CHANGES)
    if changes:
        ordered = await submit_and_wait(client, fleet_change(before, wanted), TIMEOUT_S)
        after = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
        print(f"in effect from epoch {after.epoch}")


async def _apply_settings(
    client: OperatorClient, paths: DataPaths, file: Path, wanted: Manifest, settings: EngineSettings
) -> None:
    from engine.cli.common.settings_reload import reload_settings  # Needs a local instance.

    before = await fetch_config_status(client)
    wanted = _merged(wanted, before.fleet)
    changes = list(differences(before.fleet, wanted))
    former = settings_of(paths)
    if changes:
        print("\n".join(changes), flush=True)
        await _apply_fleet(client, paths, toml_text(file), before, wanted, _print_line)
    taken = list(reload_settings(paths, file, former, settings))
    for line in taken if taken or changes else [NO_CHANGES]:
        print(line)


async def _apply_fleet(
    client: OperatorClient,
    paths: DataPaths,
    settings: str,
    before: ClusterConfigStatus,
    wanted: Manifest,
    on_progress: Callable[[str], None],
) -> None:
    """Give the running instance a new service list, and wait until the change takes effect.

    The text of the new settings is first written to the data directory.
    """
    former = paths.settings.read_bytes() if paths.settings.exists() else None
    # Write the settings first, because processes read them as soon as the new epoch begins.
    copy_settings(settings, paths)
    try:
        ordered = await submit_and_wait(client, fleet_change(before, wanted), TIMEOUT_S)
    except CommandError:
        if former is not None:
            copy_settings(former, paths)
        raise
    after = await wait_for_next_epoch(client, ordered, on_progress, TIMEOUT_S)
    on_progress(f"in effect from epoch {after.epoch}")
