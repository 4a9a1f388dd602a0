"""What the traffic checks need to know about each web server. No I/O."""

from typing import NamedTuple

from engine.core.integrations import ExtensionPoint


class BlockRules(NamedTuple):
    """The lines of configuration that reject requests, as templates for ``str.format``."""

    peer: str
    """Takes an IP address."""
    forwarded: str
    """Takes a regular expression for the header X-Forwarded-For."""
    agent: str
    """Takes a regular expression for the header User-Agent."""


class TrafficConventions(NamedTuple):
    """Where one web server logs its requests, and how it rejects a client."""

    how_to_enable: str
    """The instruction that turns its access log on."""
    log_directories: tuple[str, ...] = ()
    """Where to look for access logs if its descriptors cannot be read."""
    block_rules: BlockRules | None = None


TRAFFIC = ExtensionPoint[TrafficConventions]("traffic")
