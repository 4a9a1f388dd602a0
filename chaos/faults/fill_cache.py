"""Fault: a cache is filled with entries that never expire, so it rejects new writes."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, FillCache, InjectionState


class FullCacheInjector:
    """Fills the cache. The fault is present while the cache rejects writes."""

    def __init__(self, fault: FillCache) -> None:
        self._service = fault.service

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the cache's current process instance."""
        return InjectionState(target.process_instance(self._service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Fill the cache completely and check that it rejects writes."""
        await target.fill_cache()
        if await target.cache_refuses():
            return replace(mark, took_effect_ns=target.monotonic_ns())
        return mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the cache became full, and whether the cache is still full."""
        took_effect = mark.took_effect_ns > 0
        measured = "the cache rejects writes" if took_effect else "the cache has free space"
        present = took_effect and await target.cache_refuses()
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Delete the entries that were written to fill the cache."""
        await target.empty_filling()
