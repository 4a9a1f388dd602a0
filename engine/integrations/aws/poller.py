"""The one poller of each region, which the states, the checks, the change log and discovery share."""

import threading
from collections.abc import Collection, Iterable
from functools import cache

import structlog

from engine.integrations.aws.budget import POLLING
from engine.integrations.aws.client import RegionAccess
from engine.integrations.aws.model import Key
from engine.integrations.aws.operations import Json, Region
from engine.integrations.aws.resources.inventory import read_inventory
from engine.integrations.aws.resources.owners import read_owners
from engine.integrations.aws.survey import Survey, Surveyor
from engine.observe.host import clock
from engine.observe.platforms.observed_state import StateUnavailableError

POLL_S = 5.0
"""The pause between two polls. Most of their calls are answered by earlier responses."""
MAX_AGE_S = 180.0
WANTED_S = 60.0

log = structlog.get_logger()


class RegionPoller:
    """Polls in a thread for as long as anybody asks for its results."""

    def __init__(self, region: Region) -> None:
        self.access = RegionAccess(region, POLLING)
        self._surveyor = Surveyor(compares_roles=True)
        self._wanted: dict[Key, float] = {}
        self._survey: Survey | None = None
        self._error = "the first poll of AWS has not finished"
        self._succeeded_s = self._due_s = 0.0
        self._polling, self._state = threading.Lock(), threading.Lock()

    def latest(self, keys: Iterable[Key] = ()) -> Survey:
        """Return the last survey at once, and include ``keys`` in the next ones.

        Raises:
            StateUnavailableError: There is no recent survey.
        """
        with self._state:
            now_s = clock.monotonic_s()
            self._wanted |= dict.fromkeys(keys, now_s)
            if now_s >= self._due_s:
                self._due_s = float("inf")
                threading.Thread(target=self._poll_safely, name="aws", daemon=True).start()
        if self._survey is None or now_s - self._succeeded_s > MAX_AGE_S:
            raise StateUnavailableError(self._error)
        return self._survey

    def include(self, keys: Collection[Key]) -> None:
        """Wait for a poll that covers ``keys``, unless the last one did."""
        with self._state:
            self._wanted |= dict.fromkeys(keys, clock.monotonic_s())
        last = self._survey
        if last is None or not {*keys} <= {*last.account.resources, *last.unread}:
            self._poll_safely()

    def poll(self, *fresh: Key) -> Survey:
        """Poll now, with new responses about ``fresh``. This call blocks."""
        with self._polling:
            api = self.access.begin_poll(fresh)
            inventory = read_inventory(api, read_owners(api))
            with self._state:
                since_s = clock.monotonic_s() - WANTED_S
                self._wanted = {key: it for key, it in self._wanted.items() if it > since_s}
                wanted = {*self._wanted, *fresh}
            survey = self._surveyor.survey(api, inventory, wanted)
            self._succeeded_s, self._error = clock.monotonic_s(), "a poll of AWS takes too long"
            self._survey = survey
            return survey

    def read_now(self, operation: str, **parameters: object) -> Json:
        """Make one further call within the budget, or raise ``CallFailedError``. No earlier response is used."""
        with self._polling:
            self.access.calls.forget(operation, parameters)
            return self.access.begin_poll().get(operation, **parameters)

    def _poll_safely(self) -> None:
        try:
            self.poll()
        except Exception as error:
            # This process also executes fixes and freezes, so a broken poll must not end it.
            self._error = f"a poll of AWS has failed ({type(error).__name__}: {error})"[:200]
            log.exception("aws_not_polled")
        finally:
            self._due_s = clock.monotonic_s() + POLL_S


_creating = threading.Lock()
_poller = cache(RegionPoller)


def poller_of(region: Region) -> RegionPoller:
    """Return this process's poller of a region."""
    with _creating:
        return _poller(region)
