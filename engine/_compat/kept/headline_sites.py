"""Reads the host names from a headline. Notifications now carry them as data. No I/O."""

import re

_SITE = r"[\w*-]+(?:\.[\w-]+)+"
_LEADING_SITES = re.compile(
    rf"{_SITE}(?:(?:, | and ){_SITE})*(?=(?: and other sites)?: | (?:is|was) down)"
)


def sites_in_headline(text: str) -> list[str]:
    """Return the host names with which a headline begins."""
    found = _LEADING_SITES.match(text)
    return re.split(", | and ", found[0]) if found else []
