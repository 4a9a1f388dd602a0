"""Injection of several faults, together or with delays between them."""

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from chaos.faults.fault import (
    FaultEffect,
    FaultInjector,
    FaultSequence,
    FaultTarget,
    InjectionState,
    SingleFault,
)


class FaultSequenceInjector:
    """Injects a sequence of faults.

    The sequence has taken effect when every fault has. It is present while any fault is, and
    harmless if all remaining faults are harmless.
    """

    def __init__(
        self, fault: FaultSequence, code_of: Callable[[SingleFault], FaultInjector]
    ) -> None:
        """Create an injector for each fault in the sequence, using the given factory function."""
        self._parts = [(code_of(part.fault), part.after_s) for part in fault.parts]

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record, for each fault in the sequence, the state needed to revert that fault later."""
        return InjectionState(None, parts=tuple(code.mark(target) for code, _ in self._parts))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Inject the faults in order.

        If one has no effect, the whole sequence is reported as ineffective.
        """
        marks: list[InjectionState] = []
        for (code, after_s), before in zip(self._parts, mark.parts, strict=True):
            if after_s:
                await target.wait(after_s)
            marks.append(await code.inject(target, before))
        whole = all(it.took_effect_ns for it in marks)
        began_ns = min((it.took_effect_ns for it in marks), default=0) if whole else 0
        return replace(mark, took_effect_ns=began_ns, parts=tuple(marks))

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report the combined effect of the faults."""
        found = await self._each(target, mark.parts)
        left = [effect for effect in found if effect.present]
        return FaultEffect(
            took_effect=all(effect.took_effect for effect in found),
            took_effect_ns=mark.took_effect_ns,
            present=bool(left),
            measured="; ".join(effect.measured for effect in found),
            harmless=all(effect.harmless for effect in left),
        )

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Revert the faults in reverse order."""
        for (code, _), part in reversed(list(zip(self._parts, mark.parts, strict=True))):
            await code.undo(target, part)

    async def _each(
        self, target: FaultTarget, marks: Sequence[InjectionState]
    ) -> list[FaultEffect]:
        return [
            await code.effect(target, part)
            for (code, _), part in zip(self._parts, marks, strict=True)
        ]
