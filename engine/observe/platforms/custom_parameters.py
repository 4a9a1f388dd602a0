"""User-defined runtime parameters of a service, with their values and commands. No I/O.

A parameter is configured under the service's resource, whichever orchestrator runs it.
"""

from collections.abc import Mapping, Sequence
from typing import Annotated

import msgspec

from engine.core.types import RuntimeParameterKind
from engine.observe.fleet.runtime_parameters import MAX_VALUES, RuntimeParameter, ShortText
from engine.observe.platforms.status_parsing import is_release

CONFIGURABLE_PARAMETERS = tuple(RuntimeParameterKind)
"""The parameters that users can define."""
VALUE_PLACEHOLDER = "{value}"
"""The placeholder for the new value in the ``turn`` command."""
FULL, FAILING = "full", "failing"
IN_ROTATION, OUT_OF_ROTATION = "in", "out"
"""The values of an ``instance`` parameter."""
MAX_CUSTOM_PARAMETERS = 8
"""Maximum number of user-defined parameters per service."""
Argv = Annotated[tuple[str, ...], msgspec.Meta(min_length=1, max_length=64)]
Seconds = Annotated[float, msgspec.Meta(gt=0, le=3_600)]


def check_commands(commands: Mapping[str, Sequence[str]]) -> None:
    """Validate commands, given by field name, as far as possible without reading any file.

    Raises:
        ValueError: A command is invalid. The message gives the fix.
    """
    for field, argv in commands.items():
        if argv and not argv[0].startswith("/"):
            raise ValueError(f"{field} begins with {argv[0]!r}; use the program's absolute path")
        if any("\0" in word for word in argv):
            raise ValueError(f"{field} has a zero byte; remove it")


class CustomParameter(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A user-defined runtime parameter. Each command is an argument list and runs without a shell."""

    parameter: RuntimeParameterKind = msgspec.field(name="knob")
    """The kind of runtime parameter."""
    read: Argv
    """The command that prints the parameter's current value, followed by ``full`` if the service has reached that
    limit. For an ``instance`` parameter it prints ``in``, ``in failing`` or ``out``.
    """
    set_value: Argv = msgspec.field(name="turn")
    """The command that changes the parameter. ``{value}`` in the command is replaced by the new value."""
    values: tuple[str | int, ...] = ()
    """The allowed values, starting with the normal one. A fix moves one step along the list. A ``settings`` parameter has none, because it reverts to an earlier value."""
    caller: str = ""
    """For a ``route`` parameter, the caller whose route it controls."""
    timeout_s: Seconds = msgspec.field(name="within_s", default=10.0)
    """How long a new value may take to become active."""
    replica: ShortText | msgspec.UnsetType = msgspec.UNSET
    """For an ``instance`` parameter, the name of the replica that it takes out of the load balancer's rotation."""

    def __post_init__(self) -> None:
        """Validate the parameter as far as possible without reading any file."""
        check_commands(self.commands)
        if not any(VALUE_PLACEHOLDER in word for word in self.set_value[1:]):
            raise ValueError(f'turn has no placeholder "{VALUE_PLACEHOLDER}" for the new value')
        if self.parameter not in CONFIGURABLE_PARAMETERS:
            raise ValueError(
                f"knob is {self.parameter}, but must be one of {', '.join(CONFIGURABLE_PARAMETERS)}"
            )
        if (self.parameter is RuntimeParameterKind.ROUTE) != bool(self.caller):
            raise ValueError(
                'caller is required for knob = "route", and is not allowed for other parameters'
            )
        if (self.parameter is RuntimeParameterKind.INSTANCE) != bool(self.replica):
            raise ValueError(
                'replica is required for knob = "instance", and is not allowed for other parameters'
            )
        self._check_values()

    def _check_values(self) -> None:
        if self.parameter is RuntimeParameterKind.INSTANCE and self.values:
            raise ValueError("an instance parameter takes no values, because they are in and out")
        if self.parameter is RuntimeParameterKind.SETTINGS:
            if self.values:
                raise ValueError(
                    "a settings parameter takes no values, because it reverts to its previous value"
                )
            return
        if len(set(self.steps)) != len(self.steps) or not 2 <= len(self.steps) <= MAX_VALUES:
            raise ValueError(
                f"values must list 2 to {MAX_VALUES} different values, starting with the normal one"
            )
        for value in self.steps:
            if not is_release(value):
                raise ValueError(f"value {value!r} is not safe to pass to a command; rename it")

    @property
    def title(self) -> str:
        """The display name, such as ``admitted`` or ``route of front``."""
        if self.replica:
            return f"{self.parameter} {self.replica}"
        return f"{self.parameter} of {self.caller}" if self.caller else str(self.parameter)

    @property
    def about(self) -> str:
        """The caller or the replica that tells this parameter from others of its kind, if any."""
        # An unset replica is not encoded, so the digests of existing settings stay the same.
        return self.caller if self.replica is msgspec.UNSET else self.replica

    @property
    def commands(self) -> dict[str, tuple[str, ...]]:
        """The commands that read and set the parameter, under the keys ``read`` and ``set_value``."""
        return {"read": self.read, "turn": self.set_value}

    @property
    def steps(self) -> tuple[str, ...]:
        """The allowed values as strings."""
        if self.parameter is RuntimeParameterKind.INSTANCE:
            return IN_ROTATION, OUT_OF_ROTATION
        return tuple(map(str, self.values))

    def argv_for(self, value: str) -> tuple[str, ...]:
        """Return the command that sets ``value``."""
        return tuple(word.replace(VALUE_PLACEHOLDER, value) for word in self.set_value)

    def allows(self, value: str, past_values: Sequence[ObservedValue]) -> bool:
        """Check whether the parameter may be set to ``value``.

        The value must be a configured one, or appear in the given history of the parameter's values.
        """
        known = value in self.steps or any(it.value == value for it in past_values)
        return known and is_release(value)


class ParameterizedBinding(msgspec.Struct, frozen=True, kw_only=True):
    """Base class for bindings, which can all have user-defined runtime parameters."""

    parameters: tuple[CustomParameter, ...] = msgspec.field(name="dial", default=())
    """The service's runtime parameters that a fix may set."""

    def custom_parameter(
        self, parameter_kind: RuntimeParameterKind, about: str
    ) -> CustomParameter | None:
        """Return the user-defined runtime parameter of the given kind, or None if there is none.

        A ``route`` parameter is also identified by its calling service (``about``), and an
        ``instance`` parameter by its replica.
        """
        return next(
            (it for it in self.parameters if (it.parameter, it.about) == (parameter_kind, about)),
            None,
        )


class ObservedValue(msgspec.Struct, frozen=True):
    """A value that a runtime parameter was seen to have."""

    value: str
    since_ms: int
    """When the value was first seen, in Unix milliseconds. It is 0 for the initial value."""


def record_value(
    past_values: Sequence[ObservedValue], value: str, now_ms: int
) -> tuple[ObservedValue, ...]:
    """Return a parameter's value history, with ``value`` appended if it differs from the latest value."""
    if past_values and past_values[-1].value == value:
        return tuple(past_values)
    return (*past_values, ObservedValue(value, now_ms if past_values else 0))[-MAX_VALUES:]


def parse_parameter_output(printed: str) -> tuple[str, bool]:
    """Parse the output of the user's command that reads a runtime parameter.

    Return the value, and whether the output reports a used-up limit or a failing replica.

    Raises:
        ValueError: The output is not a valid value.
    """
    words = printed.split()
    if not words or len(words) > 2 or words[1:] not in ([], [FULL], [FAILING]):
        raise ValueError(f"the command printed {len(words)} words, but must print only the value")
    if not is_release(words[0]):
        raise ValueError("the command printed a value that is not safe to pass to a command")
    return words[0], len(words) == 2


def parameter_state(
    own: CustomParameter, past_values: Sequence[ObservedValue], *, is_full: bool
) -> RuntimeParameter:
    """Return a parameter's current value and the values to which a fix may set it."""
    now = past_values[-1]
    if own.parameter is RuntimeParameterKind.INSTANCE:
        # Only a failing replica may be taken out of rotation.
        may_be = {
            IN_ROTATION: (OUT_OF_ROTATION,) if is_full else (),
            OUT_OF_ROTATION: (IN_ROTATION,),
        }
        return RuntimeParameter(
            own.parameter, now.value, may_be.get(now.value, ()), own.about, now.since_ms
        )
    return RuntimeParameter(
        own.parameter,
        now.value,
        _earlier_values(past_values)
        if own.parameter is RuntimeParameterKind.SETTINGS
        else _next_value(own.steps, now.value),
        about=own.caller,
        since_ms=now.since_ms,
        is_full=is_full,
    )


def _next_value(steps: Sequence[str], now: str) -> tuple[str, ...]:
    """Return the value that follows the current one in the list of allowed values, as a tuple.

    The tuple is empty if the current value is the last one or is not in the list.
    """
    at = steps.index(now) + 1 if now in steps else len(steps)
    return tuple(steps[at : at + 1])


def _earlier_values(past_values: Sequence[ObservedValue]) -> tuple[str, ...]:
    """Return the values to which a parameter can be reverted, newest first.

    These are the values in the parameter's history from before the current value first appeared.
    After a revert, the second-newest value is the bad one. Going "back" to it would apply it again,
    so it is left out.
    """
    values = [it.value for it in past_values]
    return tuple(dict.fromkeys(reversed(values[: values.index(values[-1])])))


def replicas_parameter(replicas: int, max_replicas: int) -> tuple[RuntimeParameter, ...]:
    """Return the replica count as a runtime parameter that a fix may raise by one, up to a given maximum.

    The result is empty if the maximum or the current count is 0.
    """
    if not max_replicas or not replicas:
        return ()  # Scaling is disabled, or the service was scaled to zero on purpose.
    more = (str(replicas + 1),) if replicas < max_replicas else ()
    return (RuntimeParameter(RuntimeParameterKind.REPLICAS, str(replicas), more),)
