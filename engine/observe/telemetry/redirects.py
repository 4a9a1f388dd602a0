"""Rules for which redirects a probe follows, and which address it connects to. No I/O."""

import re
from typing import NamedTuple
from urllib.parse import SplitResult, urljoin, urlsplit, urlunsplit

from engine.core.net.host_names import is_address

MAX_REDIRECTS = 8
"""Maximum number of redirects. Sites need up to four: HTTPS, www, a language and a login page."""
MAX_SHOWN_URL = 100
_PORTS = {"http": 80, "https": 443}


class RequestTarget(NamedTuple):
    """The URL and Host header of a request."""

    url: str
    """The address to connect to, with the path."""
    host: str = ""
    """The name for the Host header and for SNI, if it differs from the one in ``url``."""

    @property
    def name(self) -> str:
        """The host name that the server receives."""
        return (self.host.partition(":")[0] or urlsplit(self.url).hostname or "").lower()

    @property
    def public_url(self) -> str:
        """The URL as a visitor would type it."""
        parts = urlsplit(self.url)
        port = int(self.host.partition(":")[2] or port_of(parts))
        return urlunsplit(parts._replace(netloc=netloc_of(parts.scheme, self.name, port)))


def port_of(parts: SplitResult) -> int:
    """Return the port of a URL, which may be the default of its scheme."""
    return parts.port or _PORTS.get(parts.scheme, 0)


def netloc_of(scheme: str, host: str, port: int) -> str:
    """Return ``host:port`` as it is written in a URL, without a default port."""
    host = f"[{host}]" if ":" in host else host
    return host if port == _PORTS.get(scheme) else f"{host}:{port}"


def shown_url(url: str) -> str:
    """Return a URL from a response for display, without its credentials, query or session parameter."""
    start = re.split(r"[?#;]", re.sub(r"//[^/]*@", "//", url[:2_000]), maxsplit=1)[0]
    return "".join(filter(str.isprintable, start))[:MAX_SHOWN_URL]


def redirect_target(
    target: RequestTarget, location: str, aliases: tuple[str, ...] = ()
) -> RequestTarget | None:
    """Return the request that follows a redirect to ``location``, or None if it leaves the site.

    The site is the requested host name, with or without ``www.``, and its ``aliases``. A request
    with a separate Host header keeps its address, so a redirect cannot send it to another machine.
    """
    here = urlsplit(target.url)
    try:
        there = urlsplit(urljoin(target.public_url, location))
        name, port = there.hostname or "", port_of(there)
    except ValueError:
        return None
    address = here.hostname or ""
    site = {it.lower().removeprefix("www.") for it in (target.name, address, *aliases)}
    if there.scheme not in _PORTS or "@" in there.netloc or name.removeprefix("www.") not in site:
        return None
    is_pinned = bool(target.host) or is_address(address)
    # Behind a port mapping the server only knows the port of the Host header.
    named_port = int(target.host.partition(":")[2] or _PORTS[here.scheme])
    if target.host and there.scheme == here.scheme and port in (named_port, port_of(here)):
        netloc = here.netloc
    elif (there.scheme, name, port) == (here.scheme, address, port_of(here)):
        netloc = here.netloc  # With its credentials, if it has any.
    else:
        netloc = netloc_of(there.scheme, address if is_pinned else name, port)
    url = urlunsplit((there.scheme, netloc, there.path or "/", there.query, ""))
    if not is_pinned or name == address:
        return RequestTarget(url)
    is_same = name == target.name and netloc == here.netloc
    return RequestTarget(url, target.host if is_same else netloc_of(there.scheme, name, port))
