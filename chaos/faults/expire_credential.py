"""Fault: a service's database password expires. Restarting the service does not help."""

from msgspec.structs import replace

from chaos.faults.fault import ExpireCredential, FaultEffect, FaultTarget, InjectionState


class ExpiredCredentialInjector:
    """Expires a database password. The fault is present while the database rejects the account."""

    def __init__(self, fault: ExpireCredential) -> None:
        self._service = fault.service

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the process instance that uses the password."""
        return InjectionState(target.process_instance(self._service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Expire the password, close the service's database sessions and check that a login fails."""
        began_ns = target.monotonic_ns()
        await target.expire(self._service)
        return (
            replace(mark, took_effect_ns=began_ns) if await target.expired(self._service) else mark
        )

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the database rejected the account and whether it still does."""
        took_effect = mark.took_effect_ns > 0
        measured = (
            "the database rejects the service's password"
            if took_effect
            else "the service can log in"
        )
        present = took_effect and await target.expired(self._service)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Make the same password valid again."""
        await target.renew(self._service)
