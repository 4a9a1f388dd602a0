"""The value type for a permission that the actuator's user needs."""

import msgspec

ACCOUNT = "incident-commander"
"""The name under which permissions are stored, such as that of a service account or a rule file."""


class RequiredPermission(msgspec.Struct, frozen=True):
    """A permission to grant, with the configuration text that grants it."""

    what: str
    """A human-readable description."""
    destination: str
    """The file to write the text to, or the command to pipe it into. Empty if the text is only advice."""
    text: str
