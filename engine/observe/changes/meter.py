"""The interface of the meter, which measures services before and after their changes. No I/O."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, Protocol

from engine.observe.changes.model import Change, ChangeReadings
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.model import CheckedObject, CheckReport
from engine.observe.checks.traffic.statistics import TrafficSummary

METER_INTERVAL_S = 2.0


class MeterInputs(NamedTuple):
    """The data sources of a meter. They return empty results if the direct checks are disabled."""

    checks: Callable[[], CheckReport]
    """Returns the newest report of this machine's direct checks."""
    traffic: Callable[[str, int, int], Mapping[tuple[str, CheckedObject], TrafficSummary]]
    """Returns the requests to a service in a period. See ``TrafficCollector.statistics``."""
    state_dir: Path
    """An existing private directory for readings that must survive a restart."""


class ChangeMeter(Protocol):
    """The source of the ``ChangeReadings`` in a machine's change report."""

    def measure(self, changes: Sequence[Change], context: CheckContext) -> Sequence[ChangeReadings]:
        """Return the current readings of ``changes``, which are the report's changes, oldest first.

        The call is made in a thread every ``METER_INTERVAL_S``, also if there are no changes. The
        report is sent to all agents whenever the result differs from the previous one.
        """
        ...
