"""Records of what happened during one scorecard scenario. Times are Unix seconds. No I/O."""

import msgspec

SERVED = "ok"
"""The result of a good visit."""
PENDING = "pending"
"""The verdict of a change that has not been judged yet."""


class Visit(msgspec.Struct, frozen=True, array_like=True):
    """The result of one simulated visit to the test website."""

    started_at: float
    journey: str
    result: str
    """``ok``, an HTTP status, ``timeout``, ``tls``, ``connection`` or ``content``."""
    duration_s: float = 0.0

    @property
    def failed(self) -> bool:
        """Whether the visit ended in an error, a timeout or unexpected content."""
        return self.result != SERVED


class IncidentRecord(msgspec.Struct, frozen=True):
    """An incident that opened during a scorecard scenario."""

    key: str
    opened_at: float
    is_open: bool = True
    is_escalated: bool = False
    """Whether the product has stopped working on it and waits for a person."""
    service: str = ""
    """The suspected service; empty if unknown."""
    kind: str = ""
    cause: str = ""
    """The id of a cause that is more exact than ``kind``."""
    is_confirmed: bool = False
    """Whether the product states the cause as confirmed."""
    check: str = ""
    """The id of the check whose finding the incident shows."""
    object: str = ""
    """The object that the finding names, as ``KIND:NAME``."""
    blamed_changes: tuple[str, ...] = ()
    """The ids of the changes that the incident blames."""
    orchestrator_cause: str = ""
    """The kind of problem that Kubernetes or Docker shows for the suspected service."""
    orchestrator_object: str = ""
    """The object that has that problem, as ``KIND:NAME``."""
    closed_at: float | None = None
    is_resolved: bool = False
    """Whether the product closed it and stated that the problem had ended."""


class WarningRecord(msgspec.Struct, frozen=True):
    """A warning that the engine sent to the webhook."""

    at: float
    service: str
    check: str
    object: str
    """The object that the warning names, as ``KIND:NAME``."""


class ChangeRecord(msgspec.Struct, frozen=True):
    """An entry of Incident Commander's change log."""

    id: str
    service: str
    kind: str
    at: float
    diff: str = ""
    verdict: str = PENDING
    judged_at: float = 0.0
    was_unhealthy: bool = False
    """Whether any reading of the change log showed the verdict ``unhealthy``."""
    reverted_at: float = 0.0


class ActionRecord(msgspec.Struct, frozen=True):
    """An action that changed, or may have changed, a service."""

    at: float
    service: str
    is_approved: bool = False
    """Whether the action's plan waited for the operator's approval."""
    is_later_step: bool = False
    """Whether an earlier action belongs to the same plan."""
    first_service: str = ""
    """The service of the plan's first step. Empty in a recording of an earlier release."""
    planned_at: float | None = None
    """When the plan was proposed or approved, and had not had any effect yet."""


class NotificationRecord(msgspec.Struct, frozen=True):
    """A webhook notification that the engine sent about open incidents."""

    at: float
    incidents: tuple[str, ...]
    headline: str = ""
    fields: dict[str, str] = {}
    """The lines below the headline, by their keys in the webhook."""
    cause_status: str = ""
    blames_change: bool = False
    service: str = ""
    """The service that the stated cause blames."""
    causes: tuple[str, ...] = ()
    """The ids of the stated cause: its kind of fault, and any logged cause, finding or check."""
    stage: str = ""
    """A value of ``NotificationStage``."""


class PushRecord(msgspec.Struct, frozen=True):
    """A message that the engine sent to the operator's phone."""

    at: float
    title: str
    message: str
    is_page: bool
    """Whether the phone rings."""

    @property
    def headline(self) -> str:
        """The title and the first line of the text, in which a long headline continues."""
        return " ".join((self.title, *self.message.splitlines()[:1]))


class AlertRecord(msgspec.Struct, frozen=True):
    """An alert from Monit that one of its tests failed."""

    at: float
    check: str
    """The name of the check in ``monitrc``."""
    gave_up: bool = False
    """Whether the check has reached its restart limit."""


class JobCounts(msgspec.Struct, frozen=True):
    """The queued jobs of one scenario."""

    submitted: int
    lost: tuple[str, ...] = ()
    """The ids of the jobs that did not finish, even after the scenario was undone."""


class InspectedProblem(msgspec.Struct, frozen=True):
    """A finding or a cause that ``inspect`` printed."""

    text: str
    is_critical: bool


class Recording(msgspec.Struct, frozen=True, kw_only=True):
    """Everything observed during one scorecard scenario, from its start until its cleanup begins."""

    started_at: float
    ended_at: float
    round_size: int
    """This many good visits in a row show that every kind of visit works."""
    injected_at: float | None = None
    """When the scene's command finished."""
    error: str = ""
    """Why the scene could not be played."""
    visits: tuple[Visit, ...] = ()
    """In order of their start, without gaps."""
    check_passed_at: float | None = None
    """When the fault's check first succeeded."""
    check_passes: bool = False
    """Whether the check succeeded the last time."""
    incidents: tuple[IncidentRecord, ...] = ()
    actions: tuple[ActionRecord, ...] = ()
    approval_requests: int = 0
    notifications: tuple[NotificationRecord, ...] = ()
    warnings: tuple[WarningRecord, ...] = ()
    alerts: tuple[AlertRecord, ...] = ()
    late_actions: tuple[ActionRecord, ...] = ()
    """Actions after ``ended_at``, while the fleet recovered."""
    late_approval_requests: int = 0
    late_incidents: int = 0
    """The number of incidents that opened after ``ended_at``, while the fleet recovered."""
    changes: tuple[ChangeRecord, ...] = ()
    is_deployment_altered: bool = False
    """Whether the fleet's releases, variables or files differ from what the scene left."""
    leaked_in: tuple[str, ...] = ()
    """The names of the product's outputs that contain a secret of the scene."""
    load: float = 0.0
    """The machine's one-minute load average at the end."""
    check_last_passed_at: float | None = None
    """When the last successful run of the fault's check began."""
    pages: tuple[float, ...] = ()
    """The times of the notifications that make a phone ring."""
    known_problem_pages: int = 0
    """The number of pages about the fleet's known problems since the previous scenario ended."""
    statuses: tuple[str, ...] = ()
    """The overall result of ``status`` at the start, followed by each change of it."""
    jobs: JobCounts | None = None
    """None if the fleet has no job log."""
    inspected: tuple[InspectedProblem, ...] = ()
