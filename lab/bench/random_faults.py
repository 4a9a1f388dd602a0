"""Seeded random faults for the simulated shop. No I/O."""

import random
from collections.abc import Callable, Mapping
from types import MappingProxyType

from engine.core.types import ServiceName
from lab.bench.repairable_shop import FaultLocation, SimulatedFault
from lab.bench.simulated_shop import SHOP, LinkImpairment, ServiceImpairment

STATELESS = tuple(spec.name for spec in SHOP.service if not spec.stateful)
BACKENDS = tuple(name for name in STATELESS if name != "gateway")
POSTGRES, REDIS = ServiceName("postgres"), ServiceName("redis")
LINKS = tuple(
    (call.caller, call.callee) for call in SHOP.call if SHOP.spec(call.caller) is not None
)
FaultGenerator = Callable[[random.Random], SimulatedFault]


def _of_service(
    name: str, lives: FaultLocation, harm: Callable[[random.Random], ServiceImpairment]
) -> FaultGenerator:
    return lambda chance: SimulatedFault(name, lives, chance.choice(BACKENDS), harm(chance))


def _failing(chance: random.Random) -> ServiceImpairment:
    return ServiceImpairment(error_share=chance.uniform(0.3, 0.95))


def _slow(chance: random.Random) -> ServiceImpairment:
    return ServiceImpairment(delay_ms=chance.randint(1_100, 1_800))


def _locked(chance: random.Random) -> SimulatedFault:
    caller = chance.choice([call.caller for call in SHOP.call if call.callee == POSTGRES])
    return SimulatedFault(
        "a lock",
        FaultLocation.SESSION,
        POSTGRES,
        ServiceImpairment(waits=frozenset({caller})),
        caller,
    )


def _expired(chance: random.Random) -> SimulatedFault:
    caller = chance.choice([call.caller for call in SHOP.call if call.callee == POSTGRES])
    harm = ServiceImpairment(refuses=frozenset({caller}))
    line = f'FATAL: password authentication failed for user "{caller}"'
    return SimulatedFault(
        "an expired credential", FaultLocation.EXTERNAL, POSTGRES, harm, caller, line=line
    )


def _link_fault(chance: random.Random) -> SimulatedFault:
    caller, callee = chance.choice(LINKS)
    impairment = chance.choice(
        (LinkImpairment.SPOILS, LinkImpairment.SWALLOWS, LinkImpairment.RESETS)
    )
    return SimulatedFault(
        "an ill link", FaultLocation.LINK, callee, ServiceImpairment(), caller, impairment
    )


def _dns_failure(chance: random.Random) -> SimulatedFault:
    caller, callee = chance.choice([it for it in LINKS if it[1] in STATELESS])
    return SimulatedFault(
        "a lost name",
        FaultLocation.EXTERNAL,
        callee,
        ServiceImpairment(),
        caller,
        LinkImpairment.NAMELESS,
    )


def _transient_fault(chance: random.Random) -> SimulatedFault:
    harm = chance.choice((_failing, _slow))(chance)
    service, lasts_s = chance.choice(BACKENDS), chance.randint(2, 7)
    return SimulatedFault(
        "a passing trouble", FaultLocation.PASSING, service, harm, lasts_s=lasts_s
    )


FIXABLE_FAULTS: Mapping[str, FaultGenerator] = MappingProxyType(
    {
        "a crash": _of_service(
            "a crash", FaultLocation.RUN, lambda _: ServiceImpairment(dead=True)
        ),
        "a hang": _of_service("a hang", FaultLocation.RUN, lambda _: ServiceImpairment(hung=True)),
        "a run gone bad": _of_service("a run gone bad", FaultLocation.RUN, _failing),
        "a bad release": _of_service("a bad release", FaultLocation.RELEASE, _failing),
        "a slow release": _of_service("a slow release", FaultLocation.RELEASE, _slow),
        "a release that ends at once": _of_service(
            "a release that ends at once",
            FaultLocation.RELEASE,
            lambda _: ServiceImpairment(dead=True),
        ),
        "bad settings": _of_service("bad settings", FaultLocation.SETTINGS, _failing),
        "a lock": _locked,
        "a full cache": lambda _: SimulatedFault(
            "a full cache", FaultLocation.ROOM, REDIS, ServiceImpairment(error_share=1.0)
        ),
        "a flood": _of_service(
            "a flood", FaultLocation.LOAD, lambda _: ServiceImpairment(flooded=True)
        ),
        "an ill link": _link_fault,
    }
)
"""Generators for the faults that a repair can fix."""
NO_ACTION_FAULTS: Mapping[str, FaultGenerator | None] = MappingProxyType(
    {
        "a passing trouble": _transient_fault,
        "an expired credential": _expired,
        "a lost name": _dns_failure,
        "nothing": None,
    }
)
"""Generators for the cases in which no repair is correct."""
