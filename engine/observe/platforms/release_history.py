"""The history of each service's live releases. No I/O."""

from collections.abc import Mapping

from engine.core.aws.bindings import AwsInstance
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import ReleaseChange, ServiceStatus

MAX_CHANGES = 16


class ReleaseHistory:
    """Tracks the release changes of each service from the first poll on.

    Orchestrators report the live release but often not the earlier ones, so those are kept here.
    """

    def __init__(self, known: Mapping[str, tuple[ReleaseChange, ...]] | None = None) -> None:
        """Start with the previously stored release history of each service."""
        self._changes = dict(known or {})

    def changes(self, service: str) -> tuple[ReleaseChange, ...]:
        """Return the release history of ``service``, with the live release last."""
        return self._changes.get(service, ())

    def begin_with(self, service: str, past: tuple[ReleaseChange, ...]) -> None:
        """Seed the history of a new service with the ``past`` releases from its orchestrator."""
        if past and not self.changes(service):
            new = [
                it
                for index, it in enumerate(past)
                if not index or past[index - 1].release != it.release
            ]
            self._changes[service] = tuple(new[-MAX_CHANGES:])

    def status(
        self, service: str, instance: AwsInstance | None, now_ms: int, ended: str = "stopped"
    ) -> ServiceStatus:
        """Record the release of a service's latest process instance, and return the service's status.

        If the process is not running, the caller passes a description of its exit.
        """
        changes = self.changes(service)
        if instance is None:
            return ServiceStatus(ServiceName(service), False, None, changes=changes)
        release = instance.process_instance.release
        if release and (not changes or changes[-1].release != release):
            since_ms = instance.process_instance.started_ms or now_ms
            changes = (*changes, ReleaseChange(release, since_ms))[-MAX_CHANGES:]
            self._changes[service] = changes
        return ServiceStatus(
            ServiceName(service),
            instance.alive,
            instance.process_instance,
            exit="" if instance.alive else instance.exit or ended,
            changes=changes,
        )
