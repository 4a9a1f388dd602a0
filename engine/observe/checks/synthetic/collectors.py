"""Creates the collectors of certificates, flows and heartbeats."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.synthetic.certificates import TlsEndpoint
from engine.observe.checks.synthetic.read.certificates import CertificateCollector
from engine.observe.checks.synthetic.read.flows import FlowCollector
from engine.observe.checks.synthetic.read.heartbeats import JobFileCollector, PingCollector
from engine.observe.checks.synthetic.settings import (
    CertificateConfig,
    FlowConfig,
    HeartbeatConfig,
    origin_of,
)
from engine.observe.topology.proxy.model import host_names

STATE_DIRECTORY = "synthetic"
"""The name of the state directory in the actuator's directory."""


class SyntheticSettings(Protocol):
    """The part of the ``[checks]`` section that the synthetic checks read."""

    @property
    def certificate(self) -> Sequence[CertificateConfig]: ...
    @property
    def flow(self) -> Sequence[FlowConfig]: ...
    @property
    def heartbeat(self) -> Sequence[HeartbeatConfig]: ...
    @property
    def heartbeat_listen(self) -> str: ...


class SyntheticInputs(msgspec.Struct, frozen=True, kw_only=True):
    """What the synthetic checks need from outside the ``[checks]`` section."""

    state_dir: Path | None = None
    """The directory for pings and first successes. Without it, no pings are received."""
    entry_service: str = ""
    """The user-facing service."""
    probe_url: str = ""
    probe_host: str = ""
    probe_ca_file: str = ""
    health_hosts: dict[str, str] = {}
    """By service: the host name that is sent with its health check."""


def synthetic_collectors(
    services: Sequence[ServiceTarget], config: SyntheticSettings, inputs: SyntheticInputs
) -> Iterator[Collector]:
    """Yield the collector of certificates, and those of the configured flows and heartbeats."""
    urls = [(it.health_url, inputs.health_hosts.get(it.name, ""), it.name) for it in services]
    listed = (
        _endpoint(f"https://{it.address.removeprefix('https://')}", it.host, it.service)
        for it in config.certificate
    )
    yield CertificateCollector(
        [
            *filter(None, (_endpoint(*it) for it in urls if it[0].startswith("https://"))),
            *(
                msgspec.structs.replace(it, is_site=bool(host_names([it.server_name])))
                for it in listed
                if it
            ),
        ],
        _endpoint(inputs.probe_url, inputs.probe_host, inputs.entry_service, inputs.probe_ca_file),
        is_site_tls=inputs.probe_url.startswith("https://"),
    )
    for flow in config.flow:
        yield FlowCollector(flow, flow.service or inputs.entry_service, inputs.state_dir)
    yield from (JobFileCollector(it) for it in config.heartbeat if it.files)
    if inputs.state_dir and (jobs := [it for it in config.heartbeat if not it.files]):
        yield PingCollector(jobs, config.heartbeat_listen, inputs.state_dir)


def _endpoint(url: str, name: str, service: str, ca_file: str = "") -> TlsEndpoint | None:
    if (origin := origin_of(url)) is None:
        return None
    _, host, port = origin
    name = name.partition(":")[0].lower() or host
    return TlsEndpoint(host=host, port=port, server_name=name, service=service, ca_file=ca_file)
