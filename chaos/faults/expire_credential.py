"""Fault: a service's database password expires. Restarting the service does not help."""

from msgspec.structs import replace

from chaos.faults.fault import ExpireCredential, FaultEffect, FaultTarget, InjectionState


class ExpiredCredentialInjector:
    """Expires a database password. The fault is present while the database rejects the account."""

    def __init__(self, fault: ExpireCredential) -> None:
        self._service = fault.service

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Record the process instance that uses the password."""
        return InjectionState(ground.generation(self._service))

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Expire the password, close the service's database sessions and check that a login fails."""
        began_ns = ground.monotonic_ns()
        await ground.expire(self._service)
        return (
            replace(mark, took_effect_ns=began_ns) if await ground.expired(self._service) else mark
        )

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the database rejected the account and whether it still does."""
        took_effect = mark.took_effect_ns > 0
        measured = (
            "the database rejects the service's password"
            if took_effect
            else "the service can log in"
        )
        present = took_effect and await ground.expired(self._service)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """Make the same password valid again."""
        await ground.renew(self._service)
