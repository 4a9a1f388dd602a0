"""Converts the labels of containers to Traefik's dynamic configuration. No I/O."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.observe.topology.proxy.directives import Container, Directive
from engine.observe.topology.proxy.documents import parse_keys

_LABEL_CONSTRAINT = re.compile(r"Label\(`([^`]*)`, *`([^`]*)`\)")
_NAME_TEMPLATE = re.compile(r'\{\{ *(?:(?:normalize )?\.Name|index \.Labels "([^"]*)") *\}\}')


class LabelledContainer(NamedTuple):
    """A container that asks for routes."""

    container: Container
    labels: Mapping[str, str]
    """Its labels for Traefik, in lower case and without their prefix."""
    config: Directive
    is_enabled: bool

    @property
    def is_active(self) -> bool:
        return self.is_enabled and bool(self.container.addresses)

    @property
    def routers(self) -> list[Directive]:
        return self.config.at("http", "routers").children


def listed(block: Directive, name: str) -> list[str]:
    """Return the items of a setting that is a list, in lower case."""
    return " ".join(block.words(name)).lower().replace(",", " ").split()


def proxies_among(containers: Sequence[Container]) -> list[Container]:
    """Return the running containers of Traefik itself."""
    return [
        it for it in containers if it.addresses and re.search(r"(?:^|/)traefik(?:[:@]|$)", it.image)
    ]


def labelled_containers(
    containers: Sequence[Container], provider: Directive
) -> Iterator[LabelledContainer]:
    """Yield each exposed container, and each running one that has a rule and only lacks ``enable``."""
    reached = {name for it in proxies_among(containers) for name in it.addresses}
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
        rules = {
            key: rule for key, rule in labels.items() if key.startswith("http.") and "Host(" in rule
        }
        is_forgotten = rules and it.addresses and "enable" not in labels
        if (is_exposed or is_forgotten) and is_chosen and not is_leftover:
            # The site of a misspelt key stays on the map.
            meant = {
                f"http.routers.{key.split('.')[-2]}.rule": rule for key, rule in rules.items()
            } | labels
            implied = _implied(it, parse_keys(meant.items()), provider, reached)
            yield LabelledContainer(it, labels, parse_keys((*implied, *meant.items())), is_exposed)


def _service_name(container: Container) -> str:
    parts = [container.labels.get(f"com.docker.compose.{it}", "") for it in ("service", "project")]
    return re.sub(r"[\W_]+", "-", "-".join(parts) if all(parts) else container.name)


def _implied(
    container: Container, labels: Directive, provider: Directive, reached: Collection[str]
) -> Iterator[tuple[str, str]]:
    """Yield the servers, and the router and the service that Traefik adds by default."""
    name, addresses = _service_name(container), container.addresses
    network = labels.at("docker").value("network") or provider.value("network")
    # Without a valid setting, Traefik takes any network. The walk finds out if it is a wrong one.
    likely = min(addresses, key=lambda it: (it != network, it not in reached), default="")
    host = addresses.get(likely, container.name)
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
