"""The text of an incident that the console, the web interface and the 3D window all display. No I/O.

The engine makes every judgement, so a client only lays these values out. All texts may contain
untrusted text from monitored systems, and a client must escape them.
"""

import msgspec

from engine.core.text_forms import has_instance_label
from engine.stream.opinions import ModelOpinion

SEVERITY_NAMES = {1: "SEV1", 2: "SEV2", 3: "SEV3", 4: "SEV4"}
"""The label of each severity. 1 is the highest, and 0 means that no severity is known."""
IF_REJECTED = (
    "A rejected fix does not run. The agents propose another one, or leave the incident to you."
)
IF_UNANSWERED = "If nobody answers in time, the fix does not run and the incident is left to you."
IF_FROZEN = (
    "A freeze stops new fixes for all services until somebody unfreezes. "
    "Monitoring and notifications continue."
)


class FixStep(msgspec.Struct, frozen=True):
    """One step of a proposed fix."""

    text: str
    """What the step does, such as ``End session 318 of postgresql``."""
    command: str = ""
    """The exact command or statement that the actuator will run, or in words what it will change.

    It is not always a shell line. A value in angle brackets is determined when the step runs.
    """
    host: str = ""
    """The name of the machine on which the command runs."""

    @property
    def host_suffix(self) -> str:
        """The words `` (on HOST)``, unless the text has the host in the name of an instance."""
        is_named = has_instance_label(self.text, self.host)
        return "" if is_named or not self.host else f" (on {self.host})"


class IncidentNote(msgspec.Struct, frozen=True):
    """A note that an operator added to an incident."""

    at_ms: int
    author: str
    text: str


class IncidentBrief(msgspec.Struct, frozen=True):
    """What the person on call needs to know about an incident, in the order of display."""

    headline: str
    """One short sentence on what is broken, without the figures of ``impact``."""
    state: str = ""
    """The incident's state in plain words, such as ``Waiting for approval``."""
    severity: int = 0
    """A key of ``SEVERITY_NAMES``, or 0."""
    impact: str = ""
    """What users experience, such as ``38% of requests have failed for 2 min``."""
    impact_service: str = ""
    """The key in ``ScreenState.trends`` of the chart that shows the impact. Empty if none does."""
    cause: str = ""
    """One sentence on the cause, which says whether it is confirmed, suspected or unknown."""
    evidence: tuple[str, ...] = ()
    """The evidence for the cause in plain words, strongest first."""
    what_changed: tuple[str, ...] = ()
    fix: tuple[FixStep, ...] = ()
    """The steps of the fix that is proposed or running, or that ended the incident."""
    risk: str = ""
    """One sentence on the fix's risk and on whether it can be undone."""
    warnings: tuple[str, ...] = ()
    """What an approver must know first, such as that a restart loses unsaved data."""
    next_step: str = ""
    """What a person should do now. It names no key or button."""
    next_command: str = ""
    """A shell command that helps with ``next_step``."""
    votes: str = ""
    """The agents' votes in one line, such as ``5 of 5 agents agree``."""
    acknowledged_by: str = ""
    declared_by: str = ""
    """The operator who declared the incident. Empty if the agents opened it."""
    notes: tuple[IncidentNote, ...] = ()
    """The newest notes, oldest first."""
    proposal: tuple[str, ...] = ()
    """If an API client proposed the fix: the proposer, each agent's reason and the proposer's text."""
    opinion: ModelOpinion | None = None
    """A model's investigation of the incident, if there is one. It has no influence on the other fields."""
    request_path: tuple[str, ...] = ()
    """The tested hops of a failing request, as ``inspect`` prints them."""
    diff: tuple[str, ...] = ()
    """The first changed lines of the blamed change, with secrets masked."""
    problem: str = ""
    """``cause`` without its status, if one cause is stated."""
    previous_ended_ms: int = 0
    """When the last incident before this one was closed, or 0. A chart begins no earlier."""
    next_began_ms: int = 0
    """When the first incident after this one began, or 0. A chart ends no later."""
