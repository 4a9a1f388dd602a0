"""``connect``: discovers services, writes a settings file and starts monitoring."""

import argparse
import asyncio
import getpass
import socket
import sys
import time
from collections.abc import Container, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from engine.cli import CommandError
from engine.cli.common.aws_options import add_aws_arguments, aws_scope
from engine.cli.common.edited_settings import validate_settings_text, write_settings_text
from engine.cli.common.prometheus_access import add_access_arguments, prometheus_access
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.common.redacted_output import reveal
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.toml_files import make_private, toml_text
from engine.observe.platforms.registry import ORCHESTRATORS

if TYPE_CHECKING:
    from engine.config.discovery.scan import ScanResult
    from engine.config.loader import ProbeConfig
    from engine.integrations.aws.scope import AwsConfig
    from engine.integrations.kubernetes.namespace_settings import KubernetesConfig
    from engine.observe.checks.sites.settings import SiteConfig
    from engine.observe.platforms.discovered import (
        DiscoveredEntryPoint,
        DiscoveredService,
        DiscoveryResult,
    )
    from engine.observe.platforms.discovery_options import DiscoveryOptions


FILE = "incident-commander.toml"
TOOLS = (*(it for it in ORCHESTRATORS if it != "aws"), "prometheus")
MODES = ("observe", "ask", "auto")
PORTS = 6
"""Ports to reserve: one shared ingest port, one each for four of the five agents, one for UI clients."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "file",
        nargs="?",
        type=Path,
        default=Path(FILE),
        metavar="FILE",
        help=f"write this settings file, or add new services to it (default: {FILE})",
    )
    parser.add_argument("--yes", action="store_true", help="accept all defaults without asking")
    parser.add_argument(
        "--no-accounts",
        action="store_true",
        help="do not offer to create read-only monitoring accounts in databases and brokers",
    )
    parser.add_argument(
        "--no-start",
        action="store_true",
        help="write the settings file, but do not start monitoring",
    )
    parser.add_argument(
        "--mode",
        choices=MODES,
        help="choose what happens to proposed fixes: observe only reports them, ask waits for "
        "your approval, auto runs them (default: observe)",
    )
    parser.add_argument(
        "--install",
        dest="keep",
        action="store_true",
        help=(
            "install Incident Commander as a service that keeps running after logout and "
            "reboot; undo with 'admin uninstall'"
        ),
    )
    parser.add_argument(
        "--image",
        default="",
        help="run Incident Commander from this container image when you use --install on "
        "Kubernetes (default: show how to build an image)",
    )
    parser.add_argument(
        "--print-permissions",
        action="store_true",
        help=(
            "print the minimum permissions needed to monitor and fix the discovered "
            "services, and exit"
        ),
    )
    add_discovery_arguments(parser)
    add_aws_arguments(parser, "monitor")


def add_discovery_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options that select where to discover services."""
    discovery_group = parser.add_argument_group("service discovery")
    discovery_group.add_argument(
        "--only",
        action="append",
        choices=TOOLS,
        metavar="TOOL",
        help=f"discover services only with this tool: {', '.join(TOOLS)}; can be repeated (default: all)",
    )
    discovery_group.add_argument(
        "--supervisord",
        action="append",
        default=[],
        metavar="SOCKET",
        help="also query the supervisord at this socket, if discovery does not find it",
    )
    discovery_group.add_argument(
        "--prometheus",
        metavar="URL",
        help="use this Prometheus server (default: port 9090 on this machine)",
    )
    add_access_arguments(discovery_group, "prometheus-")
    discovery_group.add_argument(
        "--context", metavar="NAME", help="use this kubectl context (default: the current context)"
    )
    discovery_group.add_argument(
        "--namespace",
        action="append",
        default=[],
        metavar="NAME",
        help="search only this Kubernetes namespace; can be repeated (default: all that you can read)",
    )
    discovery_group.add_argument(
        "--remote",
        action="store_true",
        help="query a remote Kubernetes cluster or Docker host without asking first",
    )


def run(args: argparse.Namespace) -> int:
    """Discover services, write the settings, start monitoring and return the exit code.

    Raises:
        CommandError: No service was found, or the file cannot be read or written.
    """
    scope = aws_scope(
        args, 2, "only", "supervisord", "prometheus", "context", "namespace", "remote", "image"
    )
    make_private(args.file)
    return _connect_machine(args) if scope is None else _connect_account(args, scope)


def _connect_account(args: argparse.Namespace, scope: AwsConfig) -> int:
    from engine.cli.connect.aws import print_policies, write_account_settings
    from engine.config.discovery.settings_text import is_last_requested_mode

    if args.keep:
        raise CommandError(
            "--install cannot be used with --aws, because the installed service would not have "
            f"your credentials. Run `{COMMAND} deploy apply small` to monitor from inside the account",
            exit_code=2,
        )
    if args.print_permissions:
        print_policies(scope)
        return 0
    sets_mode = bool(args.mode) and args.file.exists()
    write_account_settings(args, scope, MODES)
    again = sets_mode and is_last_requested_mode(toml_text(args.file), args.mode)
    if sets_mode:
        _set_mode(args.file, args.mode)
    return _start(args, again=again)


def _connect_machine(args: argparse.Namespace) -> int:
    from engine.config.discovery.scan import discover_services
    from engine.config.discovery.settings_text import is_last_requested_mode
    from engine.config.discovery.table import (
        calls_lines,
        map_lines,
        probe_lines,
        table_lines,
        tool_status_lines,
    )

    # With --print-permissions, standard output is usually redirected to a file.
    progress = sys.stderr if args.print_permissions else sys.stdout
    print("discovering services (read-only)", file=progress, flush=True)
    questions = TerminalPrompter(take_defaults=args.yes)
    where = asyncio.run(discovery_scope(args, questions))

    results: list[DiscoveryResult] = []

    def on_result(discovery: DiscoveryResult) -> None:
        results.append(discovery)
        print(*tool_status_lines(discovery), sep="\n", file=progress, flush=True)

    is_new = not (args.file.exists() or args.print_permissions or args.keep)
    from_metrics = is_new and bool(args.prometheus)
    configured = _configured_services(args.file)
    found = asyncio.run(
        discover_services(
            where,
            on_result,
            configured,
            from_metrics=from_metrics,
            sites=_configured_sites(args.file),
        )
    )
    # A settings file written by a backtest may describe a fleet that runs elsewhere.
    is_known = args.file.exists() and not (args.print_permissions or args.keep)
    if not found.services and not is_known:
        raise CommandError(
            "no services were found on this machine. Run this command where your "
            "services run, add --aws for an AWS account, name their Prometheus server with "
            "--prometheus, or write the "
            "settings file by hand (docs/how-to/operations.md)"
        )
    if args.print_permissions:
        from engine.config.discovery.permissions import permissions_text

        text = permissions_text(found.services, getpass.getuser(), _watched(args, found))
        _print_lines(reveal(text))
        return 0
    if args.keep:
        # Imported late because it loads the whole engine, which is slower than everything else
        # here.
        from engine.cli.install.service import probe_for_target

        there = probe_for_target(found.probe, found.services, where.context)
        found = msgspec.structs.replace(found, probe=there)
    if found.services:
        _print_lines("", *table_lines(found.services, found.metrics), "")
    else:
        _print_lines(
            f"no services were found on this machine. The services in {args.file} will be "
            "monitored, but cannot be restarted"
        )
    entry_point, has_calls = _configured_probe(args.file, found)
    silent = () if has_calls or found.calls else found.services
    guesses = [it for it in found.calls if it.known_by == "guess"]
    left_out = (it for result in results for it in result.omissions)
    _print_lines(
        *map_lines(found.system_map, found.sites, left_out),
        *(_job_lines() if found.system_map.services else ()),
        *calls_lines(guesses, silent),
        *probe_lines(entry_point),
        "",
    )
    if found.probe and not found.probe.is_reached:
        found = msgspec.structs.replace(found, probe=None)
    if args.keep:
        from engine.cli.install.service import check_installable as check_keeping

        check_keeping(args.file, found.services, where.context, args.image)
    again = False
    if args.file.exists():
        again = bool(args.mode) and is_last_requested_mode(toml_text(args.file), args.mode)
        add_to_settings(args, found, questions, notes_problems=True)
    else:
        _write(args, found, questions, where)
    _offer_accounts(args, found)
    if args.keep:
        from engine.cli.install.service import install_engine

        return install_engine(args.file, found.services, where.context, args.image, questions)
    return _start(args, again=again)


def _start(args: argparse.Namespace, *, again: bool) -> int:
    if args.no_start:
        _print_lines(f"to start monitoring, run: {COMMAND} serve engine --config {args.file}")
        return 0
    from engine.cli.install.launch import launch_engine

    return launch_engine(args.file, args, again=again)


def _configured_services(file: Path) -> list[DiscoveredService]:
    """Return the services in the settings ``file``. ``add_to_settings`` reports errors in the file."""
    from engine.config.loader import read_settings
    from engine.observe.platforms.discovered import DiscoveredService

    try:
        manifest = read_settings(file)[1]
    except Malformed, OSError:
        return []
    return [
        DiscoveredService(name=it.name, location="", resource={}, aliases=tuple(it.aliases))
        for it in manifest.service
    ]


def _configured_sites(file: Path) -> Sequence[SiteConfig]:
    from engine.config.loader import read_settings
    from engine.observe.checks.sites.settings import SiteConfig

    try:
        checks = read_settings(file)[0].checks
    except Malformed, OSError:
        return ()
    return checks.site if checks.map and checks.enabled else [SiteConfig("*", ())]


def _watched(args: argparse.Namespace, found: ScanResult) -> Sequence[KubernetesConfig]:
    """Return the watched namespaces of the settings file, or those that a new file would have."""
    from engine.config.loader import read_settings
    from engine.integrations.kubernetes.scope_tables import namespaces_to_watch

    if not args.file.exists():
        return namespaces_to_watch(found.services, args.namespace)
    try:
        return read_settings(args.file)[0].kubernetes
    except Malformed as error:
        raise CommandError(f"{error}; or choose another settings file", exit_code=2) from None


def _offer_accounts(args: argparse.Namespace, found: ScanResult) -> None:
    from engine.cli.common.instance_config import data_dir_for
    from engine.cli.connect.monitoring_accounts import offer_monitoring_accounts
    from engine.core.paths import DataPaths

    paths = DataPaths(data_dir_for(args.file))
    offer_monitoring_accounts(found.services, args.file, paths, args, system_map=found.system_map)


def _print_lines(*lines: str) -> None:
    if lines:
        print(*lines, sep="\n", flush=True)


async def discovery_scope(
    args: argparse.Namespace, questions: TerminalPrompter
) -> DiscoveryOptions:
    """Return where to discover services. Ask the user before including a remote cluster or Docker host."""
    from engine.integrations.docker.find import docker_host
    from engine.integrations.kubernetes.find import kubernetes_context
    from engine.observe.platforms.discovery_options import PROMETHEUS, DiscoveryOptions
    from engine.observe.platforms.names import is_local_host

    if args.prometheus and "@" in args.prometheus:
        raise CommandError(
            "--prometheus must not contain a password. Use --prometheus-username and "
            "--prometheus-token-file",
            exit_code=2,
        )
    tools = tuple(args.only or TOOLS)
    context = await kubernetes_context(args.context or "") if "kubernetes" in tools else None
    docker = await docker_host() if "docker" in tools else ""
    remote = {}
    if context is not None and not (is_local_host(context.server) or args.context):
        namespaces = ", ".join(args.namespace) or "all that you can read"
        remote["kubernetes"] = f"the cluster {context.account} (namespaces: {namespaces})"
    if docker:
        remote["docker"] = f"Docker on {docker}"
    if remote and not args.remote:
        question = (
            f"Also discover services in {' and '.join(remote.values())}? Discovery is read-only."
        )
        if not questions.agreed(question, default=False):
            _print_lines(f"○ skipped: {', '.join(remote)} (use --remote to include remote hosts)")
            tools = tuple(it for it in tools if it not in remote)
    return DiscoveryOptions(
        tools=tools,
        supervisord=tuple(str(Path(it).absolute()) for it in args.supervisord),
        prometheus=args.prometheus or PROMETHEUS,
        prometheus_access=prometheus_access(args, "prometheus-"),
        docker_is_far=bool(docker),
        context=context,
        namespaces=tuple(args.namespace),
    )


# --- Settings file --------------------------------------------------------------------------------


def _write(
    args: argparse.Namespace,
    found: ScanResult,
    questions: TerminalPrompter,
    where: DiscoveryOptions,
) -> None:
    from engine.config.discovery.known_problems import known_problem_lines, known_problems_text
    from engine.config.discovery.processes import taken_ports
    from engine.config.discovery.settings_diff import discovery_table_text
    from engine.config.discovery.settings_text import free_ports, new_settings_text

    mode = args.mode or questions.choice(
        "Mode for fixes (observe only reports them, ask needs approval, auto runs them)?",
        MODES,
        "observe",
    )
    port = free_ports(taken_ports(), PORTS)
    text = new_settings_text(
        *(_fleet_name(found.services), mode, port, found.services, found.calls, found.metrics),
        found.probe,
        args.namespace,
    )
    text += known_problems_text(found.services, int(time.time()), is_first=True)
    table = discovery_table_text(where, found.services)
    text = text.replace("\n[[service]]", f"\n{table}[[service]]", 1)
    validate_settings_text(text, args.file)
    if not args.keep and not questions.agreed(
        f"Write {args.file} ({len(text.splitlines())} lines)?", default=True
    ):
        raise CommandError("nothing was written")
    write_settings_text(args.file, text)
    _print_lines(
        *known_problem_lines(found.services),
        f"you can send traces, metrics and alerts to port {port} (docs/how-to/telemetry.md)",
    )


def _fleet_name(services: Sequence[DiscoveredService]) -> str:
    """Return the Compose project or namespace that all services share, or else the host name."""
    locations = {it.location.partition(" ")[2] for it in services}
    return (locations.pop() if len(locations) == 1 else "") or socket.gethostname().partition(".")[
        0
    ]


def _job_lines() -> list[str]:
    from engine.core.redaction import printable
    from engine.observe.work.read.jobs import own_jobs

    jobs, gaps = own_jobs()
    lines = [printable(f"  {it.name}  ({it.schedule}; {it.origin})") for it in jobs]
    lines += (f"  not checked: the jobs of {name} ({why})" for name, why in gaps.items())
    return ["scheduled jobs, which are monitored but never run:", *lines, ""] if lines else []


def _configured_probe(file: Path, found: ScanResult) -> tuple[DiscoveredEntryPoint | None, bool]:
    """Return the synthetic probe to use, and whether the settings ``file`` lists calls between services.

    The probe comes from the file or, if the file has none, from the discovery result ``found``.
    Errors in the file are ignored here; ``add_to_settings`` reports them.
    """
    from engine.config.discovery.probe_target import service_for_url
    from engine.config.loader import read_settings
    from engine.observe.platforms.discovered import DiscoveredEntryPoint

    try:
        settings, manifest, _ = read_settings(file)
    except Malformed, OSError:
        return found.probe, False
    probe_config, has_calls = settings.probe, bool(manifest.call)
    if probe_config is None:
        return found.probe, has_calls
    host = probe_config.host or ""
    who = probe_config.service or service_for_url(probe_config.url, host, found.services)
    warning = _probe_warning(probe_config, found, {it.name for it in manifest.service})
    return DiscoveredEntryPoint(probe_config.url, who, host, warning=warning), has_calls


def _probe_warning(written: ProbeConfig, found: ScanResult, known: Container[str] = ()) -> str:
    """Return a warning if the synthetic probe in the settings fails and discovery found a better one.

    ``written`` is the probe in the settings, and ``found`` is the discovery result.
    """
    from engine.cli.common.finding import DoctorStatus
    from engine.cli.doctor.probe import examine_probe
    from engine.config.discovery.settings_text import probe_table_text
    from engine.config.discovery.site_requests import is_local

    better = found.probe
    if better is None or not written.url:
        return ""
    is_same_page = (written.url, written.host or "") == (better.url, better.host)
    if is_same_page and (written.ca_file, written.verify_tls) == (
        better.ca_file,
        better.verify_tls,
    ):
        return better.warning
    if not asyncio.run(is_local(written.url)):
        return ""
    finding = asyncio.run(examine_probe(written))
    if finding.status is DoctorStatus.OK:
        return better.warning if is_same_page else ""
    settings = probe_table_text(better, known).rstrip()
    if better.warning:
        return f"{finding.detail}\nThe best settings found are:\n{settings}\nWith these, {better.warning}"
    return f"{finding.detail}\nThese settings reach the site:\n{settings}"


def add_to_settings(
    args: argparse.Namespace,
    found: ScanResult,
    questions: TerminalPrompter,
    *,
    notes_problems: bool = False,
) -> None:
    """Show newly discovered services, calls and probe, and add them to the settings if the user agrees."""
    from engine.config.discovery.known_problems import known_problem_lines, known_problems_text
    from engine.config.discovery.settings_diff import (
        is_left_out,
        kept_names,
        new_and_missing_services,
        new_calls,
    )
    from engine.config.discovery.settings_text import (
        call_text,
        probe_table_text,
        prometheus_table_text,
        services_text,
    )
    from engine.config.loader import read_settings

    try:
        settings, manifest, _ = read_settings(args.file)
    except Malformed as error:
        raise CommandError(f"{error}; or choose another settings file", exit_code=2) from None
    found = found.renamed(kept_names(found.services, settings.resources, manifest))
    new, gone = new_and_missing_services(found.services, settings.resources, manifest)
    if left_out := [it.name for it in new if is_left_out(it, settings.discovery)]:
        _print_lines(f"left out by known or exclude in [discovery]: {', '.join(left_out)}")
        new = tuple(it for it in new if it.name not in left_out)
    if args.mode:
        _set_mode(args.file, args.mode)
    if gone and found.services:
        _print_lines(f"in {args.file} but not found now: {', '.join(gone)}")
    known = {it.name for it in new} | {it.name for it in manifest.service}
    more: dict[str, str] = {}
    if new and settings.fleet:
        names = ", ".join(it.name for it in new)
        _print_lines(
            f"new services: {names}. Add them to {settings.fleet}, which defines your fleet"
        )
    elif new:
        calls = [it for it in found.calls if it.callee in known]
        more = {it.name: services_text([it], calls) for it in new}
    if not settings.fleet:
        seen = new_calls(
            found.calls, manifest, [it.name for it in new], follows_host=bool(settings.discovery)
        )
        more |= {f"{it.caller} calls {it.callee}": call_text(it) for it in seen}
    if settings.probe is None and found.probe is not None:
        more["[probe]"] = probe_table_text(found.probe, known)
    is_listed = any(it.url.rstrip("/") == found.metrics.url for it in settings.prometheus)
    if getattr(args, "prometheus", None) and found.metrics.label and not is_listed:
        more["[[prometheus]]"] = prometheus_table_text(found.metrics)
    if not more:
        _print_lines(
            *(
                [f"{args.file} already lists all of these services"]
                if found.services and not new and not left_out
                else []
            )
        )
    elif questions.agreed(f"New: {', '.join(more)}. Add to {args.file}?", default=args.yes):
        whole = "\n\n".join([_current_text(args.file).rstrip(), *more.values()])
        added = [it for it in new if notes_problems and it.name in more]
        whole += known_problems_text(added, int(time.time()), is_first=False)
        validate_settings_text(whole, args.file)
        write_settings_text(args.file, whole)
        _print_lines(*known_problem_lines(added))
    else:
        _print_lines(f"{args.file} was not changed. Use --yes to add the new entries")


def _current_text(file: Path) -> str:
    """Return the settings with current names, because a file must not have both names of a key."""
    from engine.migrations.settings_text import with_current_names

    text = toml_text(file)
    try:
        return with_current_names(text, "settings")
    except Malformed:
        return text  # If the additions then mix two spellings, the validation names them.


def _set_mode(file: Path, mode: str) -> None:
    """Set the automation ``mode`` (observe, ask or auto) for all risk levels in the settings ``file``.

    Raises:
        CommandError: The policy is in another file.
    """
    from engine.config.discovery.settings_text import with_mode

    before = toml_text(file)
    text = with_mode(before, mode)
    if text is None:
        raise CommandError(
            f"--mode: {file} has no [automation] section. Set {mode} in its policy file instead"
        )
    if text != before:
        validate_settings_text(text, file)
        write_settings_text(file, text)
