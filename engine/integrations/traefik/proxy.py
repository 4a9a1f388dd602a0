"""Where Traefik looks for its configuration. No I/O."""

from engine.integrations.traefik.configuration import parse
from engine.observe.topology.proxy.programs import ProxyProgram

_FILES = tuple(
    f"{base}traefik.{it}" for base in ("/etc/traefik/", "~/", "") for it in ("toml", "yaml", "yml")
)
PROXY = ProxyProgram(parse, ("--configfile",), _FILES, service_names=("traefik",))
