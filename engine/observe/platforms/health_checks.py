"""Recognition of a service's health check endpoint. No I/O."""

import re
from typing import NamedTuple

from engine.core.integrations import Role, integration_of

COMMON_HEALTH_PATHS = ("/healthz", "/health", "/readyz", "/actuator/health", "/ping", "/status")
"""The paths to try, in order, if no health check is configured."""
_WORDS = (
    "health|healthz|healthcheck|health-check|health_check|ready|readyz|readiness|live|livez|liveness|alive|ping|"
    "status|up|heartbeat|check|checks|actuator|api|internal|system|admin|manage|management|info|version|v[0-9]"
)
_PAGE = re.compile(rf"(?:/|(?:/[_-]?(?:{_WORDS}))+/?)(?:\.html|\.php|\.json)?", re.IGNORECASE)


def is_health_path(path: str) -> bool:
    """Check whether ``path`` consists only of words that are typical of health checks.

    Other paths may work too, but they could contain a secret, so the user must configure them.
    """
    return _PAGE.fullmatch(path) is not None


class PageResponse(NamedTuple):
    """A service's response to a GET request."""

    status: int
    leads_to: str = ""
    """The target of a redirect."""
    server: str = ""
    """The Server header."""
    body: bytes = b""
    kind: str = ""
    """The media type of the response."""
    is_file: bool = False
    """Whether the headers are those of a static file."""

    @property
    def is_for_people(self) -> bool:
        """Whether the response is a page or a redirect rather than API data."""
        is_data = self.kind.startswith("application/") and "xhtml" not in self.kind
        return bool(self.leads_to) or not is_data

    @property
    def has_title(self) -> bool:
        """Whether the response is an HTML document with a title."""
        return "html" in self.kind and _TITLE.search(self.body) is not None


def is_same_page(one: PageResponse, other: PageResponse) -> bool:
    """Check whether two responses are the same page, even if it has a new token each time."""
    titles = [_TITLE.findall(it.body) for it in (one, other)]
    return one.status == other.status and (
        one.body == other.body or (bool(titles[0]) and titles[0] == titles[1])
    )


_TITLE = re.compile(rb"<title[^>]*>([^<]*)", re.IGNORECASE)
_NUMBER = re.compile(rb"\d+(\.\d+)?")


def is_proxied_response(program: str, mine: PageResponse, behind: PageResponse) -> bool:
    """Check whether ``program`` only proxies another service, by comparing the responses of the two.

    The bodies must be equal except for numbers, such as the time. Two instances of one application
    also match that way, but then neither is a proxy and both send the same Server header.
    """
    same = behind.status == mine.status and _mask_numbers(behind) == _mask_numbers(mine)
    return same and (is_proxy(program) or behind.server != mine.server)


def is_proxy(program: str) -> bool:
    """Check whether ``program`` is a web server or proxy that usually fronts an application."""
    names = (program, *re.split(r"[^a-z]+", program.lower()))
    return any(integration_of(it, Role.PROXY) for it in names)


def _mask_numbers(answer: PageResponse) -> bytes:
    return _NUMBER.sub(b"0", answer.body)
