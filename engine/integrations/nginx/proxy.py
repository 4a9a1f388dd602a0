"""Where nginx looks for its configuration. No I/O."""

from engine.integrations.nginx.configuration import parse
from engine.integrations.nginx.server import SERVER
from engine.observe.topology.proxy.programs import ProxyProgram

_FILES = (
    "/etc/nginx/nginx.conf",
    "/usr/local/nginx/conf/nginx.conf",
    "/usr/local/openresty/nginx/conf/nginx.conf",
)
PROXY = ProxyProgram(
    parse,
    SERVER.file_options,
    _FILES,
    prefix_option="-p",
    in_prefix="conf/nginx.conf",
    program_defaults={"openresty": _FILES[::-1]},
    title="nginx: ",
    helper_titles=("nginx: worker", "nginx: cache"),
    service_names=("nginx", "openresty"),
)
