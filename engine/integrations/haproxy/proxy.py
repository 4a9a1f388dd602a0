"""Where HAProxy looks for its configuration. No I/O."""

from engine.integrations.haproxy.configuration import parse
from engine.integrations.haproxy.server import SERVER
from engine.observe.topology.proxy.programs import ProxyProgram

_FILES = ("/etc/haproxy/haproxy.cfg", "/usr/local/etc/haproxy/haproxy.cfg")
PROXY = ProxyProgram(
    parse, SERVER.file_options, _FILES, prefix_option="-C", service_names=("haproxy",)
)
