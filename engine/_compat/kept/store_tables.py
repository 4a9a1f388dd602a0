"""The released tables of data stores, derived from the integrations."""

from engine.checks.datastores.profile import PROFILES
from engine.platforms.discovered import kind_of, known_stores

DEFAULT_PORTS = {it.type: it.default_port for it in PROFILES.all.values()}
_WORDS = [word for it in known_stores() for word in it.words]
_KINDS = {word: kind_of(word)[0].removeprefix("http") for word in _WORDS}
DATASTORE_PROGRAMS = {
    kind: tuple(it for it in _WORDS if _KINDS[it] == kind)
    for kind in sorted(set(_KINDS.values()), key=lambda it: (not it, it))
}
"""Programs that store data, by manifest kind. The empty key lists those without a kind of their own."""
