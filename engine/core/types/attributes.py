"""The generic record of a value on which agents agree. It needs format 5 (``docs/adr/0008``)."""

from engine.core.types.names import Grown


class AttributeReported(Grown, frozen=True, tag="attribute-reported"):
    """An agent's report of one attribute, which replaces that agent's earlier report of it.

    A value is agreed once f + 1 agents report it. A new attribute needs no new format.
    """

    SINCE = 5
    subject: str
    """The key of an incident, or the id of another object, such as ``service:shop``."""
    name: str
    value: tuple[str, ...] = ()
    """Identifiers and numbers, never text from telemetry. An empty value withdraws the report."""
