"""Where Caddy looks for its configuration. No I/O."""

from engine.integrations.caddy.configuration import parse, stored_certificates
from engine.integrations.caddy.server import SERVER
from engine.observe.topology.proxy.programs import ProxyProgram

PROXY = ProxyProgram(
    parse,
    SERVER.file_options,
    ("Caddyfile", "/etc/caddy/Caddyfile"),
    saved_files={"--resume": "~/caddy/autosave.json"},
    stored_certificates=stored_certificates,
    service_names=("caddy",),
)
