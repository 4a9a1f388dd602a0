"""A restarted actuator still knows which instance a fix has started."""

from contextlib import closing

import pytest

from engine.core.clock import SystemClock
from engine.core.types import ChangeInitiator as Who
from engine.integrations.command.binding import CommandBinding
from engine.observe.platforms.observed_state import ObservedState
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader


@pytest.mark.parametrize(("running", "by"), [("undone", Who.SWARM), ("newer", Who.UNKNOWN)])
async def test_an_undo_is_not_taken_for_somebody_elses_release(tmp_path, running, by):
    releases = ["bad", "undone", running, running]

    async def read_state(_binding):
        release = releases.pop(0)
        return ObservedState(alive=True, run=release, release=release, started_ms=1_000)

    with closing(ExecutorStore(tmp_path / "store")) as store:

        def start():
            binding = CommandBinding(("/bin/true",), ("/bin/true",))
            return ServiceStateReader({"api": binding}, store, SystemClock(), read_state)

        first = start()
        await first.poll("api")
        with first.acting_on("api"):
            await first.poll("api")

        assert [(await start().poll("api")).life.by for _ in range(2)] == [by, by]
