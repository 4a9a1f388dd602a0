"""The handler that runs a command from the ``[[action]]`` settings."""

import shlex
from collections.abc import Callable, Sequence

from engine.core.types import RunCommand
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.fleet.finding_refs import ledger_finding
from engine.observe.host.command_safety import objection_to
from engine.observe.platforms import user_commands
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.user_actions import MAX_TIMEOUT_S, UserAction


class RunCommandHandler(ActionHandler[RunCommand]):
    """Runs a user's command exactly as the settings give it. A plan only selects it by its digest."""

    timeout_s = MAX_TIMEOUT_S + 2 * user_commands.KILL_GRACE_S
    shows_effect = False

    def __init__(
        self,
        actions: Sequence[UserAction],
        limit: ActionLog,
        report: Callable[[], CheckReport | None] = lambda: None,
    ) -> None:
        """Create the handler. ``report`` returns the newest results of this machine's checks."""
        self._actions = {it.name: it for it in actions}
        self._limit = limit
        self._report = report

    async def dry_run(self, action: RunCommand) -> tuple[str, ...]:
        """Check the digest, the command's file, the limit, and that a needed finding is active."""
        found = self._settings(action)
        argv = found.undo if action.is_undo else found.run
        if objection := objection_to(argv):
            raise ActionRefusedError(f"the command cannot be run: {objection}")
        if not action.is_undo and self._limit.is_reached(found.name, found.per_hour):
            raise ActionRefusedError(
                f"the action {found.name} has reached its limit of {found.per_hour} per hour"
            )
        needs_finding = not (action.is_undo or action.is_manual)
        if needs_finding and self._has_cleared(found, action.service):
            raise ActionRefusedError(f"the finding {found.finding} is not active")
        return (shlex.join(argv),)

    async def apply(self, action: RunCommand, context: ActionContext) -> str:
        """Run the command, or its undo command."""
        found = self._settings(action)
        context.begin()
        if not action.is_undo:
            self._limit.record(found.name, context.action_id)
        argv = found.undo if action.is_undo else found.run
        return await user_commands.run_change_command(
            action.service, argv, found.timeout_s, context.begun
        )

    async def verify(self, action: RunCommand) -> str:
        """Run the verification command, if there is one. The agents verify that the trigger ends."""
        found = self._settings(action)
        if action.is_undo or not found.verify:
            return ""
        code, _ = await user_commands.capture_output(found.verify, found.timeout_s)
        return f"the verification command exited with code {code}" if code else ""

    def _settings(self, action: RunCommand) -> UserAction:
        found = self._actions.get(action.name)
        if (
            found is None
            or found.trigger.binding != action.binding
            or found.service not in ("", action.service)
            or bool(found.undo) != action.has_undo
            or (action.is_undo and not found.undo)
        ):
            raise ActionRefusedError(
                f"the action {action.name} in the settings differs from the one that was applied "
                "to the fleet"
            )
        return found

    def _has_cleared(self, found: UserAction, service: str) -> bool:
        report, trigger = self._report(), found.trigger
        if report is None or not report.has_cleared(
            found.finding, service, lambda name: found.object in ("", name)
        ):
            return False
        # A warning also triggers the action if it is the cause of an outage.
        return not any(
            it.severity >= FindingSeverity.WARNING and trigger.matches(ledger_finding(it))
            for it in report.findings
        )
