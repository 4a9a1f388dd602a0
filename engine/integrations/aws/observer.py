"""Passes the settings of AWS resources to the change log."""

from collections.abc import Iterator, Mapping

from engine.core.types import ChangeKind
from engine.integrations.aws.binding import by_region
from engine.integrations.aws.model import Key
from engine.integrations.aws.operations import Region
from engine.integrations.aws.parts import RESTORE_KEY, part_of
from engine.integrations.aws.poller import poller_of
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.checks.collector import CheckContext, CheckUnavailableError
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.observers import ObserverInputs


class _RegionObserver(Observer):
    interval_s = 2.0

    def __init__(self, region: Region, services: Mapping[Key, str]) -> None:
        self.name = f"resources in {region.label}"
        self._region, self._services = region, services

    def read(
        self, context: CheckContext, known: Mapping[tuple[str, ChangeKind, str], Part]
    ) -> PartsReading:
        try:
            survey = poller_of(self._region).latest(self._services)
        except StateUnavailableError as error:
            raise CheckUnavailableError(str(error)) from None
        found = {
            name: it
            for key, name in self._services.items()
            if (it := survey.account.resources.get(key))
        }
        parts = tuple(
            part_of(name, it, setting, self._region, survey.authors.get((it.key, setting.name), ""))
            for name, it in found.items()
            for setting in it.settings
        )
        # No undo creates a deleted rule or alias, or sets a count that an autoscaler has taken over.
        gone = (
            key
            for key in known.keys() - {it.key for it in parts}
            if key[0] in found and found[key[0]].is_complete and RESTORE_KEY in known[key].restore
        )
        return PartsReading(parts=parts, forgotten=tuple(gone))


def _observers(inputs: ObserverInputs) -> Iterator[Observer]:
    return (_RegionObserver(*it) for it in by_region(inputs.bindings).items())


OBSERVER = _observers
