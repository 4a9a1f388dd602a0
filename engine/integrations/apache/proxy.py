"""Where Apache looks for its configuration. No I/O."""

from engine.integrations.apache.configuration import parse
from engine.integrations.apache.server import SERVER
from engine.observe.topology.proxy.programs import ProxyProgram

_FILES = (
    "/etc/apache2/apache2.conf",
    "/etc/httpd/conf/httpd.conf",
    "/etc/apache2/httpd.conf",
    "/usr/local/apache2/conf/httpd.conf",
)
PROXY = ProxyProgram(
    parse,
    SERVER.file_options,
    _FILES,
    prefix_option="-d",
    in_prefix="conf/httpd.conf",
    service_names=("apache2", "httpd"),
)
