"""Who should serve machines, by the names by which the cluster calls them (pure)."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property

from engine._compat.kept.former_judge.drivers import words_of
from engine._compat.kept.former_judge.told import Told


class Servers:
    """One look at a namespace, once each workload is judged by itself."""

    def __init__(self, told: Sequence[Told]) -> None:
        """Begin with who is there."""
        self._told = told

    def ill(self, victim: Told, names: Sequence[str], among: Sequence[Told]) -> str:
        """What should serve a machine's pods or volumes, by its name, and does not work."""
        return next(iter(self.called(names, (it for it in among if it is not victim))), "")

    def called(self, names: Iterable[str], among: Iterable[Told]) -> list[str]:
        """Whose own name has a word of any of ``names``."""
        words = {word for it in names for word in words_of(it)}
        called = {title for word in words for title in self._by_word.get(word, ())}
        return [it.title for it in among if it.title in called] if called else []

    @cached_property
    def _by_word(self) -> Mapping[str, set[str]]:
        """By a word in a name, whose it is."""
        found = defaultdict(set)
        for it in self._told:
            for word in words_of(it.workload.metadata.name):
                found[word].add(it.title)
        return found
