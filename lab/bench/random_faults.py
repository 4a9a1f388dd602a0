"""Seeded random faults for the simulated shop. No I/O."""

import random
from collections.abc import Callable, Mapping
from types import MappingProxyType

from engine.core.types import ServiceName
from lab.bench.repairable_shop import Fault, Lives
from lab.bench.simulated_shop import SHOP, Harm, Ill

STATELESS = tuple(spec.name for spec in SHOP.service if not spec.stateful)
BEHIND = tuple(name for name in STATELESS if name != "gateway")
POSTGRES, REDIS = ServiceName("postgres"), ServiceName("redis")
WAYS = tuple((call.caller, call.callee) for call in SHOP.call if SHOP.spec(call.caller) is not None)
Draw = Callable[[random.Random], Fault]


def _of_service(name: str, lives: Lives, harm: Callable[[random.Random], Harm]) -> Draw:
    return lambda chance: Fault(name, lives, chance.choice(BEHIND), harm(chance))


def _failing(chance: random.Random) -> Harm:
    return Harm(error_share=chance.uniform(0.3, 0.95))


def _slow(chance: random.Random) -> Harm:
    return Harm(delay_ms=chance.randint(1_100, 1_800))


def _locked(chance: random.Random) -> Fault:
    caller = chance.choice([call.caller for call in SHOP.call if call.callee == POSTGRES])
    return Fault("a lock", Lives.SESSION, POSTGRES, Harm(waits=frozenset({caller})), caller)


def _expired(chance: random.Random) -> Fault:
    caller = chance.choice([call.caller for call in SHOP.call if call.callee == POSTGRES])
    harm = Harm(refuses=frozenset({caller}))
    line = f'FATAL: password authentication failed for user "{caller}"'
    return Fault("an expired credential", Lives.OUTSIDE, POSTGRES, harm, caller, line=line)


def _ill_way(chance: random.Random) -> Fault:
    caller, callee = chance.choice(WAYS)
    ill = chance.choice((Ill.SPOILS, Ill.SWALLOWS, Ill.RESETS))
    return Fault("an ill link", Lives.WAY, callee, Harm(), caller, ill)


def _nameless(chance: random.Random) -> Fault:
    caller, callee = chance.choice([it for it in WAYS if it[1] in STATELESS])
    return Fault("a lost name", Lives.OUTSIDE, callee, Harm(), caller, Ill.NAMELESS)


def _passing(chance: random.Random) -> Fault:
    harm = chance.choice((_failing, _slow))(chance)
    service, lasts_s = chance.choice(BEHIND), chance.randint(2, 7)
    return Fault("a passing trouble", Lives.PASSING, service, harm, lasts_s=lasts_s)


MENDABLE: Mapping[str, Draw] = MappingProxyType(
    {
        "a crash": _of_service("a crash", Lives.RUN, lambda _: Harm(dead=True)),
        "a hang": _of_service("a hang", Lives.RUN, lambda _: Harm(hung=True)),
        "a run gone bad": _of_service("a run gone bad", Lives.RUN, _failing),
        "a bad release": _of_service("a bad release", Lives.RELEASE, _failing),
        "a slow release": _of_service("a slow release", Lives.RELEASE, _slow),
        "a release that ends at once": _of_service(
            "a release that ends at once", Lives.RELEASE, lambda _: Harm(dead=True)
        ),
        "bad settings": _of_service("bad settings", Lives.SETTINGS, _failing),
        "a lock": _locked,
        "a full cache": lambda _: Fault("a full cache", Lives.ROOM, REDIS, Harm(error_share=1.0)),
        "a flood": _of_service("a flood", Lives.LOAD, lambda _: Harm(flooded=True)),
        "an ill link": _ill_way,
    }
)
"""Generators for the faults that a repair can fix."""
OTHERS: Mapping[str, Draw | None] = MappingProxyType(
    {
        "a passing trouble": _passing,
        "an expired credential": _expired,
        "a lost name": _nameless,
        "nothing": None,
    }
)
"""Generators for the cases in which no repair is correct."""
