"""The settings of certificates, flows and heartbeats. No I/O."""

import re
from collections.abc import Sequence
from typing import Any
from urllib.parse import urljoin, urlsplit

import msgspec

from engine.core.codec import Malformed
from engine.core.net.host_names import is_address
from engine.core.quantities import parse_duration_s
from engine.observe.checks.synthetic.expectation import BodyExpectation
from engine.observe.checks.synthetic.placeholders import names_in

MAX_ENTRIES = 32
"""Maximum number of flows, of heartbeats and of configured certificates."""
MAX_STEPS = 20
MIN_FLOW_INTERVAL_S = 5
MIN_CRITICAL_AFTER_MS = 600_000
METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
NEVER = "never"
_HOUR_MS = 3_600_000
_PORTS = {"http": 80, "https": 443}


def duration_ms(key: str, text: str) -> int:
    """Return the length of the duration setting ``key``, or raise a ``ValueError`` that names it."""
    try:
        if seconds := parse_duration_s(text):
            return 1_000 * seconds
    except Malformed:
        pass
    raise ValueError(f"{key}: {text!r} is not a duration above zero. Use one like 30s, 15m or 1d")


def origin_of(url: str) -> tuple[str, str, int] | None:
    """Return the scheme, host and port of an HTTP or HTTPS URL, or None if it is not one."""
    try:
        parts = urlsplit(url)
        host, port = (parts.hostname or "").encode("idna").decode(), parts.port
    except ValueError:
        return None
    if parts.scheme not in _PORTS or not re.fullmatch(r"[\w.:-]+", host):
        return None
    return parts.scheme, host, port or _PORTS[parts.scheme]


def host_and_port(key: str, address: str) -> tuple[str, int]:
    """Split ``HOST:PORT``, with 443 as the default port, or raise a ``ValueError`` that names ``key``."""
    origin = origin_of(address if address.startswith("https://") else f"https://{address}")
    if origin is None or "://" in address.removeprefix("https://"):
        raise ValueError(f"{key}: {address!r} is not a host and a port. Use the form HOST:PORT")
    return origin[1:]


def require_distinct(key: str, names: Sequence[str]) -> None:
    """Raise a ``ValueError`` if the list ``key`` has too many entries or repeats a name."""
    if len(names) > MAX_ENTRIES:
        raise ValueError(f"{key}: {len(names)} entries are listed. Keep at most {MAX_ENTRIES}")
    for name in names:
        if names.count(name) > 1:
            raise ValueError(f"{key}: {name!r} is listed twice. Rename or remove one")


def require_name(name: str) -> None:
    if not name.strip() or not name.isprintable() or len(name) > 64:
        raise ValueError(f"name: {name!r} is not a name. Use 1 to 64 printable characters")


def _require_absolute(key: str, path: str) -> None:
    if path and (not path.startswith("/") or "\0" in path):
        raise ValueError(f"{key}: {path!r} is not an absolute path. Begin it with a slash")


class CertificateConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A TLS server whose certificates are checked in addition to those that are found automatically."""

    address: str
    """``HOST`` or ``HOST:PORT`` of a server that begins with a TLS handshake. The default port is 443."""
    host: str = ""
    """The host name to request (SNI), if it differs from the one in ``address``."""
    service: str = ""
    """The service that presents the certificate."""

    def __post_init__(self) -> None:
        """Validate the address and the host name."""
        host_and_port("address", self.address)
        if self.host:
            host_and_port("host", self.host)


class SecretConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The source of a secret that a flow sends."""

    file: str = ""
    """The absolute path of a 0600 file that holds the secret."""
    env: str = ""
    """The environment variable that holds the secret, as an alternative to ``file``."""

    def __post_init__(self) -> None:
        """Require exactly one source."""
        if bool(self.file) == bool(self.env):
            raise ValueError("set either file or env, but not both")
        _require_absolute("file", self.file)


class CaptureConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The place in a response from which a value is taken for later steps."""

    input: str = ""
    """The name of an HTML ``input`` or ``meta`` element, such as ``csrf_token``."""
    json: str = ""
    """A path in the JSON body, such as ``data.token``."""
    header: str = ""
    """The name of a response header."""
    cookie: str = ""
    """The name of a cookie."""
    regex: str = ""
    """A regular expression with one group, which is searched for in the body."""

    def __post_init__(self) -> None:
        """Require exactly one source for the captured value, and check that any regular expression is valid."""
        if sum(map(bool, msgspec.structs.astuple(self))) != 1:
            raise ValueError("set exactly one of input, json, header, cookie and regex")
        try:
            groups = re.compile(self.regex or "()").groups
        except re.error as error:
            raise ValueError(f"regex: {self.regex!r} is invalid ({error}). Correct it") from None
        if groups != 1:
            raise ValueError(f"regex: {self.regex!r} needs one group. Put the value in parentheses")


class StepConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One request of a flow. ``${name}`` stands for a secret or for a value from an earlier step."""

    url: str
    """A path below the flow's ``url``, or a complete URL."""
    name: str = ""
    """The step's name in notifications."""
    method: str = ""
    """The HTTP method. Defaults to POST if the step has a body, and otherwise to GET."""
    headers: dict[str, str] = {}
    """Additional request headers."""
    form: dict[str, str] | None = None
    """The fields to send as a form."""
    json: Any = None
    """The value to send as a JSON body."""
    status: int | tuple[int, ...] = ()
    """The expected status, or a list. Defaults to any 2xx. An expected redirect is not followed."""
    expect: BodyExpectation | None = None
    """What the response must contain."""
    capture: dict[str, CaptureConfig] = {}
    """The values to extract from the response for use in later steps, keyed by name."""

    def __post_init__(self) -> None:
        """Validate the method, the body, the headers and the status."""
        if self.verb not in METHODS:
            raise ValueError(f"method: {self.method!r} is unknown. Use one of {', '.join(METHODS)}")
        if self.form is not None and self.json is not None:
            raise ValueError("set either form or json, but not both")
        for name, value in self.headers.items():
            if not re.fullmatch(r"[\w-]+", name, re.ASCII) or not value.isprintable():
                raise ValueError(f"headers: {name!r} is not a valid header. Write it on one line")
        if not all(100 <= it <= 599 for it in self.statuses):
            raise ValueError(f"status: {self.status} is not an HTTP status. Use one like 200")

    @property
    def verb(self) -> str:
        """The HTTP method, with its default applied."""
        return self.method.upper() or ("GET" if self.form is self.json is None else "POST")

    @property
    def statuses(self) -> tuple[int, ...]:
        """The expected statuses. Empty for any 2xx status."""
        return (self.status,) if isinstance(self.status, int) else self.status


class FlowConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A sequence of requests that share cookies, such as signing in and opening a page."""

    name: str
    """The flow's name in notifications."""
    url: str
    """The site that the paths of the steps refer to, such as ``https://shop.example.org``."""
    step: tuple[StepConfig, ...] = ()
    """The requests, in order."""
    service: str = ""
    """The service that a failure is reported for. Defaults to the user-facing service."""
    interval: str = "1m"
    """The time between runs."""
    timeout: str = "10s"
    """The time limit of each step, including its redirects."""
    secrets: dict[str, SecretConfig] = {}
    """The secrets, such as passwords, that the flow's steps insert with ``${name}``, keyed by name."""
    connect_to: str = ""
    """An IP address to connect to in place of the host in ``url``."""
    ca_file: str = ""
    """The absolute path of a PEM file with a private certificate authority to trust."""
    verify_tls: bool = True
    """Whether to verify the server's TLS certificate. If false, any certificate is accepted."""

    def __post_init__(self) -> None:
        """Validate the flow, and require that each placeholder has a value when its step runs."""
        require_name(self.name)
        _require_absolute("ca_file", self.ca_file)
        _require_url("url", self.url, "")
        duration_ms("timeout", self.timeout)
        if duration_ms("interval", self.interval) < 1_000 * MIN_FLOW_INTERVAL_S:
            raise ValueError(f"interval: {self.interval} is too short. Use 5s or more")
        if self.connect_to and not is_address(self.connect_to):
            raise ValueError(
                f"connect_to: {self.connect_to!r} is not an IP address. Use one like 127.0.0.1"
            )
        if not 1 <= len(self.step) <= MAX_STEPS:
            raise ValueError(
                f"step: the flow has {len(self.step)} steps. Give it 1 to {MAX_STEPS} [[checks.flow.step]] tables"
            )
        known = set(self.secrets)
        for number, step in enumerate(self.step, 1):
            _require_url(f"url of step {number}", self.url, step.url)
            sent = msgspec.json.encode((step.url, step.headers, step.form, step.json, step.expect))
            for name in sorted(names_in(sent.decode()) - known):
                raise ValueError(
                    f"step {number}: ${{{name}}} has no value. Add {name} to secrets, or capture it in an earlier step"
                )
            known |= step.capture.keys()


def _require_url(key: str, base: str, path: str) -> None:
    try:
        url = urljoin(base, path)
    except ValueError:
        url = ""
    if origin_of(url) is None:
        raise ValueError(
            f"{key} is not an HTTP URL with a fixed host. Use one like https://example.org/"
        )
    if "@" in urlsplit(url).netloc:
        raise ValueError(f"{key} contains credentials. Send them in a header, from secrets")


class HeartbeatConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A scheduled job, which either requests its heartbeat URL or writes a file."""

    name: str
    """The job's name. Renaming the job changes its heartbeat URL."""
    period: str
    """The longest regular time between two runs, such as ``1d``."""
    grace: str = ""
    """How late the job may be, and how long it may run after ``/start``. Defaults to ``period``, at most 1h."""
    critical_after: str = ""
    """How long after ``grace`` has passed a late job's finding becomes critical, or ``never``.

    Defaults to ``period``, but at least 10m.
    """
    service: str = ""
    """The service that the job belongs to."""
    files: str = ""
    """A pattern for the job's output files, such as ``/var/backups/db-*.gz``.

    If set, the newest file's age is checked instead of heartbeat pings.
    """
    min_bytes: int = 1
    """The minimum size, in bytes, for an output file to count as a successful run of the job."""

    def __post_init__(self) -> None:
        """Validate the name, the durations and the pattern."""
        require_name(self.name)
        _require_absolute("files", self.files)
        _ = self.period_ms, self.grace_ms, self.critical_after_ms
        if "**" in self.files:
            raise ValueError("files: ** is not supported. Use one * for each directory level")

    @property
    def period_ms(self) -> int:
        """The longest regular time between two runs."""
        return duration_ms("period", self.period)

    @property
    def grace_ms(self) -> int:
        """The grace time, with its default applied."""
        return duration_ms("grace", self.grace) if self.grace else min(self.period_ms, _HOUR_MS)

    @property
    def critical_after_ms(self) -> int | None:
        """The time from the end of the grace time until the job is critical. None for never."""
        if not self.critical_after:
            return max(self.period_ms, MIN_CRITICAL_AFTER_MS)
        if self.critical_after == NEVER:
            return None
        return duration_ms("critical_after", self.critical_after)
