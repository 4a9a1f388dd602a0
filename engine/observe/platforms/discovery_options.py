"""Value types for the options that tell ``connect`` where to discover services."""

import msgspec

from engine.observe.platforms.registry import ORCHESTRATORS

TOOLS = (*(it for it in ORCHESTRATORS if it != "aws"), "prometheus")
"""What the discovery of a machine asks. An account is read only with ``--aws``."""
PROMETHEUS = "http://127.0.0.1:9090"
"""The default address of Prometheus."""


class KubeContext(msgspec.Struct, frozen=True):
    """A ``kubectl`` context, which is shown to the user before it is used."""

    name: str
    namespace: str
    server: str
    """The host name of the API server."""
    user: str
    login: str = ""
    """The login command, if the context's credential plugin is known."""

    def __str__(self) -> str:
        """Return the account and the namespace, for use in a prompt."""
        return f"{self.account}, namespace {self.namespace}"

    @property
    def account(self) -> str:
        """The context name, server and user, which identify the cluster and the login."""
        return f"{self.name} at {self.server} as {self.user or 'nobody'}"


class PrometheusAccess(msgspec.Struct, frozen=True):
    """The tenant and the credentials for a Prometheus server, named as in ``[[prometheus]]``."""

    tenant: str = ""
    username: str = ""
    token_file: str = ""


class DiscoveryOptions(msgspec.Struct, frozen=True):
    """Where to discover services. Omitted options use their default locations."""

    tools: tuple[str, ...] = TOOLS
    supervisord: tuple[str, ...] = ()
    prometheus: str = PROMETHEUS
    docker_is_far: bool = False
    """Whether Docker is on another machine."""
    context: KubeContext | None = None
    """The Kubernetes context. Without one, Kubernetes is skipped."""
    namespaces: tuple[str, ...] = ()
    """The Kubernetes namespaces to search. If empty, all readable ones are searched."""
    prometheus_access: PrometheusAccess = PrometheusAccess()
    """Sent only to the server in ``prometheus``."""
    with_schedulers: bool = False
    """Whether a daemon that starts scheduled jobs counts as a service."""
