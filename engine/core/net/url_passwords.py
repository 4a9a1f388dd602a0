"""Masking of the passwords in URLs, for text that the commands print. No I/O."""

import re

__all__ = ["mask_url_passwords"]

_SECRETS = tuple(
    re.compile(it)
    for it in (
        # The password runs to the last "@" of the word, because users paste passwords without escaping them.
        # A port that is followed by a path is not a password: https://host:8443/@name.
        # The user name may be an email address.
        r"(://[^\s/:\[]{0,256}:)(?!\d{1,5}/(?![^\s/@?]{1,128}@[\w.-]+:\d))\S{1,1024}(?=@)",
        # A token in place of the user name.
        r"(https?://)[^\s/:@?]{1,1024}(?=@[^\s/@]*+(?!@))",
        # An address whose scheme was left out.
        r"""(?<![^\s"'])([\w.-]{1,64}:)(?!//)\S{1,256}(?=@(?!sha\d)[\w.-]+:\d)""",
        r"""(?i)([?&][\w-]{0,40}(?:token|key|secret|password)=)[^\s&"']+""",
    )
)


def mask_url_passwords(text: str) -> str:
    """Return ``text`` with ``<secret>`` in place of the password or token of each URL."""
    for pattern in _SECRETS:
        text = pattern.sub(r"\1<secret>", text)
    return text
