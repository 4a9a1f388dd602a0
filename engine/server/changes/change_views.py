"""The engine's view of recent changes, for incidents, UI clients and operators' requests."""

from collections.abc import Callable, Mapping, Sequence
from itertools import islice
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.consensus.cluster.operator_requests import ChangeStatusRequest, DescribeChangeRequest
from engine.consensus.state_machine import IncidentStateMachine, service_changes
from engine.core.codec import Malformed
from engine.core.redaction import redact
from engine.core.types import ChangeKind, ServiceName
from engine.observe.changes.model import Change, JudgedChange, change_id
from engine.observe.telemetry.change_reports import ChangeReports
from engine.outputs.notify.engine_status import ActiveWarning
from engine.outputs.notify.message import to_plain_line
from engine.outputs.summary.change_text import (
    diff_excerpt,
    shown_change,
    undo_reminders,
    with_reversals,
)
from engine.outputs.summary.model import IncidentSummary
from engine.outputs.summary.names import command_name, label, labelled_change
from engine.reports.incidents.change_history import changes_with_prefix, logged_changes
from engine.reports.incidents.change_status import ChangeStatus
from engine.reports.incidents.change_verification import find_change, most_relevant
from engine.reports.incidents.views.change_facts import change_warnings, with_changes
from engine.reports.incidents.views.undo_progress import UndoProgress, undo_obstacle, undo_progress
from engine.server.changes.change_intake import MAX_RECENT, ChangeIntake
from engine.stream.changes import ChangeHistory, ShownChange
from engine.stream.state import ScreenState

MAX_STATUS_CHANGES = 16
"""Maximum number of changes in the reply to an operator, which has to fit into one message."""
MAX_SEARCHED_CHANGES = 64
MAX_NAMED_SERVICES = 20
MAX_AUTHOR_CHARS = 64


class ChangeViews:
    """Presents the change log to incidents and UI clients, and answers requests about changes."""

    def __init__(
        self,
        ledger: Path,
        source: ChangeIntake,
        state_machine: IncidentStateMachine,
        reports: Callable[[], ChangeReports],
    ) -> None:
        """Use the change log ``source``, whose file is next to ``ledger``."""
        self._ledger = ledger
        self._source = source
        self._state_machine = state_machine
        self._reports = reports
        self._fleet = state_machine.manifest
        self._converted: Sequence[JudgedChange] = ()
        self._shown: tuple[ShownChange, ...] = ()
        self.summaries: Mapping[str, IncidentSummary] = {}
        """The newest summary of each incident, by key."""
        self.comparisons: Callable[[], dict[tuple[str, str], str]] = dict
        """Returns the value of ``ChangeHistory.comparisons``."""

    @property
    def recent(self) -> Sequence[ShownChange]:
        """The changes that ``history`` last returned."""
        return self._shown

    def history(self, now_ms: int) -> ChangeHistory | None:
        """Return the recent changes with a few lines of their diffs, or None if none were ever reported."""
        recent, (since_ms, unreadable) = self._source.recent, self._source.coverage
        fleet = self._state_machine.manifest
        if recent is not self._converted or fleet is not self._fleet:
            self._shown = tuple(
                labelled_change(fleet, replace(it, diff=diff_excerpt(it.diff)))
                for it in with_reversals(map(shown_change, recent))
            )
            self._converted, self._fleet = recent, fleet
        if not since_ms and not recent:
            return None
        if len(recent) >= MAX_RECENT:  # Nothing can be said about the time before the oldest.
            since_ms = max(since_ms, recent[-1].change.record.at_ms)
        names = (it.name for it in self._state_machine.manifest.service)
        reports = self._reports()
        states = [
            it for name in names if reports.is_current(name, now_ms) and (it := reports.state(name))
        ]
        return ChangeHistory(
            changes=self._shown,
            observed_ms={it.service: max(since_ms, it.since_ms) for it in states},
            unreadable=unreadable,
            comparisons=self.comparisons(),
            compared={it.service: it.compared for it in states},
            groups={it.service: it.group for it in states if it.group},
            host_compared={it.node: it.compared for it in reports.current_reports(now_ms)},
        )

    def warnings(self, history: ChangeHistory | None, now_ms: int) -> tuple[ActiveWarning, ...]:
        """Return the warnings about the unhealthy changes in ``history``."""
        return change_warnings(history, self._state_machine, now_ms) if history is not None else ()

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return the UI state with the recent changes, and with the changes of its incidents."""
        history = ChangeHistory(changes=self._shown)
        return with_changes(state, history, self.summaries, self._state_machine)

    def answer(self, request: ChangeStatusRequest | DescribeChangeRequest, now_ms: int) -> str:
        """Return the JSON reply to an operator's verified request.

        Raises:
            Malformed: The request names no known service or change.
        """
        if isinstance(request, DescribeChangeRequest):
            found: ShownChange | ChangeStatus = self._describe(request)
        else:
            found = self.status(request.service, request.change, now_ms)
        return msgspec.json.encode(found).decode()

    def status(self, service: str, change: str, now_ms: int) -> ChangeStatus:
        """Return the change whose id starts with ``change`` or, if that is empty, the newest of ``service``.

        Raises:
            Malformed: There is no such service or change, or the ledger's format has no verdicts.
        """
        fleet, undo, obstacle = self._state_machine.manifest, None, ""
        if change:
            one = labelled_change(
                fleet, find_change(changes_with_prefix(self._ledger, change), change)
            )
            if service and service != one.service:
                other = label(self._state_machine, service)
                raise Malformed(f"change {one.short_id} belongs to {one.label}, not to {other}")
            service, changes, undo = one.service, [one], self._undo_progress(one)
            # In an incident, the agents may also undo a change that a newer one has followed.
            if one.can_undo and not one.reverted_ms and not (undo.incident and one.loaded_ms):
                obstacle = undo_obstacle(one, self._reports(), now_ms)
        else:
            self._require_service(service)
            newest = logged_changes(self._ledger, service, page=MAX_SEARCHED_CHANGES)
            changes = most_relevant(list(islice(newest, MAX_SEARCHED_CHANGES)), MAX_STATUS_CHANGES)
        return ChangeStatus(
            now_ms=now_ms,
            changes=tuple(labelled_change(fleet, replace(it, diff="")) for it in changes),
            is_observed=self._reports().is_current(service, now_ms),
            undo=undo,
            undo_obstacle=obstacle,
        )

    def announce(
        self, service: str, kind: ChangeKind, name: str, description: str, author: str
    ) -> ShownChange:
        """Record a change that the holder of an access token reports.

        Raises:
            Malformed: There is no such service, or the ledger's format has no verdicts.
        """
        self._require_service(service)
        name, author = _clean(name), _clean(author)
        change = self._source.announce(service, kind, name, _summary(name, description), author)
        return shown_change(JudgedChange(change=change))

    def has_service(self, name: str) -> bool:
        """Check whether a service with this name is monitored."""
        return self._state_machine.manifest.spec(ServiceName(name)) is not None

    def _undo_progress(self, change: ShownChange) -> UndoProgress:
        found = undo_progress(change, self._state_machine)
        reminders = undo_reminders((change,), self._shown)
        return replace(found, message=" ".join((*reminders, found.message)))

    def _describe(self, request: DescribeChangeRequest) -> ShownChange:
        record, operator = request.record, request.operator
        agreed = service_changes.find_change(self._state_machine, change_id(record))
        if agreed is None or operator not in agreed.reporters:
            raise Malformed("you have not recorded this change")
        author = _clean(request.author)[:MAX_AUTHOR_CHARS]
        change = Change(
            record=record,
            name=record.name,
            summary=_summary(record.name, request.description),
            author=f"{author} via {operator}" if author not in ("", operator) else operator,
        )
        self._source.add(change)
        return shown_change(JudgedChange(change=change))

    def _require_service(self, name: str) -> None:
        if not self.has_service(name):
            fleet = self._state_machine.manifest
            known = [command_name(fleet, it.name) for it in fleet.service[:MAX_NAMED_SERVICES]]
            raise Malformed(f"unknown service {name[:80]!r}. The services are: {', '.join(known)}")


def _clean(text: str) -> str:
    return to_plain_line(redact(text))


def _summary(name: str, description: str) -> str:
    return _clean(f"{name}: {description}" if description else f"{name} changed")
