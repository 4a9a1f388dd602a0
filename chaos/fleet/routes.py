"""Selects between the primary and the standby route that each link in the shop has."""

from collections import defaultdict
from collections.abc import Sequence

from msgspec.structs import replace

from chaos.fleet.settings_manager import ShopSettingsManager
from engine.core.types import RuntimeParameterKind
from engine.observe.fleet.manifest import CallSpec
from engine.observe.fleet.runtime_parameters import RuntimeParameter

PRIMARY_ROUTE, STANDBY_ROUTE = "first", "standby"


class ShopRouteSelector:
    """Tracks and switches the routes between shop services.

    Customers always use the primary route.
    """

    def __init__(self, tunings: ShopSettingsManager, calls: Sequence[CallSpec]) -> None:
        """Start with every service-to-service link in ``calls`` on its primary route."""
        self._tunings = tunings
        self._callers: defaultdict[str, list[str]] = defaultdict(list)
        for call in calls:
            if call.caller in tunings.services:
                self._callers[call.callee].append(call.caller)

    def parameters(self, service: str) -> tuple[RuntimeParameter, ...]:
        """Return the route settings that remediation may change, one for each caller of ``service``.

        Each has the caller's current route (primary or standby) and the alternative.
        """
        return tuple(
            RuntimeParameter(
                RuntimeParameterKind.ROUTE,
                now,
                (STANDBY_ROUTE if now == PRIMARY_ROUTE else PRIMARY_ROUTE,),
                about=caller,
            )
            for caller in self._callers[service]
            for now in (self.now(caller, service),)
        )

    def now(self, caller: str, service: str) -> str:
        """Return the route that ``caller`` currently uses to reach ``service``."""
        return STANDBY_ROUTE if service in self._tunings.of(caller).standby else PRIMARY_ROUTE

    async def set_route(self, service: str, caller: str, route: str) -> bool | None:
        """Switch the calls from ``caller`` to ``service`` to the given route, primary or standby.

        Return whether the caller applied the change, or None if the route or the caller is unknown.
        """
        if route not in (PRIMARY_ROUTE, STANDBY_ROUTE) or caller not in self._callers[service]:
            return None
        others = [it for it in self._tunings.of(caller).standby if it != service]
        standby = (*others, service) if route == STANDBY_ROUTE else tuple(others)
        return await self._tunings.change(caller, lambda it: replace(it, standby=standby))
