"""Lets a platform run the walk's tests for its services that are not processes of this machine."""

from collections.abc import Sequence

from engine.observe.topology.model import Site
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.model import (
    Cause,
    ChangedFile,
    Denial,
    FirewallTest,
    NameTest,
    PathTest,
    Process,
    StepResult,
    WalkedService,
    not_checked,
)
from engine.observe.walk.read.system import LocalSystem


class FleetSystem(LocalSystem):
    """Tests local services on this machine, and asks the platform about each remote service.

    This machine's network, files and audit log say nothing about a remote service. A question that
    its platform cannot answer is therefore "not checked".
    """

    def _remote(self, name: str) -> WalkedService | None:
        service = self._services.get(name)
        return service if service is not None and service.is_remote else None

    def _connect(self, caller: str, address: Address) -> int | None:
        if remote := self._remote(caller):
            return self._platform(caller).connect(remote, address)
        return super()._connect(caller, address)

    def obstacle(self, service: str, target: Address) -> str:
        if self._remote(service):
            return f"{service} does not run on this machine, and its platform has no such test"
        return super().obstacle(service, target)

    def resolve(self, caller: str, host: str) -> tuple[str, ...] | None:
        if remote := self._remote(caller):
            return self._platform(caller).resolve(remote, host)
        return super().resolve(caller, host)

    def test_name(self, service: str, host: str) -> NameTest:
        if not self._remote(service):
            return super().test_name(service, host)
        if (found := self.resolve(service, host)) is None:
            return NameTest(StepResult.UNKNOWN, self.obstacle(service, Address(host)))
        return NameTest(StepResult.PASSED if found else StepResult.FAILED)

    def test_path(self, service: str, path: str, *, writes: bool) -> PathTest | None:
        if remote := self._remote(service):
            return self._platform(service).test_path(remote, path, writes=writes)
        return super().test_path(service, path, writes=writes)

    def firewall(self, caller: str, address: Address) -> Cause | None:
        if remote := self._remote(caller):
            return self._platform(caller).firewall(remote, address)
        return super().firewall(caller, address)

    def visitor_firewall(self, site: Site) -> FirewallTest:
        if self._remote(site.proxy):
            return FirewallTest(not_checked("firewall", self.obstacle(site.proxy, Address())))
        return super().visitor_firewall(site)

    def uptime_s(self, service: str) -> float:
        if remote := self._remote(service):
            return self._platform(service).uptime_s(remote)
        return super().uptime_s(service)

    def loaded_s(self, service: str) -> float:
        return self.uptime_s(service) if self._remote(service) else super().loaded_s(service)

    def changed_files(self, service: str, directories: Sequence[str] = ()) -> Sequence[ChangedFile]:
        return () if self._remote(service) else super().changed_files(service, directories)

    def denials(self, service: str) -> Sequence[Denial] | None:
        return None if self._remote(service) else super().denials(service)

    def holder(self, service: str, port: int) -> Process | None:
        return None if self._remote(service) else super().holder(service, port)
