"""Handlers for resource types that ministack has an API for but no CloudFormation support."""

from lab.aws_emulator.ministack_hooks import register
from lab.aws_emulator.provisioners import bedrock, monitoring, network, search, simple_resources

__all__ = ["HANDLERS", "install"]

HANDLERS = {
    **bedrock.HANDLERS,
    **network.HANDLERS,
    **simple_resources.HANDLERS,
    **search.HANDLERS,
    **monitoring.HANDLERS,
}
"""Create, update and delete handlers for each added resource type."""


def install() -> None:
    """Register all added resource types with the emulator's CloudFormation."""
    for kind, handler in HANDLERS.items():
        register(kind, handler)
