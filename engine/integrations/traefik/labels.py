"""Converts the labels of containers to Traefik's dynamic configuration. No I/O."""

import re
from collections.abc import Iterator, Sequence

from engine.topology.proxy.directives import Container, Directive
from engine.topology.proxy.documents import parse_keys

_LABEL_CONSTRAINT = re.compile(r"Label\(`([^`]*)`, *`([^`]*)`\)")
_NAME_TEMPLATE = re.compile(r'\{\{ *(?:(?:normalize )?\.Name|index \.Labels "([^"]*)") *\}\}')


def label_config(containers: Sequence[Container], provider: Directive) -> Iterator[Directive]:
    """Yield the configuration of each exposed container, as a file would state it."""
    running = {_service_name(it) for it in containers if it.addresses}
    constraint = _LABEL_CONSTRAINT.fullmatch(provider.value("constraints"))
    for it in containers:
        labels = {
            key.lower()[8:]: value
            for key, value in it.labels.items()
            if key.lower().startswith("traefik.")
        }
        is_exposed = labels.get("enable", provider.value("exposedbydefault")).lower() != "false"
        is_chosen = not constraint or it.labels.get(constraint[1]) == constraint[2]
        is_leftover = not it.addresses and (not labels or _service_name(it) in running)
        if is_exposed and is_chosen and not is_leftover:
            yield parse_keys((*_implied(it, parse_keys(labels.items()), provider), *labels.items()))


def _service_name(container: Container) -> str:
    parts = [container.labels.get(f"com.docker.compose.{it}", "") for it in ("service", "project")]
    return re.sub(r"[\W_]+", "-", "-".join(parts) if all(parts) else container.name)


def _implied(
    container: Container, labels: Directive, provider: Directive
) -> Iterator[tuple[str, str]]:
    """Yield the servers, and the router and the service that Traefik adds by default."""
    name, addresses = _service_name(container), container.addresses
    network = labels.at("docker").value("network") or provider.value("network")
    host = addresses.get(network) or next(iter(addresses.values()), container.name)
    rule = _NAME_TEMPLATE.sub(
        lambda it: container.labels.get(it[1], "") if it[1] else name, provider.value("defaultrule")
    )
    default = [Directive(name, [], [])]
    for protocol in [it for it in ("http", "tcp") if labels.blocks(it)] or ["http"]:
        services = labels.at(protocol, "services").children or default
        for it in services:
            server = it.at("loadbalancer", "server")
            port = server.value("port") or min(container.ports, default=0)
            yield (
                f"{protocol}.services.{it.name}.loadbalancer.servers.url",
                server.value("url") or f"{host}:{port}",
            )
        for it in labels.at(protocol, "routers").children or default:
            yield f"{protocol}.routers.{it.name}.rule", rule
            if len(services) == 1:
                yield f"{protocol}.routers.{it.name}.service", services[0].name
