"""Masking of the passwords in URLs, for text that the commands print. No I/O."""

import re

__all__ = ["mask_url_passwords"]

# The password runs to the last "@" of the word, because users paste passwords without escaping them.
# A port that is followed by a path is not a password: https://host:8443/@name.
_PASSWORD = re.compile(r"(://[^\s/:@\[]{0,256}:)(?!\d{1,5}/)\S{1,1024}@")


def mask_url_passwords(text: str) -> str:
    """Return ``text`` with ``<secret>`` in place of the password of each URL."""
    return _PASSWORD.sub(r"\1<secret>@", text)
