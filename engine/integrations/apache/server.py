"""How Apache finds, checks and reloads its configuration. No I/O."""

from engine.integrations.apache import INTEGRATION
from engine.observe.changes.host.servers import Loading, Server

SERVER = Server(
    name="apache",
    programs=f"{INTEGRATION.programs}|apache2?ctl",
    file_options=("-f",),
    prefix_options=("-d",),
    further=("/etc/apache2/envvars", "/etc/php/*/apache2/php.ini"),
    check=("-t",),
    loading=Loading.ALL_WORKERS,
    is_web_server=True,
    entry_points={"httpd-foreground": "httpd", "apache2-foreground": "apache2ctl"},
    reload_signal="SIGUSR1",
    can_run_php=True,
    # On Debian, only this script sets the variables that the configuration uses.
    packaged_check="apachectl",
)
