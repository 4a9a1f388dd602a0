"""Reading of the state of PM2 applications, with one request for each daemon."""

from collections.abc import Mapping, Sequence

from engine.integrations.pm2.binding import Pm2
from engine.integrations.pm2.client import (
    DaemonDownError,
    daemon_started_ns,
    list_applications,
)
from engine.integrations.pm2.state import (
    RestartCount,
    application_state,
    count_restarts,
    in_namespace,
)
from engine.observe.host import files
from engine.observe.host.file_ends import read_end
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

LOG_TAIL_BYTES = 16_384
MAX_REMEMBERED = 4_096
_listed_by_ns: dict[str, int] = {}
"""By binding, the daemon that last listed its application. A new fleet has new readers."""


def source(_binding: Pm2) -> tuple[ApplicationReader, Sequence[str]]:
    """Return the reader and an empty watch command, so the daemon is polled every second."""
    return ApplicationReader(), ()


class ApplicationReader:
    """Reads the state of the monitored applications of one daemon."""

    def __init__(self) -> None:
        self._counts: dict[int | str, RestartCount] = {}
        self._has_responded = False
        self._stopped = set[str]()
        """The services that have not been listed since an orderly shutdown, as in ``pm2 update``."""

    async def poll(
        self, bindings: Mapping[str, Pm2]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``, which share one daemon.

        Raises:
            StateUnavailableError: The daemon runs but does not respond.
        """
        user, home = next((it.user, it.home) for it in bindings.values())
        try:
            applications = await list_applications(user, home)
        except DaemonDownError:
            # Only an orderly shutdown removes the socket.
            is_stopped = self._has_responded and not files.exists(f"{home}/rpc.sock", follow=False)
            down = ObservedState(False, exit="PM2 is not running", on_purpose=is_stopped)
            self._stopped = set(bindings if is_stopped else ())
            return dict.fromkeys(bindings, down)
        self._has_responded = True
        self._counts = {
            it.pm_id: count_restarts(self._counts.get(it.pm_id), it.env)
            for instances in applications.values()
            for it in instances
        }
        log = read_end(f"{home}/pm2.log", LOG_TAIL_BYTES).decode(errors="replace")
        found: dict[str, ObservedState | StateUnavailableError] = {}
        daemon_ns = daemon_started_ns(home)
        if len(_listed_by_ns) > MAX_REMEMBERED:
            _listed_by_ns.clear()
        for service, binding in bindings.items():
            if instances := in_namespace(applications.get(binding.app, ()), binding.namespace):
                _listed_by_ns[binding.identity] = daemon_ns
                self._stopped.discard(service)
                restarts = [self._counts[it.pm_id].automatic for it in instances]
                found[service] = application_state(instances, restarts, log)
            else:
                is_deleted = _listed_by_ns.get(binding.identity) == daemon_ns
                is_manual = is_deleted or service in self._stopped
                found[service] = ObservedState(
                    False, exit="not listed by PM2", on_purpose=is_manual
                )
        return found
