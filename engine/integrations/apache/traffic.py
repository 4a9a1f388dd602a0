"""How Apache logs requests and rejects a client. No I/O."""

from engine.observe.checks.traffic.conventions import BlockRules, TrafficConventions

TRAFFIC = TrafficConventions(
    how_to_enable="Set CustomLog with the format combined in its configuration",
    log_directories=("/var/log/apache2", "/var/log/httpd"),
    block_rules=BlockRules(
        peer="RewriteEngine On, then: RewriteCond expr \"-R '{}'\", then: RewriteRule ^ - [F]",
        forwarded='RewriteEngine On, then: RewriteCond %{{HTTP:X-Forwarded-For}} "{}", then: RewriteRule ^ - [F]',
        agent='RewriteEngine On, then: RewriteCond %{{HTTP_USER_AGENT}} "{}", then: RewriteRule ^ - [F]',
    ),
)
