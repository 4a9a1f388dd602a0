"""The minimum permissions for monitoring and remediation, as text for the user to apply. No I/O."""

from collections.abc import Iterable

from engine.config.discovery.capabilities import binding_of
from engine.remediation.orchestrators.discovered import Found
from engine.remediation.resources.permissions import rights_for

__all__ = ["rights_text"]


def rights_text(services: Iterable[Found], user: str) -> str:
    """Return the permissions that the engine's account ``user`` needs, one section per orchestrator."""
    bindings = {it.name: binding for it in services if (binding := binding_of(it.resource))}
    parts = [
        "\n".join([f"# {it.what}", *([f"# {it.place}"] if it.place else []), it.text.rstrip()])
        for it in rights_for(bindings, user)
    ]
    return "\n\n".join(parts) or f"{user} may do all that is needed"
