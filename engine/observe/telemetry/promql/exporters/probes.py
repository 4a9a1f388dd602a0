"""The checks that the Blackbox exporter feeds. A probe is about its target, not the prober. No I/O."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from urllib.parse import urlsplit

from msgspec.structs import replace

from engine.core.redaction import redact_output
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.synthetic import certificates, probes
from engine.observe.checks.synthetic.certificates import (
    DAY_MS,
    Certificate,
    ServedChain,
    TlsEndpoint,
)
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels, Sample
from engine.observe.telemetry.promql.exporters.base import (
    ExporterChecks,
    FleetView,
    ObjectReading,
    formula,
    readings_by,
)
from engine.observe.telemetry.promql.naming import first_value, host_of

FAILING_MS = 60_000
ASSUMED_LIFETIME_MS = 90 * DAY_MS
"""The exporter reports only the expiry. This lifetime is assumed until a renewal shows the real one."""
MAX_TARGETS = 10_000
MAX_EXPIRY_S = 1e11
"""A later date cannot be formatted."""
TARGET = ("target", "url", "instance")


@dataclass
class _TargetHistory:
    has_succeeded: bool = False
    expiry_ms: int = 0
    """The last known expiry. The exporter stops reporting it when the handshake fails."""
    lifetime_ms: int = ASSUMED_LIFETIME_MS
    was_far_off: bool = False
    """Whether the expiry was ever far enough away to rule out a short-lived certificate."""


def probe_target(row: Labels) -> str:
    """Return the address that a probe tests, or an empty string if only the prober's address is known."""
    values = [row[it] for it in TARGET if it in row]
    target = next((it for it in values if "://" in it), first_value(row, TARGET))
    return "" if target.endswith(":9115") else target


class ProbeChecks(ExporterChecks):
    """The results of probes, and the certificates that they have seen."""

    name = "blackbox_exporter"
    anchors = ("probe_success",)
    checks = (probes.FAILED, *certificates.CHECKS)

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._histories: dict[str, _TargetHistory] = {}
        self._lasting = LastingFindings(FAILING_MS, FAILING_MS)

    def signals(self) -> dict[str, str]:
        """Return the signals of all targets. A target fails only if all its probers fail."""
        keys = (*TARGET, "service", "app", *labels.ENVIRONMENT)
        inventory = self.fleet.inventory
        by = inventory.syntax.listed(inventory.present(self.anchors, keys))
        success = self._last(by, "probe_success")
        return {
            "success": success,
            "status": formula("{} and {} == 0", self._last(by, "probe_http_status_code"), success),
            "expiry": self._last(by, "probe_ssl_earliest_cert_expiry"),
        }

    def evaluate(self, samples: Sequence[Sample], now_ms: int) -> Iterator[CheckFinding]:
        """Yield the findings of all targets."""
        if len(self._histories) > MAX_TARGETS:
            self._histories.clear()
        failures, chains = list[CheckFinding](), list[CheckFinding]()
        kept = (it for it in samples if not self.fleet.namer.objection(it.labels))
        for target, reading in readings_by(kept, probe_target).items():
            if not target or "success" not in reading.values:
                continue
            history = self._histories.setdefault(target, _TargetHistory())
            history.has_succeeded |= reading.values["success"] > 0
            if not reading.values["success"]:
                failures.append(self._failure(target, reading, history))
            chains += self._certificate_findings(target, reading, history, now_ms)
        yield from self._lasting.apply(failures, now_ms, once=False)
        yield from {it.identity: it for it in chains}.values()

    def _service(self, target: str, row: Labels) -> str:
        namer = self.fleet.namer
        given = (namer.target(it) for it in (target, row.get("service", ""), row.get("app", "")))
        return next(filter(None, given), "") or namer.entry_for(host_of(target))

    def _failure(
        self, target: str, reading: ObjectReading, history: _TargetHistory
    ) -> CheckFinding:
        service, status = self._service(target, reading.labels), reading.values.get("status", 0)
        is_outage = history.has_succeeded and (service or self.fleet.entries)
        shown = redact_output(target)
        return CheckFinding(
            check=probes.FAILED.id,
            severity=FindingSeverity.CRITICAL if is_outage else FindingSeverity.WARNING,
            object=CheckedObject("target", shown),
            service=service,
            summary=f"The probe of {shown} fails{f' with HTTP {status:.0f}' if status else ''}.",
            next_command=shlex.join(("curl", "-sSI", "--", shown)) if "://" in shown else "",
        )

    def _certificate_findings(
        self, target: str, reading: ObjectReading, history: _TargetHistory, now_ms: int
    ) -> Iterator[CheckFinding]:
        if 0 < (expiry_s := reading.values.get("expiry", 0)) < MAX_EXPIRY_S:
            if 0 < history.expiry_ms < int(1_000 * expiry_s):
                history.lifetime_ms = int(1_000 * expiry_s) - now_ms
            history.expiry_ms = int(1_000 * expiry_s)
            history.was_far_off |= history.expiry_ms - now_ms > certificates.MAX_CRITICAL_MS
        elif reading.values["success"]:
            history.expiry_ms = 0
        if not history.expiry_ms or history.expiry_ms - now_ms > certificates.MAX_WARNING_MS:
            return
        host = host_of(target)
        leaf = Certificate(
            name=host,
            subject=host,
            issuer="",
            not_before_ms=history.expiry_ms - history.lifetime_ms,
            not_after_ms=history.expiry_ms,
        )
        served = ServedChain(
            endpoint=TlsEndpoint(host=host, port=_port(target), server_name=host),
            chain=(leaf,),
            service=self._service(target, reading.labels),
            has_users=True,
        )
        for it in certificates.certificate_findings([served], now_ms):
            is_sure = history.was_far_off or it.check == certificates.EXPIRED.id
            severity = it.severity if is_sure else min(it.severity, FindingSeverity.WARNING)
            yield replace(it, severity=severity, details=())


def _port(target: str) -> int:
    try:
        return urlsplit(target if "://" in target else f"//{target}").port or 443
    except ValueError:
        return 443
