"""How HAProxy logs requests and rejects a client. No I/O."""

from engine.observe.checks.traffic.conventions import BlockRules, TrafficConventions

TRAFFIC = TrafficConventions(
    how_to_enable="Set 'option httplog' and 'log stdout format raw local0' in its configuration",
    block_rules=BlockRules(
        peer="http-request deny deny_status 429 if {{ src {} }}",
        forwarded="http-request deny deny_status 429 if {{ req.fhdr(x-forwarded-for) -m reg '{}' }}",
        agent="http-request deny deny_status 429 if {{ req.fhdr(user-agent) -m reg '{}' }}",
    ),
)
