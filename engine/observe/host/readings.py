"""The dispatch of every reading of a machine to the current host: real, recording or replaying.

A *reading* is a function that asks the machine one question and returns plain data. Observers reach
the machine only through readings, so a recording of their answers can replace the machine.
"""

import inspect
from annotationlib import Format
from collections.abc import Awaitable, Callable, Generator, Hashable
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from functools import wraps
from typing import Any, NamedTuple, Protocol, cast

_UNKEYED = frozenset({"self", "timeout_s", "deadline", "deadline_s"})


class NotRecordedError(OSError):
    """A recording is older than the optional reading that was asked."""


class Reading(NamedTuple):
    """The declaration of one kind of question."""

    name: str
    """The name in recordings, which must therefore never change."""
    function: Callable[..., Any]
    key: Callable[..., object] | None
    classes: tuple[type, ...]
    is_optional: bool = False

    def question(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Question:
        """Return the question that a call with these arguments asks."""
        if self.key is not None:
            return Question(self, self.key(*args, **kwargs))
        bound = inspect.signature(self.function, annotation_format=Format.FORWARDREF).bind(
            *args, **kwargs
        )
        bound.apply_defaults()
        return Question(self, [it for name, it in bound.arguments.items() if name not in _UNKEYED])


class Question(NamedTuple):
    """A reading with the arguments on which its answer depends."""

    reading: Reading
    subject: object


class Answer(NamedTuple):
    """The value that a reading has returned, or the error that it has raised."""

    value: object = None
    error: BaseException | None = None

    def unwrap(self) -> object:
        """Return the value, or raise the error."""
        if self.error is not None:
            raise self.error
        return self.value


class Instant(NamedTuple):
    """One moment on both clocks of a machine."""

    unix_ns: int
    monotonic_ns: int


class Host(Hashable, Protocol):
    """The source of all answers about a machine."""

    is_this_machine: bool
    """False if nothing may touch the machine on which this process runs."""

    def recall(self, question: Question) -> Answer | None:
        """Return the answer, or None if this machine must be asked."""
        ...

    def note(self, question: Question, answer: Answer) -> None:
        """Take the answer that this machine has given."""
        ...

    def add_gap(self, description: str) -> None:
        """Take the description of an access to this machine that was no reading."""
        ...

    def now(self) -> Instant | None:
        """Return the time that the caller must see, or None for this machine's clocks."""
        ...


class RealHost:
    """This machine. Every reading runs, and nothing is kept."""

    is_this_machine = True

    def recall(self, question: Question) -> Answer | None:
        """Return None, so that this machine is asked."""
        return None

    def note(self, question: Question, answer: Answer) -> None:
        """Keep nothing."""

    def add_gap(self, description: str) -> None:
        """Keep nothing."""

    def now(self) -> Instant | None:
        """Return None, so that this machine's clocks are read."""
        return None


class Strand:
    """A part of an observation that asks its questions in a fixed order, such as one collector.

    Strands run at the same time. A replay gives each strand its own answers and its own time, so the
    result does not depend on how the threads are scheduled.
    """

    def __init__(self, name: str = "", elapsed_ns: int = 0) -> None:
        self.name = name
        self.elapsed_ns = elapsed_ns
        """When the strand got its latest answer, since the start of the recording."""


_REAL = RealHost()
_hosts: list[Host] = [_REAL]
_host = ContextVar[Host | None]("host", default=None)
"""Keeps a thread that outlives a replay, as one that has timed out does, away from this machine."""
_strands = [Strand()]
_strand = ContextVar[Strand | None]("strand", default=None)
_is_inside = ContextVar("is_inside", default=False)
READINGS: dict[str, Reading] = {}
"""The readings of all imported modules, by name."""


def current_host() -> Host:
    """Return the host that answers the caller. Inside a reading, that is always this machine."""
    host = _host.get() or _hosts[-1]
    return _REAL if host is _REAL or _is_inside.get() else host


def is_real() -> bool:
    """Check whether nothing records or replays the caller's readings."""
    return current_host() is _REAL


def current_strand() -> Strand:
    """Return the caller's strand."""
    return _strand.get() or _strands[-1]


@contextmanager
def using(host: Host) -> Generator[None]:
    """Let ``host`` answer the readings of all threads."""
    _hosts.append(host)
    _strands.append(Strand())
    token = _host.set(host)
    try:
        yield
    finally:
        _host.reset(token)
        _hosts.pop()
        _strands.pop()


@contextmanager
def strand(name: str) -> Generator[None]:
    """Run the caller's next readings as a strand of their own."""
    parent = current_strand()
    with _following(Strand(f"{parent.name}/{name}", parent.elapsed_ns), parent):
        yield


def as_strand[**P, T](name: str, function: Callable[P, T]) -> Callable[P, T]:
    """Return ``function`` for a call in another thread, as a strand that begins now."""
    parent, context = current_strand(), copy_context()
    own = Strand(f"{parent.name}/{name}", parent.elapsed_ns)

    def follow(*args: P.args, **kwargs: P.kwargs) -> T:
        with _following(own, parent):
            return function(*args, **kwargs)

    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        return context.copy().run(follow, *args, **kwargs)

    return call


@contextmanager
def _following(own: Strand, parent: Strand) -> Generator[None]:
    token = _strand.set(own)
    try:
        yield
    finally:
        _strand.reset(token)
        parent.elapsed_ns = max(parent.elapsed_ns, own.elapsed_ns)


@contextmanager
def unrecorded() -> Generator[None]:
    """Keep the product's own work, such as the start of a helper process, out of a recording.

    A replay stays in force, so such work is refused during a replay.
    """
    token = _is_inside.set(current_host().is_this_machine)
    try:
        yield
    finally:
        _is_inside.reset(token)


def reading[F: Callable[..., Any]](
    name: str,
    *,
    key: Callable[..., object] | None = None,
    classes: tuple[type, ...] = (),
    is_optional: bool = False,
) -> Callable[[F], F]:
    """Declare a function or a coroutine function as a reading.

    Its result must be plain data: built-in types, enums, named tuples, structs or dataclasses. It
    must have no other effect on its caller, because a replay does not run it.

    Args:
        name: A unique name, such as ``file.status``.
        key: Takes the function's arguments, and returns those on which the answer depends, without
            times and passwords. By default these are all but ``self`` and the time limits.
        classes: The function's own exceptions, and result types that its annotation does not name.
        is_optional: Whether earlier releases lacked it. A replay of their recordings raises
            ``NotRecordedError``, which the caller must handle.
    """

    def declare(function: F) -> F:
        READINGS[name] = declared = Reading(name, function, key, classes, is_optional)
        wrap = _dispatched_async if inspect.iscoroutinefunction(function) else _dispatched
        return cast(F, wraps(function)(wrap(declared, function)))

    return declare


def _dispatched[**P, T](declared: Reading, function: Callable[P, T]) -> Callable[P, T]:
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if (host := current_host()) is _REAL:
            return function(*args, **kwargs)
        question = declared.question(args, kwargs)
        if (answer := host.recall(question)) is not None:
            return cast(T, answer.unwrap())
        with _record_reading(host, question) as result:
            result.append(value := function(*args, **kwargs))
        return value

    return call


def _dispatched_async[**P, T](
    declared: Reading, function: Callable[P, Awaitable[T]]
) -> Callable[P, Awaitable[T]]:
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if (host := current_host()) is _REAL:
            return await function(*args, **kwargs)
        question = declared.question(args, kwargs)
        if (answer := host.recall(question)) is not None:
            return cast(T, answer.unwrap())
        with _record_reading(host, question) as result:
            result.append(value := await function(*args, **kwargs))
        return value

    return call


@contextmanager
def _record_reading(host: Host, question: Question) -> Generator[list[object]]:
    """Pass the outcome of one reading to ``host``. The readings that it uses itself are left out."""
    result: list[object] = []
    token = _is_inside.set(True)
    try:
        yield result
    except BaseException as error:
        # A reading is cancelled when its caller's time limit has passed.
        host.note(question, Answer(error=error if isinstance(error, Exception) else TimeoutError()))
        raise
    else:
        host.note(question, Answer(result[0]))
    finally:
        _is_inside.reset(token)
