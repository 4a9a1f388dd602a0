"""The collector of Postfix's mail queue and deliveries."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from engine.integrations.postfix.checks import BOUNCES, QUEUE
from engine.integrations.postfix.deliveries import KEPT_MS, MailLog, bounce_finding, with_later
from engine.integrations.postfix.queue import Spool, queue_finding, queue_health
from engine.integrations.postfix.read import find_masters, read_mail_log, read_spool
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceTarget,
)
from engine.observe.checks.model import CheckFinding
from engine.observe.host.readings import NotRecordedError
from engine.observe.topology.health import WorkHealth
from engine.observe.walk.model import WalkedService
from engine.observe.work.read.consumers import DescribingCollector

LOG_DELAY_MS = 5_000
"""How long a line may need to reach the log."""
RECENT_ERROR_MS = 3_600_000
IDLE_READING_MS = 300_000
"""A rejected message never enters the queue, so the log of an idle queue is read this often."""


class QueueCollector(DescribingCollector):
    """Reads the queue of each instance of Postfix in one service, and that service's mail log."""

    checks = (QUEUE.id, BOUNCES.id)
    interval_s, deep_interval_s = 30.0, 20.0
    is_expensive = True

    def __init__(self, service: str) -> None:
        self.name, self.service = f"mail queue of {service}", service
        self._described = WalkedService(name=service)
        self._log, self._log_ms = MailLog(), 0

    def prepare(self) -> None:
        """Take the service's unit or container, which has its output."""
        known = self.services() if self.services else ()
        self._described = next((it for it in known if it.name == self.service), self._described)

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return a finding for each queue in which mail waits, and one if mail is lost."""
        target, now_ms = context.service(self.service), context.now_ms
        if target is None or not (masters := find_masters(target, context.services)):
            raise CheckUnavailableError(f"Postfix does not run in {self.service}.")
        spools = [self._read(pid) for pid, _ in masters]
        self._read_log(masters[0][0], spools, now_ms)
        log, command = self._log, self._described.log_command
        bounced = bounce_finding(log.deliveries, self.service, spools[0].relay, command, now_ms)
        error = log.error if now_ms - log.error_ms < RECENT_ERROR_MS else ""
        findings, work = list[CheckFinding | None]([bounced]), list[WorkHealth]()
        for spool, (_, container) in zip(spools, masters, strict=True):
            findings.append(queue_finding(spool, self.service, container, error, now_ms))
            own = list(filter(None, (findings[-1], bounced)))
            work.append(queue_health(spool, self.service, own, self._doubt(spool, bounced, now_ms)))
        return CollectorResult(tuple(filter(None, findings)), work=tuple(work))

    def _read_log(self, pid: int, spools: Sequence[Spool], now_ms: int) -> None:
        """Read the new lines, at once if mail has moved or has yet to be picked up."""
        since_ms = min(max(self._log_ms - LOG_DELAY_MS, now_ms - KEPT_MS), now_ms)
        later = MailLog()
        if now_ms - since_ms > IDLE_READING_MS or any(
            it.passed_ms > since_ms or it.lengths["maildrop"] + it.lengths["incoming"]
            for it in spools
        ):
            with suppress(NotRecordedError):
                later = read_mail_log(self._described, pid, spools[0].log_file, since_ms)
            self._log_ms = now_ms
        self._log = with_later(self._log, later, now_ms)

    def _doubt(self, spool: Spool, bounced: CheckFinding | None, now_ms: int) -> str:
        """Return why the mail that has left a queue is not known to be delivered."""
        if bounced and not any(it.is_sent and it.address for it in self._log.deliveries):
            return bounced.summary
        is_unseen = now_ms - spool.passed_ms < KEPT_MS and not self._log.is_found
        return "deliveries not checked: its log was not found" if is_unseen else ""

    def _read(self, pid: int) -> Spool:
        try:
            return read_spool(pid)
        except OSError as error:
            raise CheckUnavailableError(
                f"The mail queue of {self.service} cannot be read: {error}.",
                QUEUE.permission if isinstance(error, PermissionError) else "",
            ) from None


def queue_collectors(services: Sequence[ServiceTarget]) -> Iterator[Collector]:
    """Yield a collector for each service that runs Postfix now."""
    for it in services:
        if not it.is_job and find_masters(it, services):
            yield QueueCollector(it.name)


COLLECTORS = queue_collectors
