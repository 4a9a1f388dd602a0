"""Objects by their labels, so that whoever looks for some need not look at all (pure)."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Generic, TypeVar

_Of = TypeVar("_Of")


class Labelled(Generic[_Of]):
    """Things, each with its labels."""

    def __init__(
        self, things: Iterable[_Of], labels_of: Callable[[_Of], Iterable[tuple[str, object]]]
    ) -> None:
        """``labels_of`` has the keys and values of one."""
        self._things = tuple(things)
        self._places: defaultdict[tuple[str, str], set[int]] = defaultdict(set)
        for place, it in enumerate(self._things):
            for key, value in labels_of(it):
                if isinstance(value, str):
                    self._places[key, value].add(place)

    def having(self, wanted: Mapping[str, object]) -> Sequence[_Of]:
        """Those that have all ``wanted`` labels, in the order in which they were told; all where none is wanted."""
        if not wanted:
            return self._things
        places = []
        for key, value in wanted.items():
            found = self._places.get((key, value)) if isinstance(value, str) else None
            if not found:
                return ()
            places.append(found)
        few, *others = sorted(places, key=len)
        return [self._things[it] for it in sorted(few.intersection(*others))]
