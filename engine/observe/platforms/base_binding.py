"""The base class of bindings, which identify a service in its orchestrator's terms. No I/O."""

from collections.abc import Hashable, Sequence
from typing import Any, ClassVar, Literal

import msgspec

from engine.core.types import Action, InstanceId, RestartService, ServiceName, SetParameter
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.model import Change
from engine.observe.platforms.custom_parameters import ParameterizedBinding

NON_IDENTITY_FIELDS = ("dial", "most_replicas")
"""Fields that can change without making the binding refer to a different service."""
MONITORED_ONLY = "no service manager owns the process, so it is only monitored"
TOOL_TIMEOUT_S = 180.0
RECENT_LOG_LINES = 50
_LEGACY_DEFAULTS = {"kind": "Deployment", "owner": "", "namespace": ""}
"""Fields that were added in a later release, with the value that was implied before."""


def fields_of(binding: msgspec.Struct) -> dict[str, Any]:
    """Return the fields of ``binding`` as a dict, in a form that stays the same across upgrades.

    A field that was added in a later release is omitted if it has the value that was implied
    before. Stored process instances and permissions are keyed by the result, so it must stay
    stable.
    """
    fields: dict[str, Any] = msgspec.to_builtins(binding)
    return {name: it for name, it in fields.items() if _LEGACY_DEFAULTS.get(name) != it}


class OrchestratorBinding(ParameterizedBinding, frozen=True):
    """Base class for the settings that map a service to a container, unit or other resource.

    Each subclass is in its orchestrator's package.
    """

    tool: ClassVar[str] = ""
    """The orchestrator's command-line tool. ``connect --keep`` ensures that the installed service finds it."""
    counts_restarts: ClassVar[bool] = True
    """Whether the orchestrator reports a restart count."""
    ends_all: ClassVar[bool] = True
    """Whether all processes are gone once the orchestrator reports the service as stopped."""
    keeps_log: ClassVar[bool] = True
    """Whether the orchestrator stores the service's output. If not, the user names a log file."""
    may_be_far: ClassVar[bool] = False
    """Whether the reported processes may be on another machine."""
    uses_host_packages: ClassVar[bool] = True
    """Whether a package upgrade on this host may stop or restart the service."""
    is_monitored_only: ClassVar[bool] = False
    """Whether the actuator refuses every built-in action on the service."""
    is_container: ClassVar[bool] = False
    """Whether the service runs in containers of one host, with their own file systems."""
    is_in_cluster: ClassVar[bool] = False
    """Whether a cluster runs the service, on machines of its choice."""
    is_in_cloud: ClassVar[bool] = False
    """Whether ``cloud_collectors.py`` maps, checks and walks the service, instead of the machine's collectors."""
    is_personal: ClassVar[bool] = False
    """Whether any user of the machine can create such a service."""
    has_logs_when_stopped: ClassVar[bool] = False
    """Whether discovery can find the log files of a service that has no process."""
    definition_noun: ClassVar[str] = ""
    """What the files that define the service are called, if ``change.py`` has ``activate`` for them."""
    outlives_process: ClassVar[bool] = False
    """Whether a definition on disk declares the service, so that it counts even after a crash."""
    vanishes_on_crash: ClassVar[bool] = False
    """Whether a crash or a failed deployment can be enough to remove the service."""
    is_numbered_by_pid: ClassVar[bool] = False
    """Whether plans refer to a process instance by its process ID."""
    is_retry_safe: ClassVar[bool] = True
    """Whether an action that a crash has interrupted may be executed again."""
    is_stopped_by_scaling: ClassVar[bool] = False
    """Whether a stopped service has zero replicas, so that a restart does not start it."""
    has_named_replicas: ClassVar[bool] = False
    """Whether ``change.py`` can restart and drain single replicas."""
    replaces_replicas: ClassVar[bool] = False
    """Whether a restarted replica comes back under another name."""
    command_fields: ClassVar[tuple[str, ...]] = ()
    """The fields that hold a command as a list of arguments."""

    @property
    def package_name(self) -> str:
        """The name of the orchestrator's package in ``engine/integrations``."""
        return type(self).__module__.split(".")[-2]

    @property
    def read_with(self) -> Hashable:
        """A key shared by services whose state is read in one query, or None to read separately."""
        return None

    @property
    def identity(self) -> str:
        """A string that changes when the binding refers to a different service or command."""
        fields = fields_of(self)
        return msgspec.json.encode(
            {name: it for name, it in fields.items() if name not in NON_IDENTITY_FIELDS}
        ).decode()

    @property
    def container_key(self) -> str:
        """The ``ContainerRecord.key`` of the service's containers, or "" if it has none."""
        return ""

    @property
    def change_group(self) -> str:
        """The project whose services are deployed together with this one, or ""."""
        return ""

    @property
    def log_directory(self) -> str:
        """The directory in ``/var/log`` that may hold the service's logs, if root has chosen its name."""
        return ""

    @property
    def knows_releases(self) -> bool:
        """Whether the service can be rolled back to an earlier release."""
        return False

    @property
    def max_instances(self) -> int:
        """The maximum number of replicas under overload, or 0 if the service is never scaled."""
        return 0

    @property
    def cluster_namespace(self) -> str:
        """The service's namespace in its cluster, or an empty string outside a cluster."""
        return ""

    @property
    def workload_key(self) -> tuple[str, str] | None:
        """The service's cluster and its ``NAMESPACE/KIND/NAME`` there, or None outside a cluster."""
        return None

    @property
    def cluster_command(self) -> tuple[str, ...]:
        """The cluster's tool with the options for the service's namespace, or nothing outside a cluster."""
        return ()

    @property
    def commands(self) -> dict[str, tuple[str, ...]]:
        """The user's own commands, by the names of their fields."""
        return {it: getattr(self, it) for it in self.command_fields}

    @property
    def key_fields(self) -> dict[str, Any]:
        """The fields, with one spelling for names that the orchestrator treats as equal."""
        return fields_of(self)

    @property
    def recent_log_line(self) -> str:
        """The shell command that prints the end of the service's log, or an empty string."""
        return ""

    def host_service(self, files: tuple[str, ...] = ()) -> HostService | None:
        """Describe the service for the observers of changes, or return None if they do not cover it."""
        return None

    def may_reload(self, *, is_root: bool) -> bool:
        """Check whether the actuator may reload the service instead of restarting it."""
        return False

    def action_timeout_s(self, action: Action) -> float:
        """Return how long to wait for the command of ``action`` if a crashed actuator has left it running."""
        return TOOL_TIMEOUT_S

    def instance_count(self, count: int, *, is_named: bool) -> tuple[str, ...]:
        """Return what else distinguishes the service's instance number ``count``, besides its ID."""
        return ()

    def output_query(self, pids: Sequence[int], container: str, lines: int) -> tuple[str, ...]:
        """Return the command that prints the last output of the service's local processes, if any does."""
        return ()

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        return ""

    def line_for(self, action: Action) -> str:
        """Return the shell command for ``action``, or ``no_line`` with the reason if it is unsupported."""
        raise NotImplementedError

    @property
    def start_line(self) -> str:
        """The shell command that starts the service when it is down, or an empty string."""
        restart = RestartService(ServiceName(""), InstanceId(0, 0, ""))
        return "" if self.why_unsupported(restart) else self.line_for(restart)

    @property
    def resume_line(self) -> str:
        """The shell command that starts the service after it was stopped on purpose."""
        return self.start_line

    @property
    def reload_line(self) -> str:
        """The shell command by which the orchestrator reloads the service, or an empty string."""
        return ""

    def revert_line(self, parts: Sequence[Change]) -> str:
        """Return the command that undoes all ``parts`` at once, or "" if each is restored by itself."""
        return ""

    def activation_line(self, parts: Sequence[Change], *, has_definition: bool) -> str:
        """Return what makes the service use the restored ``parts``, which may include its definition."""
        return self.line_for(RestartService(ServiceName(""), InstanceId(0, 0, "")))

    @classmethod
    def exec_command(cls, container: str) -> tuple[str, ...]:
        """Return the words that run a program in one container. Only needed with ``is_container``."""
        raise NotImplementedError

    @classmethod
    def replica_line(cls, verb: Literal["restart", "stop", "start"], replica: str) -> str:
        """Return the shell command for one replica. Only needed with ``has_named_replicas``."""
        raise NotImplementedError

    def scale_line(self, action: SetParameter) -> str:
        """Return the shell command that changes the number of replicas."""
        raise NotImplementedError


def no_line(reason: str) -> str:
    """Return the text that is shown in place of the command of an unsupported action."""
    return f"nothing: {reason}"
