"""Restores the recorded settings of an AWS resource."""

from collections.abc import Mapping, Sequence

from engine.integrations.aws.binding import AwsResource
from engine.integrations.aws.change import (
    require_usable,
    run_calls,
    unattended_resource,
    with_active_definition,
)
from engine.integrations.aws.model import Resource
from engine.integrations.aws.operations import Call
from engine.integrations.aws.parts import RESTORE_KEY, calls_of, content_of
from engine.observe.changes.observer import Part
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.restorer import PartChange, Restorer
from engine.observe.platforms.tools import ActionRefusedError


class _SettingsRestorer(Restorer):
    key = RESTORE_KEY

    def __init__(self, bindings: Mapping[str, AwsResource]) -> None:
        self._bindings = bindings

    async def dry_run(self, service: str, changes: Sequence[PartChange]) -> tuple[str, ...]:
        return tuple(
            map(self._bindings[service].location.command, await self._calls(service, changes))
        )

    async def restore(
        self, service: str, changes: Sequence[PartChange], context: ActionContext
    ) -> str:
        def is_restored(resource: Resource) -> bool:
            is_up = resource.running > 0 or not resource.desired
            return is_up and all(_has(resource, it.saved) for it in changes)

        binding, recorded = self._bindings[service], await self._calls(service, changes)
        context.begin()
        calls = [await with_active_definition(binding, it) for it in recorded]
        try:
            return await run_calls(binding, calls, is_restored)
        except ActionRefusedError as error:
            if calls == recorded:
                raise
            return f"{error}; the copy of the earlier task definition stays registered"

    async def _calls(self, service: str, changes: Sequence[PartChange]) -> list[Call]:
        """Return the calls of the undo, if a fresh reading still shows the change."""
        calls = [call for change in changes if change.saved for call in calls_of(change.saved)]
        resource = await unattended_resource(self._bindings[service], calls)
        for it in changes:
            setting = resource.setting(it.part.name)
            if it.saved is None or setting is None or not setting.is_restorable:
                raise ActionRefusedError(
                    f"{it.part.name} was created, deleted or taken over by another tool"
                )
            if not (_has(resource, it.current) or _has(resource, it.saved)):
                raise ActionRefusedError(
                    f"somebody changed {it.part.name} after the undo was planned, so nothing was overwritten"
                )
        for call in calls:
            await require_usable(self._bindings[service], call)
        return calls


def _has(resource: Resource, part: Part | None) -> bool:
    setting = resource.setting(part.name) if part else None
    return part is not None and setting is not None and content_of(setting) == part.content


RESTORER = _SettingsRestorer
