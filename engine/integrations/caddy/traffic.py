"""How Caddy logs requests and rejects a client. No I/O."""

from engine.observe.checks.traffic.conventions import BlockRules, TrafficConventions

TRAFFIC = TrafficConventions(
    how_to_enable="Add the directive 'log' to its site",
    log_directories=("/var/log/caddy",),
    block_rules=BlockRules(
        peer="@flood remote_ip {}, then: respond @flood 429",
        forwarded='@flood header_regexp X-Forwarded-For "{}", then: respond @flood 429',
        agent='@flood header_regexp User-Agent "{}", then: respond @flood 429',
    ),
)
