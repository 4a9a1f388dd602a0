"""Reading of a service's state with the user's status command."""

from engine.integrations.command.binding import CommandBinding
from engine.observe.host.command_safety import UnsafeCommandError
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.status_parsing import pid_in, state_from_command
from engine.observe.platforms.user_commands import (
    CommandTimeoutError,
    capture_output,
    process_start_time,
)


async def read_state(binding: CommandBinding) -> ObservedState:
    """Run the status command and return the service's state.

    Raises:
        StateUnavailableError: The command may not be run, timed out, or gave no usable result.
    """
    try:
        code, output = await capture_output(binding.status, binding.limits.status)
    except CommandTimeoutError as error:
        raise StateUnavailableError(str(error), f"time {' '.join(binding.status)}") from None
    except UnsafeCommandError as error:
        raise StateUnavailableError(error.problem, error.fix) from None
    except OSError as error:
        raise StateUnavailableError(str(error)) from None
    pid = pid_in(output)
    return state_from_command(code, output, {pid: process_start_time(pid)} if pid else {})
