"""A simulated shop that accepts repairs. Only a repair that removes the cause ends a fault.

The location of the cause (``FaultLocation``) determines which repair works, regardless of which
agent or script chose the repair.
"""

import random
from collections.abc import Callable
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from engine.consensus.cluster.action_catalogue import undo_of
from engine.core.types import (
    EndSession,
    FlushCache,
    RedeployRelease,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.telemetry.samples import LogObservation, MissedScrape, Observation
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.simulated_shop import (
    GATEWAY,
    RUNTIME_PARAMETERS,
    SHOP,
    LinkImpairment,
    ServiceImpairment,
    SimulatedShop,
)

STARTS_S = 1
"""Seconds for which a restarted service refuses requests."""
SHED_SHARE = 0.3
"""Fraction of requests that a service rejects while it sheds load."""


class FaultLocation(StrEnum):
    """The location of a fault's cause, which determines the repairs that fix it."""

    RUN = "one run"
    RELEASE = "a release"
    SETTINGS = "a configuration"
    SESSION = "a session"
    ROOM = "a full store"
    LOAD = "too many requests"
    LINK = "a link"
    PASSING = "heals by itself"
    EXTERNAL = "nothing within reach mends it"


class SimulatedFault(NamedTuple):
    """A fault that is injected into the simulated shop."""

    name: str
    lives: FaultLocation
    service: ServiceName
    harm: ServiceImpairment
    caller: str = ""
    """The caller whose link to ``service`` fails or that is blocked on a lock."""
    impairment: LinkImpairment | None = None
    lasts_s: int = 0
    """Duration of a transient fault."""
    line: str = ""
    """The log line that the caller writes for each failed call."""

    def is_ended_by(self, action: Repair) -> bool:
        """Check whether ``action`` removes the cause of the fault."""
        if action.service != self.service:
            return False
        parameter_change = action.parameter if isinstance(action, SetParameter) else None
        match self.lives:
            case FaultLocation.RUN:
                return isinstance(action, RestartService | RollBack | RedeployRelease)
            case FaultLocation.RELEASE:
                return isinstance(action, RollBack)
            case FaultLocation.SETTINGS:
                return parameter_change is RuntimeParameterKind.SETTINGS
            case FaultLocation.SESSION:
                return isinstance(action, EndSession | RestartService)
            case FaultLocation.ROOM:
                return parameter_change is RuntimeParameterKind.CACHE_MB or isinstance(
                    action, FlushCache | RestartService
                )
            case FaultLocation.LOAD:
                return parameter_change in (
                    RuntimeParameterKind.ADMITTED,
                    RuntimeParameterKind.RETRIES,
                    RuntimeParameterKind.REPLICAS,
                )
            case FaultLocation.LINK:
                return (
                    parameter_change is RuntimeParameterKind.ROUTE
                    and isinstance(action, SetParameter)
                    and self._targets_caller(action)
                )
            case _:
                return False

    def _targets_caller(self, action: SetParameter) -> bool:
        return action.about == self.caller

    @property
    def is_mendable(self) -> bool:
        """Whether the fault needs a repair and a repair for it exists."""
        return self.lives not in (FaultLocation.PASSING, FaultLocation.EXTERNAL)


class RepairCorrectness(StrEnum):
    """The ground truth about whether a repair was correct."""

    RIGHT = "right"
    WRONG = "wrong"
    """There was a fault, but the action did not fix it."""
    NEEDLESS = "needless"
    """There was no fault that needed a repair."""


ObservationFilter = Callable[[Observation], Observation | None]
"""A function that alters or drops an observation before an observer receives it."""


class SimulatedObserver(NamedTuple):
    """One simulated agent's view of the shop: its recent telemetry, and how it is degraded.

    The agent may lose a share of its scrapes, or receive distorted observations.
    """

    window: SlidingWindow
    chance: random.Random
    lost: float = 0.0
    sight: ObservationFilter | None = None


class RepairableShop(SimulatedShop):
    """A simulated shop that supports fault injection and repairs."""

    def __init__(self, seed: int, per_second: float = 15.0) -> None:
        """Create a healthy shop in which each link has a standby route."""
        super().__init__(seed=seed, per_second=per_second, slow_share=0.001, fail_share=0.0005)
        self.fault: SimulatedFault | None = None
        self.is_broken = False
        self.done: list[tuple[int, Repair, RepairCorrectness]] = []
        """The repairs performed, each with its simulated second and whether it was correct."""
        self.bad: list[tuple[int, int]] = []
        """For each second, the number of customer requests and how many of them failed or were late."""
        self._heals_at = 0
        self._starting: dict[ServiceName, int] = {}
        self._shedding: dict[ServiceName, int] = {}
        self._undo_actions: tuple[Repair, ...] = ()
        for name, status in self.status.items():
            routes = tuple(
                RuntimeParameter(
                    RuntimeParameterKind.ROUTE, "first", ("standby",), about=call.caller
                )
                for call in SHOP.call
                if call.callee == name and SHOP.spec(call.caller) is not None
            )
            self.status[name] = replace(status, parameters=(*status.parameters, *routes))

    # --- faults -----------------------------------------------------------------------------------

    def broken_by(self, fault: SimulatedFault) -> None:
        """Inject ``fault`` now."""
        self.fault, self.is_broken = fault, True
        self._heals_at = self.seconds + fault.lasts_s if fault.lasts_s else 0
        match fault.lives:
            case FaultLocation.RUN if fault.harm.dead:
                self.kill(fault.service)
            case FaultLocation.RELEASE:
                self.release(fault.service, "1.1.0")
                if fault.harm.dead:
                    self.kill(fault.service)
            case FaultLocation.SETTINGS:
                self.configure(fault.service)
            case FaultLocation.SESSION:
                self.lock(fault.service, fault.caller)
            case FaultLocation.ROOM:
                self.fill(fault.service)
            case _:
                pass

    def pass_second(self, observers: list[SimulatedObserver]) -> None:
        """Simulate one second of the shop and deliver its telemetry to each of the given observers."""
        self._settle()
        customer_traffic = self.links["customers", GATEWAY]
        before = customer_traffic.requests, customer_traffic.errors, customer_traffic.late
        self._second()
        self.now_ms += 1_000
        requests, errors, late = (
            now - was for now, was in zip((customer_traffic.requests, customer_traffic.errors, customer_traffic.late), before, strict=True)
        )  # fmt: skip
        self.bad.append((requests, max(errors, late)))
        there = [*self.observe(), *self._counted(), *self._fault_logs()]
        for observer in observers:
            for each in there:
                seen = observer.sight(each) if observer.sight else each
                if observer.chance.random() < observer.lost:
                    observer.window.add(MissedScrape(self.now_ms, "links"))
                elif seen is not None:
                    observer.window.add(seen)
        self.logged.clear()

    def _fault_logs(self) -> list[LogObservation]:
        fault = self.fault
        if fault is None or not fault.line or not self.is_broken:
            return []
        times = self.logged.get((fault.caller, "warning", "call failed"), 0)
        log_observation = LogObservation(
            self.now_ms, fault.caller, "error", fault.line, times, cause_in(fault.line)
        )
        return [log_observation] if times else []

    def _settle(self) -> None:
        """Update each service's symptoms from the active fault and the repairs in progress."""
        if self._heals_at and self.seconds >= self._heals_at:
            self.is_broken = False
        for name in self.status:
            self.harm[name] = ServiceImpairment()
        fault = self.fault
        if fault is not None:
            if self.is_broken:
                self.harm[fault.service] = fault.harm
            if fault.impairment is not None:
                self.impairments = (
                    {(fault.caller, fault.service): fault.impairment} if self.is_broken else {}
                )
        for name, until in self._shedding.items():
            if self.seconds < until:
                self.harm[name] = ServiceImpairment(error_share=SHED_SHARE)
            else:
                self._set_parameter(
                    name, RuntimeParameter(RuntimeParameterKind.ADMITTED, "1000", ("150",))
                )
        self._shedding = {it: until for it, until in self._shedding.items() if self.seconds < until}
        for name, until in self._starting.items():
            if self.seconds < until:
                self.harm[name] = ServiceImpairment(dead=True)

    # --- repairs ----------------------------------------------------------------------------------

    def judge(self, action: Repair) -> RepairCorrectness:
        """Return whether ``action`` would be right, wrong or unnecessary now."""
        if self.fault is None or not self.is_broken or self.fault.lives is FaultLocation.PASSING:
            return RepairCorrectness.NEEDLESS
        return (
            RepairCorrectness.RIGHT if self.fault.is_ended_by(action) else RepairCorrectness.WRONG
        )

    def perform(self, action: Repair) -> RepairCorrectness:
        """Apply ``action`` with its side effects and return whether it was correct."""
        outcome = self.judge(action)
        self.done.append((self.seconds, action, outcome))
        if outcome is RepairCorrectness.RIGHT:
            self.is_broken = False
            self._undo_actions = undo_of((action,))
        elif action in self._undo_actions:
            self.is_broken = True
        match action:
            case RestartService():
                self._start(action.service)
            case FlushCache():
                self._set_parameter(action.service, RUNTIME_PARAMETERS["redis"][0])
            case RollBack() | RedeployRelease():
                self.release(action.service, action.to_release)
                self._starting[action.service] = self.seconds + STARTS_S
            case EndSession():
                self.status[action.service] = replace(self.status[action.service], blockers=())
            case SetParameter():
                self._adjust(action)
            case _:
                pass  # A guarded action changes nothing that this model represents.
        return outcome

    def _start(self, service: ServiceName) -> None:
        fault, is_dead_again = self.fault, False
        if fault is not None and fault.service == service and self.is_broken:
            is_dead_again = fault.harm.dead
        self.restart(service)
        self._starting[service] = self.seconds + STARTS_S
        self.status[service] = replace(self.status[service], blockers=())
        if is_dead_again:
            self.kill(service)
        if service == "redis":
            self._set_parameter(service, RUNTIME_PARAMETERS["redis"][0])

    def _adjust(self, action: SetParameter) -> None:
        since_ms = self.now_ms if action.parameter is RuntimeParameterKind.SETTINGS else 0
        ran_before = (
            ()
            if action.parameter in (RuntimeParameterKind.SETTINGS, RuntimeParameterKind.CACHE_MB)
            else (action.old,)
        )
        parameter_change = RuntimeParameter(
            action.parameter, action.new, ran_before, action.about, since_ms
        )
        self._set_parameter(action.service, parameter_change)
        if action.parameter is RuntimeParameterKind.ADMITTED and action.lapses_s:
            self._shedding[action.service] = self.seconds + action.lapses_s

    def _set_parameter(self, service: ServiceName, parameter: RuntimeParameter) -> None:
        old = self.status[service]
        parameters = tuple(
            parameter if (it.parameter, it.about) == (parameter.parameter, parameter.about) else it
            for it in old.parameters
        )
        self.status[service] = replace(old, parameters=parameters)

    # --- recovery ---------------------------------------------------------------------------------

    def served_after(self, since: int, span_s: int = 10, max_bad_ratio: float = 0.04) -> int | None:
        """Return the seconds from the given time until the shop recovered, or None if it did not.

        The shop has recovered at the start of the first period of the given length in which the
        share of failed or slow requests stays within the given limit.
        """
        for begin in range(since, len(self.bad) - span_s + 1):
            span = self.bad[begin : begin + span_s]
            if sum(bad for _, bad in span) <= max_bad_ratio * sum(requests for requests, _ in span):
                return begin - since
        return None
