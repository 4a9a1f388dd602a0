"""Polling of the current values of user-defined runtime parameters."""

import asyncio
import sqlite3
from collections.abc import Mapping
from contextlib import suppress

import structlog

from engine.consensus.cluster.runtime_parameters import Dial
from engine.core.clock import Clock
from engine.remediation.orchestrators import user_commands as running
from engine.remediation.orchestrators.custom_parameters import (
    OwnDial,
    Stood,
    after,
    dial_in,
    value_in,
)
from engine.remediation.orchestrators.observed_state import Unreadable
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.executor_store import Memory

__all__ = ["DialReader", "value_of"]

LOOK_EVERY_S = 1.0
"""The same as for service state, because diagnosis relies on when a value changed."""

log = structlog.get_logger()


class DialReader:
    """Tracks the current and earlier values of the local services' runtime parameters."""

    def __init__(self, bindings: Mapping[str, LocalBinding], memory: Memory, clock: Clock) -> None:
        """Continue from the value history in ``memory``."""
        self._own = {name: it.dial for name, it in bindings.items() if it.dial}
        self._memory = memory
        self._clock = clock
        self._stood: dict[tuple[str, str, str], tuple[Stood, ...]] = {}
        self._newest: dict[tuple[str, str, str], Dial] = {}
        self._why: dict[tuple[str, str, str], str] = {}

    async def run(self) -> None:
        """Poll each service independently until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for service in self._own:
                tasks.create_task(self._watch(service))

    async def _watch(self, service: str) -> None:
        while True:
            began_ns = self._clock.monotonic_ns()
            for own in self._own[service]:
                with suppress(Unreadable):  # Logged once. The parameter is not changed meanwhile.
                    await self.read(service, own)
            took_s = (self._clock.monotonic_ns() - began_ns) / 1e9
            # Poll a slow command less often.
            await asyncio.sleep(max(LOOK_EVERY_S - took_s, took_s))

    def of(self, service: str) -> tuple[Dial, ...]:
        """Return the parameters of ``service`` whose latest read succeeded."""
        keys = (_key(service, own) for own in self._own.get(service, ()))
        return tuple(self._newest[it] for it in keys if it in self._newest)

    def stood(self, service: str, own: OwnDial) -> tuple[Stood, ...]:
        """Return the values that a parameter was seen to have, newest last."""
        key = _key(service, own)
        if key not in self._stood:
            self._stood[key] = self._memory.stood(key)
        return self._stood[key]

    async def read(self, service: str, own: OwnDial) -> str:
        """Read and return a parameter's current value.

        Raises:
            Unreadable: The value cannot be read.
        """
        key = _key(service, own)
        try:
            value, is_full = await value_of(own)
        except Unreadable as error:
            self._newest.pop(key, None)
            self._say(key, str(error), error.mend)
            raise
        self._say(key, "")
        before = self.stood(service, own)
        stood = after(before, value, self._clock.unix_ms())
        if stood != before:
            self._stood[key] = stood
            try:
                self._memory.keep_stood(key, stood)
            except sqlite3.OperationalError as error:
                # A full disk must not stop the actuator, which still has to accept freezes.
                log.warning("not_remembered", service=service, why=str(error))
        self._newest[key] = dial_in(own, stood, is_full=is_full)
        return value

    def _say(self, key: tuple[str, str, str], why: str, mend: str = "") -> None:
        """Log once when a value becomes unreadable, and once when it is readable again."""
        if why != self._why.get(key, ""):
            self._why[key] = why
            service, knob, _ = key
            if why:
                log.warning("dial_unreadable", service=service, dial=knob, why=why, mend=mend)
            else:
                log.info("dial_readable", service=service, dial=knob)


async def value_of(own: OwnDial) -> tuple[str, bool]:
    """Run a parameter's read command. Return the value and whether its limit is used up.

    Raises:
        Unreadable: The value cannot be read.
    """
    by_hand = " ".join(own.read)
    try:
        code, printed = await running.hear(own.read, own.within_s)
    except OSError as error:
        raise Unreadable(str(error), by_hand) from None
    if code:
        raise Unreadable(f"{own.read[0]} ended with {code}", by_hand)
    try:
        return value_in(printed)
    except ValueError as error:
        raise Unreadable(f"{own.read[0]}: {error}", by_hand) from None


def _key(service: str, own: OwnDial) -> tuple[str, str, str]:
    return service, str(own.knob), own.caller
