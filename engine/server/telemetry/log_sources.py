"""Selects the logs to follow: those in the settings, and those of the services' units and containers.

The log of a service that is bound to a systemd unit, a container or a Deployment is read without
further configuration.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from engine.config.host_services import host_service
from engine.config.loader import EngineSettings, LogFile
from engine.core.clock import Clock
from engine.core.io.service_files import open_service_file
from engine.observe.changes.read.host.definitions import manager_user
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.host import files
from engine.observe.platforms.accounts import account_of
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.registry import logs_module
from engine.observe.telemetry.actuator_logs import log_of_actuator
from engine.observe.telemetry.adapters.log_lines import LogFormat
from engine.observe.telemetry.followed_logs import FollowedLog, LineSource
from engine.observe.telemetry.log_commands import (
    LOG_STREAMS,
    Argv,
    CommandLog,
    LogOpener,
    fixed_command,
)
from engine.observe.telemetry.log_rotation import tail_of
from engine.observe.telemetry.platform_logs import CONTAINER_LOGS, JOURNALS
from engine.observe.telemetry.relayed_files import RELAY_COMMAND, RelayedFile, file_relay
from engine.remediation.resources.bindings import Binding
from engine.server.checks.access_log_taps import JournalTap, LogTap, StreamTap, recent_lines_command


class LogSources:
    """The logs to follow, and the commands that must run to read them."""

    def __init__(
        self,
        settings: EngineSettings,
        clock: Clock,
        actuator: Path | None = None,
        speaks: Callable[[str], str] | None = None,
        *,
        is_sandboxed: bool = False,
    ) -> None:
        """Select the logs to follow from ``settings``.

        Logs that need privileges are read through the actuator's socket ``actuator``, if one is
        given. ``speaks`` returns which process instance of a service has the most relevant log, if
        that is known. ``is_sandboxed`` tells whether some directories are hidden from this process.
        """
        self._actuator = actuator
        self._bindings = settings.resources
        self._is_sandboxed = is_sandboxed
        self.privileged_commands: dict[str, Argv] = {}
        """The log commands that the actuator runs for all readers, by name.

        Those for containers are privileged: reading access also allows changes.
        """
        self.openers: dict[str, LogOpener] = {}
        """How the actuator opens some of those logs without starting their command."""
        self.taps: dict[str, LogTap] = {}
        """For each of those logs, the reader that fills ``access_streams``."""
        self.access_streams: list[AccessLogStream] = []
        self.logs: list[FollowedLog] = []
        self.commands: list[CommandLog] = []
        self._clock = clock
        self._units: dict[tuple[bool, str], dict[str, str]] = {(False, ""): {}}
        """The service of each systemd unit, grouped by whether it is a user unit and by its owner."""
        self._levels = {_full_unit_name(it.unit): it.level for it in settings.log if it.unit}
        by_file: dict[str, list[LogFile]] = {}
        for log in settings.log:
            if log.path:
                by_file.setdefault(files.real_path(log.path), []).append(log)
            else:
                self._follow_named(log)
        for logs in by_file.values():
            self._follow_file(logs, [it.path for it in settings.log if it.path])
        named = {log.service for log in settings.log}
        # Follow the journal even for a unit with a log file, because start failures appear only
        # there.
        journalled = {log.service for log in settings.log if not log.path}
        for service, binding in settings.resources.items():
            hosted = host_service(binding)
            if hosted is not None and hosted.unit and service not in journalled:
                units = self._units.setdefault((hosted.is_user_unit, hosted.owner), {})
                units[_full_unit_name(hosted.unit)] = service
            elif (
                isinstance(binding, OrchestratorBinding)
                and binding.keeps_log
                and service not in named
            ):
                chosen = partial(speaks, service) if speaks is not None else None
                name, argv = logs_module(binding).follow(binding, chosen)
                _, any_instance = logs_module(binding).follow(binding, None)
                if binding.is_in_cluster and name in self.privileged_commands:
                    name += f" ({service})"  # Another namespace has a workload of this name.
                self._ask(name, service, argv, shown=any_instance)
                stream = LOG_STREAMS.of(binding.package_name)
                if stream is not None and (opener := stream(binding, argv, chosen)):
                    self.openers[name] = opener
        for (user, owner), units in self._units.items():
            with suppress(StateUnavailableError):  # The unit's state reports a missing user.
                self._follow_units(units, account_of(owner).pw_uid if owner else None, user=user)

    def _follow_file(self, logs: list[LogFile], all_paths: list[str]) -> None:
        """Follow a log file once, even if several services write to it, so that an error counts only once."""
        log, writers = logs[0], tuple(dict.fromkeys(it.service for it in logs))
        level = next((it.level for it in logs if it.level), "")
        tail: LineSource = tail_of(log.path, all_paths)
        name = f"file {log.path}"
        opener = partial(_open_log, self._bindings.get(log.service))
        self.openers[name] = file_relay(log.path, all_paths, opener)
        if relay := self._share(name, RELAY_COMMAND):
            tail = relayed = RelayedFile(tail, self._clock, relay, is_sandboxed=self._is_sandboxed)
            self.commands.append(relayed)
        self.logs.append(
            FollowedLog(log.path, log.service, log.format, tail, level, writers, log.optional)
        )

    def _follow_named(self, log: LogFile) -> None:
        if log.unit:
            self._units[False, ""][_full_unit_name(log.unit)] = log.service
        elif log.container:
            name = f"of container {log.container}"
            argv, opener = next(iter(CONTAINER_LOGS.all.values()))(log.container)
            self._ask(name, log.service, argv, log.level)
            self.openers[name] = opener
        else:
            argv = fixed_command(log.command)
            self._run(" ".join(log.command), log.service, argv, None, log.level, (log.service,))

    def _ask(
        self, name: str, service: str, argv: Argv, level: str = "", shown: Argv | None = None
    ) -> None:
        command = recent_lines_command((shown or argv)(0))
        if name not in self.taps:
            self.taps[name] = StreamTap(self._access_stream(service, command))
        self._run(name, service, argv, self._share(name, argv), level)

    def _share(self, name: str, argv: Argv) -> LogOpener | None:
        """Have the actuator follow a log, and return how to open it there if it can be reached."""
        self.privileged_commands[name] = argv
        return log_of_actuator(self._actuator, name) if self._actuator is not None else None

    def _access_stream(self, service: str, command: str) -> AccessLogStream:
        self.access_streams.append(AccessLogStream(service, command, LOG_PARSER.call))
        return self.access_streams[-1]

    def _run(
        self,
        name: str,
        service: str,
        argv: Argv,
        opened: LogOpener | None = None,
        level: str = "",
        writers: tuple[str, ...] = (),
    ) -> None:
        command = CommandLog(argv, self._clock, opened)
        self.commands.append(command)
        self.logs.append(FollowedLog(name, service, LogFormat.PLAIN, command, level, writers))

    def _follow_units(self, units: dict[str, str], uid: int | None, *, user: bool) -> None:
        if not units:
            return
        suffix = "" if uid is None else f" of user {uid}"
        name = f"user journal{suffix}" if user else "journal"
        journal = next(iter(JOURNALS.all.values()))(tuple(units), user, uid)
        self.taps[name] = JournalTap(
            {
                unit: self._access_stream(service, journal.recent_line(unit, 200))
                for unit, service in units.items()
            },
            LOG_PARSER.call,
        )
        command, lines_of = journal.follow(self._clock, self._share(name, journal.argv))
        self.commands.append(command)
        self.logs += [
            FollowedLog(
                *(f"of {unit}{suffix}", service, LogFormat.JOURNALD, lines_of(unit)),
                self._levels.get(unit, ""),
            )
            for unit, service in units.items()
        ]


def _open_log(binding: Binding | None, path: Path) -> int:
    """Open a service's log. A user's own service manager can name any file as a log."""
    service = host_service(binding)
    owner = manager_user(service) if service else None
    return open_service_file(path, owner.uid if owner else None)


def _full_unit_name(unit: str) -> str:
    """Return the full unit name that journald uses, such as ``orders.service`` for ``orders``."""
    return unit if "." in unit else f"{unit}.service"


def logged_services(settings: EngineSettings) -> set[str]:
    """Return the services whose logs are followed."""
    logs = {it.service for it in settings.log}
    # The journal of a unit and the output of a container are followed without a [[log]] section.
    logs.update(
        name
        for name, it in settings.resources.items()
        if isinstance(it, OrchestratorBinding) and it.keeps_log
    )
    return logs
