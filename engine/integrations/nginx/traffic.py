"""How nginx logs requests and rejects a client. No I/O."""

from engine.observe.checks.traffic.conventions import BlockRules, TrafficConventions

TRAFFIC = TrafficConventions(
    how_to_enable="Set access_log in its configuration",
    log_directories=("/var/log/nginx",),
    block_rules=BlockRules(
        peer="deny {};",
        forwarded='if ($http_x_forwarded_for ~ "{}") {{ return 429; }}',
        agent='if ($http_user_agent ~ "{}") {{ return 429; }}',
    ),
)
