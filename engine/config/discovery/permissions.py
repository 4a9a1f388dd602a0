"""The minimum permissions for monitoring and remediation, as text for the user to apply. No I/O."""

from collections.abc import Iterable, Sequence

from engine.config.discovery.capabilities import binding_of
from engine.observe.platforms.discovered import DiscoveredService
from engine.remediation.resources.permissions import required_permissions


def permissions_text(
    services: Iterable[DiscoveredService], user: str, watched: Sequence[object] = ()
) -> str:
    """Return the permissions that the engine's account ``user`` needs, one section per orchestrator.

    They include those for the ``watched`` Kubernetes namespaces.
    """
    bindings = {it.name: binding for it in services if (binding := binding_of(it.resource))}
    parts = [
        "\n".join(
            [f"# {it.what}", *([f"# {it.destination}"] if it.destination else []), it.text.rstrip()]
        )
        for it in required_permissions(bindings, user, watched)
    ]
    return "\n\n".join(parts) or f"{user} already has all required permissions"
