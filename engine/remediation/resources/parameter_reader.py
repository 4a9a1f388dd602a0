"""Polling of the current values of user-defined runtime parameters."""

import asyncio
import sqlite3
import stat
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import structlog

from engine.core.clock import Clock
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.platforms import user_commands
from engine.observe.platforms.custom_parameters import (
    CustomParameter,
    ObservedValue,
    parameter_state,
    parse_parameter_output,
    record_value,
)
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.executor_store import ExecutorStore

POLL_INTERVAL_S = 1.0
"""The same as for service state, because diagnosis relies on when a value changed."""
CAT_PATHS = ("/bin/cat", "/usr/bin/cat")
MAX_VALUE_FILE_BYTES = 256
"""A value has at most 64 characters."""

log = structlog.get_logger()


class ParameterReader:
    """Tracks the current and earlier values of the local services' runtime parameters."""

    def __init__(
        self, bindings: Mapping[str, LocalBinding], memory: ExecutorStore, clock: Clock
    ) -> None:
        """Create the reader, which loads each parameter's earlier values from the given store."""
        self._own = {name: it.parameters for name, it in bindings.items() if it.parameters}
        self._memory = memory
        self._clock = clock
        self._past_values: dict[tuple[str, str, str], tuple[ObservedValue, ...]] = {}
        self._newest: dict[tuple[str, str, str], RuntimeParameter] = {}
        self._why: dict[tuple[str, str, str], str] = {}

    async def run(self) -> None:
        """Poll the runtime parameters of each service independently, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for service in self._own:
                tasks.create_task(self._watch(service))

    async def _watch(self, service: str) -> None:
        while True:
            began_ns = self._clock.monotonic_ns()
            for own in self._own[service]:
                with suppress(
                    StateUnavailableError
                ):  # Logged once. The parameter is not changed meanwhile.
                    await self.read(service, own)
            took_s = (self._clock.monotonic_ns() - began_ns) / 1e9
            # Poll a slow command less often.
            await asyncio.sleep(max(POLL_INTERVAL_S - took_s, took_s))

    def of(self, service: str) -> tuple[RuntimeParameter, ...]:
        """Return the parameters of ``service`` whose latest read succeeded."""
        keys = (_key(service, own) for own in self._own.get(service, ()))
        return tuple(self._newest[it] for it in keys if it in self._newest)

    def past_values(self, service: str, own: CustomParameter) -> tuple[ObservedValue, ...]:
        """Return the values that a parameter was seen to have, newest last."""
        key = _key(service, own)
        if key not in self._past_values:
            self._past_values[key] = self._memory.past_values(key)
        return self._past_values[key]

    async def read(self, service: str, own: CustomParameter) -> str:
        """Read and return a parameter's current value.

        Raises:
            StateUnavailableError: The value cannot be read.
        """
        key = _key(service, own)
        try:
            value, is_full = await read_parameter(own)
        except StateUnavailableError as error:
            self._newest.pop(key, None)
            self._log_unreadable(key, str(error), error.fix)
            raise
        self._log_unreadable(key, "")
        before = self.past_values(service, own)
        past_values = record_value(before, value, self._clock.unix_ms())
        if past_values != before:
            self._past_values[key] = past_values
            try:
                self._memory.keep_past_values(key, past_values)
            except sqlite3.OperationalError as error:
                # A full disk must not stop the actuator, which still has to accept freezes.
                log.warning("not_remembered", service=service, why=str(error))
        self._newest[key] = parameter_state(own, past_values, is_full=is_full)
        return value

    def _log_unreadable(self, key: tuple[str, str, str], why: str, fix: str = "") -> None:
        """Log once when a runtime parameter becomes unreadable, and once when it is readable again."""
        if why != self._why.get(key, ""):
            self._why[key] = why
            service, parameter_name, _ = key
            if why:
                log.warning(
                    "parameter_unreadable",
                    service=service,
                    parameter=parameter_name,
                    why=why,
                    fix=fix,
                )
            else:
                log.info("parameter_readable", service=service, parameter=parameter_name)


async def read_parameter(own: CustomParameter) -> tuple[str, bool]:
    """Run the user's command that reads the given runtime parameter.

    Return the value, and whether the command reports that the limit set by this value is used up.

    Raises:
        StateUnavailableError: The value cannot be read.
    """
    by_hand = " ".join(own.read)
    try:
        code, printed = _file_content(own.read) or await user_commands.capture_output(
            own.read, own.timeout_s
        )
    except OSError as error:
        raise StateUnavailableError(str(error), by_hand) from None
    if code:
        raise StateUnavailableError(f"{own.read[0]} exited with code {code}", by_hand)
    try:
        return parse_parameter_output(printed)
    except ValueError as error:
        raise StateUnavailableError(f"{own.read[0]}: {error}", by_hand) from None


def _file_content(argv: Sequence[str]) -> tuple[int, str] | None:
    """Return the exit code and output of ``cat FILE`` without starting a process on each poll.

    Return None for any other command, and unless the file is small, regular and readable.
    """
    if len(argv) != 2 or argv[0] not in CAT_PATHS or not argv[1].startswith("/"):
        return None
    try:
        found = (path := Path(argv[1])).stat()
        if not stat.S_ISREG(found.st_mode) or not 0 < found.st_size <= MAX_VALUE_FILE_BYTES:
            return None
        with path.open("rb") as file:
            return 0, file.read(MAX_VALUE_FILE_BYTES).decode(errors="replace")
    except OSError:
        return None


def _key(service: str, own: CustomParameter) -> tuple[str, str, str]:
    return service, str(own.parameter), own.about
