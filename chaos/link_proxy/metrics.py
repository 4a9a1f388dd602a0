"""The metrics of each link in the fleet, and their Prometheus text format."""

from collections.abc import Callable, Iterable, Sequence

from chaos.fleet.exposition import Histogram, format_page, format_sample
from chaos.link_proxy.exchange import LinkFailureReason, LinkRequestResult


class ProxiedLink:
    """One caller-to-callee link: its counters and the callee's ports."""

    def __init__(
        self,
        caller: str,
        callee: str,
        port: int,
        *,
        http: bool,
        ports: Callable[[], Sequence[int]] = tuple,
    ) -> None:
        """Track the link from ``caller`` to ``callee``, which listens on ``port``.

        If the callee has several instances, ``ports`` returns the ports of those in rotation.
        """
        self._ports = ports
        self._rotation_index = 0
        self.labels = {"caller": caller, "callee": callee}
        self.port = port
        self.http = http
        self.latency = Histogram()
        self.requests = 0
        self.failures = dict.fromkeys(LinkFailureReason, 0)
        self.connections = 0
        self.connect_failures = 0
        self.request_bytes = 0
        self.bytes_answered = 0

    def next_port(self) -> int:
        """Return the callee's port for the next request, in round-robin order."""
        ports = self._ports() or (self.port,)
        self._rotation_index += 1
        return ports[self._rotation_index % len(ports)]

    def count(self, findings: Iterable[LinkRequestResult]) -> None:
        """Add finished requests to this link's request and latency counters."""
        for finding in findings:
            self.requests += 1
            self.latency.observe(finding.seconds)
            if finding.failure is not None:
                self.failures[finding.failure] += 1


def format_link_metrics(links: Iterable[ProxiedLink]) -> str:
    """Return the counters of all links as Prometheus text."""
    links = tuple(links)
    http = [link for link in links if link.http]
    latency = "link_latency_seconds"

    def counted(
        name: str, of: list[ProxiedLink], value: Callable[[ProxiedLink], int]
    ) -> tuple[str, str, list[str]]:
        return name, "counter", [format_sample(name, link.labels, value(link)) for link in of]

    every = list(links)
    reasons = "link_failures_total"
    return format_page(
        (
            counted("link_requests_total", http, lambda link: link.requests),
            counted("link_errors_total", http, lambda link: sum(link.failures.values())),
            (
                reasons,
                "counter",
                [
                    format_sample(reasons, {**link.labels, "reason": failure.value}, count)
                    for link in http
                    for failure, count in link.failures.items()
                ],
            ),
            (
                latency,
                "histogram",
                [line for link in http for line in link.latency.lines(latency, link.labels)],
            ),
            counted("link_connections_total", every, lambda link: link.connections),
            counted("link_connect_failures_total", every, lambda link: link.connect_failures),
            counted("link_asked_bytes_total", every, lambda link: link.request_bytes),
            counted("link_answered_bytes_total", every, lambda link: link.bytes_answered),
        )
    )
