"""How PHP-FPM finds and checks its configuration. No I/O."""

from engine.integrations.php_fpm import INTEGRATION
from engine.observe.changes.host.servers import Loading, Server

SERVER = Server(
    name="php-fpm",
    programs=INTEGRATION.programs,
    defaults=("/etc/php/{version}/fpm/php-fpm.conf", "/etc/php-fpm.conf"),
    file_options=("--fpm-config", "-y"),
    prefix_options=("--prefix", "-p"),
    further=(
        "/etc/php/{version}/fpm/php.ini",
        "/etc/php/{version}/fpm/conf.d/*.ini",
        "/etc/php.ini",
        "/etc/php.d/*.ini",
    ),
    check=("-t",),
    check_options=("-c",),
    loading=Loading.ALL_WORKERS,
)
