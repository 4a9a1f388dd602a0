"""Where Envoy looks for its configuration. No I/O."""

from engine.integrations.envoy.configuration import parse
from engine.integrations.envoy.server import SERVER
from engine.observe.topology.proxy.programs import ProxyProgram

PROXY = ProxyProgram(parse, SERVER.file_options, ("/etc/envoy/envoy.yaml",))
