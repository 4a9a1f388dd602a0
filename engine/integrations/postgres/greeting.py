"""The first exchange with a PostgreSQL server: an SSLRequest, which names no user. No I/O."""

from engine.observe.checks.mapping.greetings import Greeting

GREETING = Greeting(
    request=b"\0\0\0\x08\x04\xd2\x16\x2f", ready=rb"[SN]\Z", refusal=rb"E", starts_tls=b"S"
)
