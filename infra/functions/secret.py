"""Authenticates requests with a shared secret, which is read once per Lambda instance."""

import hashlib
import hmac
import os
from functools import cache

MAX_AGE_S = 300
"""Maximum age of a signed request. An older one is rejected as a replay."""


@cache
def _secret() -> bytes:
    import boto3

    answer = boto3.client("secretsmanager").get_secret_value(SecretId=os.environ["SECRET"])
    return str(answer["SecretString"]).encode()


def request_signature(secret: bytes, sent_at_s: int, body: bytes) -> str:
    """Return the hexadecimal HMAC-SHA256 (RFC 2104) of the timestamp and the body."""
    return hmac.new(secret, b"%d." % sent_at_s + body, hashlib.sha256).hexdigest()


def has_valid_signature(shown: str, sent_at: str, body: bytes, now_s: float) -> bool:
    """Check whether the received signature is valid for ``body`` and has a recent timestamp."""
    if not (sent_at.isascii() and sent_at.isdecimal() and len(sent_at) <= 12):
        return False
    if abs(now_s - int(sent_at)) > MAX_AGE_S:
        return False
    return shown.isascii() and hmac.compare_digest(
        request_signature(_secret(), int(sent_at), body), shown
    )


def is_valid_token(shown: str) -> bool:
    """Check whether a received authorization header is ``Bearer`` followed by the secret."""
    kind, _, token = shown.partition(" ")
    return kind == "Bearer" and hmac.compare_digest(_secret(), token.encode())
