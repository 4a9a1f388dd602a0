"""Which page of a service says whether it is well (pure)."""

import re
from typing import NamedTuple

__all__ = ["USUAL", "Answer", "is_page", "is_passed_on", "is_proxy", "is_same_page"]

USUAL = ("/healthz", "/health", "/readyz", "/actuator/health", "/ping", "/status")
"""What is tried where nobody has written down a page, in this order."""
_WORDS = (
    "health|healthz|healthcheck|health-check|health_check|ready|readyz|readiness|live|livez|liveness|alive|ping|"
    "status|up|heartbeat|check|checks|actuator|api|internal|system|admin|manage|management|info|version|v[0-9]"
)
_PAGE = re.compile(rf"(?:/|(?:/[_-]?(?:{_WORDS}))+/?)(?:\.html|\.php|\.json)?", re.IGNORECASE)


def is_page(path: str) -> bool:
    """Whether ``path`` is made of the words of health pages alone.

    Others may be as good, but an address may also hold a secret: their owner writes them himself.
    """
    return _PAGE.fullmatch(path) is not None


class Answer(NamedTuple):
    """What a service answered to a GET."""

    status: int
    leads_to: str = ""
    """Where it sends whoever asks."""
    server: str = ""
    """Who says to have answered."""
    body: bytes = b""
    kind: str = ""
    """Its media type, as the service names it."""
    is_file: bool = False
    """Whether its headers are those of a static file."""

    @property
    def is_for_people(self) -> bool:
        """Whether it is no mere data, which programs ask for."""
        is_data = self.kind.startswith("application/") and "xhtml" not in self.kind
        return bool(self.leads_to) or not is_data


def is_same_page(one: Answer, other: Answer) -> bool:
    """Whether people would take both for the same: a page may have another token each time."""
    titles = [_TITLE.findall(it.body) for it in (one, other)]
    return one.status == other.status and (
        one.body == other.body or (bool(titles[0]) and titles[0] == titles[1])
    )


_TITLE = re.compile(rb"<title[^>]*>([^<]*)", re.IGNORECASE)
_PROXIES = {
    "nginx",
    "openresty",
    "apache",
    "httpd",
    "haproxy",
    "traefik",
    "caddy",
    "envoy",
    "varnishd",
    "varnish",
}
_NUMBER = re.compile(rb"\d+(\.\d+)?")


def is_passed_on(program: str, mine: Answer, behind: Answer) -> bool:
    """Whether ``mine``, which ``program`` gave, is the answer of the service ``behind`` it.

    Both have the same text but for numbers, such as the time. Two services of one make have that too, but
    then neither is a proxy, and the same server signs both.
    """
    same = behind.status == mine.status and _unnumbered(behind) == _unnumbered(mine)
    return same and (is_proxy(program) or behind.server != mine.server)


def is_proxy(program: str) -> bool:
    """Check whether ``program`` is a web server or a proxy that usually stands in front of an application."""
    return not _PROXIES.isdisjoint(re.split(r"[^a-z]+", program.lower()))


def _unnumbered(answer: Answer) -> bytes:
    return _NUMBER.sub(b"0", answer.body)
