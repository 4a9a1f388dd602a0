"""The collector that runs one multi-step flow."""

import hashlib
import ssl
import time
from contextlib import suppress
from pathlib import Path

import msgspec

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_text
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
)
from engine.observe.checks.synthetic import flows
from engine.observe.checks.synthetic.flows import HttpRequest, HttpResponse, StepError
from engine.observe.checks.synthetic.read.http import HttpSession
from engine.observe.checks.synthetic.settings import (
    FlowConfig,
    SecretConfig,
    StepConfig,
    duration_ms,
    origin_of,
)
from engine.observe.host import clock, files, identity
from engine.observe.host.http_exchange import client_context
from engine.observe.host.readings import reading

RETRY_DELAY_S = 5.0
"""The wait before a failed flow is repeated. A restart of a service usually ends within it."""
MAX_REDIRECTS = 8
MAX_SECRET_BYTES = 16 << 10


class FlowCollector(Collector):
    """Runs the steps of a flow with a new cookie jar, and once more if a step fails."""

    checks = (flows.FAILED.id,)

    def __init__(
        self,
        flow: FlowConfig,
        service: str,
        state_dir: Path | None,
        retry_delay_s: float = RETRY_DELAY_S,
    ) -> None:
        """Set up ``flow``. Its first success is recorded in ``state_dir``, to outlast a restart."""
        self.name = f"flow {flow.name}"
        self.service, self.subject = service, flow.name
        # A flow signs in and may write, so an incident does not make it run more often.
        self.interval_s = self.deep_interval_s = duration_ms("interval", flow.interval) / 1_000
        self._step_timeout_s = duration_ms("timeout", flow.timeout) / 1_000
        self.timeout_s = 2 * len(flow.step) * self._step_timeout_s + retry_delay_s + 10
        self._flow = flow
        self._retry_delay_s = retry_delay_s
        digest = hashlib.sha256(msgspec.json.encode((flow.url, flow.step))).hexdigest()[:32]
        self._marker = state_dir / f"flow-{digest}.succeeded" if state_dir else None
        self._has_succeeded = False
        self._tls: ssl.SSLContext | None = None

    def collect(self, context: CheckContext) -> CollectorResult:
        """Run the flow, and return a finding if it fails twice."""
        if self._run() is not None:
            clock.sleep(self._retry_delay_s)
            self._tls = None  # ca_file may have changed.
            if (failure := self._run()) is not None:
                is_recorded = self._marker is not None and files.exists(self._marker)
                has_succeeded = self._has_succeeded or is_recorded or context.once
                finding = flows.flow_finding(
                    self._flow, self.service, *failure, has_succeeded=has_succeeded
                )
                return CollectorResult((finding,))
        if self._marker is not None and not self._has_succeeded:
            with suppress(OSError):
                self._marker.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                self._marker.touch()
        self._has_succeeded = True
        return CollectorResult()

    @reading("test.flow", key=lambda self: self.name, classes=(CheckUnavailableError,))
    def _run(self) -> tuple[int, str] | None:
        """Run the flow's steps. Return the first failed step's number and the reason, or None if all succeed.

        The whole flow is one reading, so that no secret, cookie or response enters a recording.
        """
        flow, origin = self._flow, origin_of(self._flow.url)
        values = {name: _secret(name, it) for name, it in flow.secrets.items()}
        try:
            self._tls = self._tls or client_context(flow.ca_file, verify=flow.verify_tls)
        except OSError as error:
            raise CheckUnavailableError(
                f"ca_file {flow.ca_file} cannot be used ({error.strerror})",
                remedy="Correct the path.",
            ) from None
        addresses = {origin[1]: flow.connect_to} if origin and flow.connect_to else {}
        session = HttpSession(self._tls, addresses)
        for number, step in enumerate(flow.step, 1):
            try:
                response = self._fetch(session, step, flows.step_request(flow, step, values))
                values |= flows.evaluate_step(step, response, values)
            except StepError as error:
                return number, str(error)
        return None

    def _fetch(self, session: HttpSession, step: StepConfig, request: HttpRequest) -> HttpResponse:
        deadline_s = time.monotonic() + self._step_timeout_s
        for _ in range(MAX_REDIRECTS + 1):
            response = session.send(request, deadline_s)
            if (following := flows.redirected(step, request, response)) is None:
                return response
            request = following
        raise StepError("too many redirects")


def _secret(name: str, source: SecretConfig) -> str:
    try:
        if fetched := AWS_SECRETS.read(source.env):
            return fetched
    except Malformed as error:
        raise CheckUnavailableError(str(error), remedy="Check its entry in [secrets].") from None
    value = identity.own_variable(source.env)
    if source.file:
        path = Path(source.file)
        try:
            if files.status(path).st_mode & 0o077:
                raise CheckUnavailableError(
                    f"Other users can read {path}", remedy=f"Run: chmod 600 {path}"
                )
            value = read_bounded_text(path, MAX_SECRET_BYTES, "keep one value in it").rstrip("\n")
        except (OSError, Malformed) as error:
            raise CheckUnavailableError(
                f"The file for ${{{name}}} cannot be read: {error}", f"read access to {path}"
            ) from None
    if not value.strip():
        where = source.file or f"the variable {source.env}"
        raise CheckUnavailableError(f"${{{name}}} has no value", remedy=f"Put one in {where}.")
    return value
