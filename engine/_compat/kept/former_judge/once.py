"""Answers about an object that are worked out once, however many rules ask for them (pure).

What was told of a namespace does not change during a look at it. So a rule may ask the same of each pod again, and
a namespace with ten times as many takes about ten times as long.
"""

from collections.abc import Callable
from functools import wraps
from typing import Any, TypeVar

_Of = TypeVar("_Of")
_Look = TypeVar("_Look")
_Answer = TypeVar("_Answer")


def once(function: Callable[[_Of], _Answer]) -> Callable[[_Of], _Answer]:
    """Keep what a function says of an object with that, which needs ``dict=True``: it depends on nothing else."""
    name = f"{function.__module__}.{function.__qualname__}"

    @wraps(function)
    def asked(it: _Of) -> _Answer:
        known: dict[str, Any] = it.__dict__
        if name not in known:
            known[name] = function(it)
        answer: _Answer = known[name]
        return answer

    return asked


def once_a_look(method: Callable[[_Look, _Of], _Answer]) -> Callable[[_Look, _Of], _Answer]:
    """Keep what a method says of an object with whoever has the method: it depends on all else that he was told.

    Objects are told apart by being another, not by what they say; names by their letters.
    """
    name = f"{method.__qualname__} of each"

    @wraps(method)
    def asked(self: _Look, it: _Of) -> _Answer:
        known: dict[object, tuple[_Of, _Answer]] = self.__dict__.setdefault(name, {})
        key = it if isinstance(it, str) else id(it)
        if key not in known:
            known[key] = it, method(self, it)  # Who is kept shares his id with nobody.
        return known[key][1]

    return asked
