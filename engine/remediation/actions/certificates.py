"""The handlers that make a service serve a valid certificate: by a reload, or by certbot and a reload."""

import asyncio
import os
from collections.abc import Awaitable, Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.types import ChangeKind, InstanceId, ReloadService, RenewCertificate
from engine.observe.changes.read.files import FileReader
from engine.observe.checks.collector import ServiceFiles, ServiceTarget
from engine.observe.checks.fix_readings import CertificateSource
from engine.observe.checks.synthetic.certificates import Certificate
from engine.observe.checks.synthetic.read import tls
from engine.observe.checks.synthetic.read.certificate_files import (
    Replacement,
    find_replacement,
    renewal_command,
)
from engine.observe.checks.synthetic.read.certificates import CertificateCollector
from engine.observe.host.users import parse_user
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.actions.reloading import Reload
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.restore.files import FileRestore, directory_for_copies

MAX_RELOADS, RELOAD_PERIOD_MS = 3, 3_600_000
RENEWAL_PERIOD_MS = 86_400_000
"""A certificate is renewed at most once in this period, because authorities limit their rates."""
RENEWAL_TIMEOUT_S = 300.0


class FreshReading(NamedTuple):
    """A service's processes and files as they are now."""

    target: ServiceTarget
    files: ServiceFiles
    process_instance: InstanceId | None


class CertificateAccess(NamedTuple):
    """What the two handlers need from this machine."""

    collector: Callable[[], CertificateCollector | None]
    read: Callable[[str], Awaitable[FreshReading]]
    """Reads a service again. It raises ``ActionRefusedError`` if that is not possible."""
    bindings: Mapping[str, LocalBinding]
    directory: Path
    """The directory for the log of the actions and for replaced files."""
    clock: Clock

    def open_log(self) -> ActionLog:
        """Return the log of reloads and renewals."""
        return ActionLog(self.directory / "certificate-actions.jsonl", self.clock)

    def known(self, service: str) -> list[Replacement]:
        """Return the fixes that the last check has found for ``service``."""
        collector = self.collector()
        remedies = collector.remedies if collector else {}
        return [it for (name, _), it in remedies.items() if name == service]

    async def confirm(
        self, service: str, known: Replacement
    ) -> tuple[Replacement | None, Reload, InstanceId | None]:
        """Read the files again, and return the fix that they allow now, the reload and the process."""
        if service not in self.bindings:
            raise ActionRefusedError("no resource is configured for the service on this machine")
        target, files, process_instance = await self.read(service)
        remedy = await asyncio.to_thread(
            find_replacement, known.served, known.earlier, target, files, self.clock.unix_ms()
        )
        return remedy, Reload(self.bindings[service], target, files), process_instance

    async def served(self, service: str) -> list[tuple[Certificate, ...]]:
        """Return the chain that each endpoint of ``service`` presents in a new handshake."""
        collector, now_ms = self.collector(), self.clock.unix_ms()
        if collector is None:
            return []
        collector.read_again(service, now_ms)
        endpoints = [it.endpoint for it in collector.served if it.service == service]
        results = await asyncio.gather(
            *(asyncio.to_thread(tls.read_chain, it, now_ms) for it in endpoints),
            return_exceptions=True,
        )
        return [it[0] for it in results if not isinstance(it, BaseException)]


class ReloadServiceHandler(ActionHandler[ReloadService]):
    """Reloads a service so that it serves a valid certificate."""

    def __init__(self, access: CertificateAccess) -> None:
        self._access = access
        self._log = access.open_log()

    async def dry_run(self, action: ReloadService) -> tuple[str, ...]:
        """Check the certificate, its key, the service's configuration and the limit."""
        remedy, reload = await self._plan(action)
        if remedy.fix.source is CertificateSource.EARLIER:
            # The configuration is tested once the file is in place.
            return _put_back(
                action.service, remedy, reload.files
            ).dry_run(), f"reload {action.service}"
        await reload.check()
        return (f"reload {action.service}",)

    async def apply(self, action: ReloadService, context: ActionContext) -> str:
        """Put back the earlier certificate if the plan needs it, test the configuration and reload."""
        access = self._access
        remedy, reload = await self._plan(action)
        with ExitStack() as reversal:
            if remedy.fix.source is CertificateSource.EARLIER:
                restore = _put_back(action.service, remedy, reload.files)
                context.begin()
                reversal.callback(restore.reverse)
                restore.apply(
                    directory_for_copies(access.directory / "replaced", context.action_id)
                )
            await reload.check()
            self._log.record(_reloads(action), context.action_id)
            reversal.pop_all()
        context.begin()
        return await reload.apply(context)

    async def verify(self, action: ReloadService) -> str:
        """Check by a TLS handshake that the service presents the valid certificate."""
        served = await self._access.served(action.service)
        if any(it[0].fingerprint == action.certificate for it in served):
            return ""
        return "the service does not present the valid certificate after the reload"

    async def _plan(self, action: ReloadService) -> tuple[Replacement, Reload]:
        access = self._access
        if self._log.is_reached(_reloads(action), MAX_RELOADS, RELOAD_PERIOD_MS):
            raise ActionRefusedError(
                f"the service was already reloaded {MAX_RELOADS} times in an hour"
            )
        for known in access.known(action.service):
            if known.fix.replacement != action.certificate:
                continue
            remedy, reload, process_instance = await access.confirm(action.service, known)
            if process_instance != action.process_instance:
                raise ActionRefusedError("the service has restarted since the plan was made")
            if remedy is not None and remedy.fix == known.fix:
                return remedy, reload
        raise ActionRefusedError("the certificate or its key has changed since the plan was made")


class RenewCertificateHandler(ActionHandler[RenewCertificate]):
    """Has certbot renew a certificate that it already manages, and then reloads the service."""

    timeout_s = RENEWAL_TIMEOUT_S + 240.0

    def __init__(self, access: CertificateAccess) -> None:
        self._access = access
        self._log = access.open_log()
        self._one_renewal = asyncio.Lock()
        """certbot refuses to run twice at the same time."""

    async def dry_run(self, action: RenewCertificate) -> tuple[str, ...]:
        """Check that certbot manages the certificate, the limit, and that the service can reload."""
        remedy = await self._plan(action)
        return " ".join(renewal_command(remedy.lineage)), f"reload {action.service}"

    async def apply(self, action: RenewCertificate, context: ActionContext) -> str:
        """Run certbot, check the new certificate, and reload unless a hook of certbot has done so."""
        access = self._access
        async with self._one_renewal:
            known = await self._plan(action)
            # A failed attempt counts towards the authority's limits too.
            if not self._log.record(_renewals(known), context.action_id):
                raise ActionRefusedError("the renewal cannot be recorded. Free some disk space")
            context.begin()
            result = await tools.run(
                renewal_command(known.lineage), RENEWAL_TIMEOUT_S, context.begun
            )
        if result.code:
            return f"certbot failed with exit code {result.code}. See /var/log/letsencrypt/letsencrypt.log"
        if not await self.verify(action):
            return ""
        try:
            remedy, reload, _ = await access.confirm(action.service, known)
            if remedy is None or remedy.fix.source is not CertificateSource.DISK:
                return "certbot has run, but the service's files have no valid new certificate"
            await reload.check()
            return await reload.apply(context)
        except ActionRefusedError as error:
            return f"certbot has run, but {error}"

    async def verify(self, action: RenewCertificate) -> str:
        """Check by a TLS handshake that the service no longer presents the old certificate."""
        served = await self._access.served(action.service)
        if served and all(it[0].fingerprint != action.certificate for it in served):
            return ""
        return "the service does not present a new certificate after the renewal"

    async def _plan(self, action: RenewCertificate) -> Replacement:
        access = self._access
        for known in access.known(action.service):
            if known.fix.served != action.certificate:
                continue
            remedy, reload, _ = await access.confirm(action.service, known)
            if remedy is None or remedy.fix.source is not CertificateSource.CERTBOT:
                break
            if self._log.is_reached(_renewals(remedy), 1, RENEWAL_PERIOD_MS):
                raise ActionRefusedError(
                    "certbot has already run for this certificate within a day. See /var/log/letsencrypt/letsencrypt.log"
                )
            await reload.check()  # certbot's own hooks may reload the service.
            return remedy
        raise ActionRefusedError("certbot does not manage the certificate that the service has now")


def _renewals(remedy: Replacement) -> str:
    return f"renew {os.fsencode(remedy.lineage).decode(errors='replace')}"


def _reloads(action: ReloadService) -> str:
    return f"reload {action.service}"


def _put_back(service: str, remedy: Replacement, files: ServiceFiles) -> FileRestore:
    """Return the restoration of the earlier chain, with the owner and the mode of the current file."""
    user = parse_user(dict(files.chosen_by).get(remedy.path, ""))
    current = FileReader().part(service, ChangeKind.CERTIFICATE, remedy.path, chosen_by=user)
    if not current.restore:
        raise ActionRefusedError(f"{remedy.path} cannot be replaced safely")
    content = "".join(it.pem for it in remedy.earlier).encode()
    return FileRestore(PartChange(current, replace(current, content=content)))
