"""The settings of the checks of real traffic. No I/O."""

import ipaddress

import msgspec


class AccessLogConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An access log file that is not found automatically."""

    service: str
    """The proxy or web server that writes the log."""
    path: str
    """The absolute path of the file. Its format is detected."""

    def __post_init__(self) -> None:
        """Require an absolute path."""
        if not self.path.startswith("/") or "\0" in self.path:
            raise ValueError(
                f"path: {self.path!r} is not an absolute path. Use one like /var/log/shop/access.log"
            )


class TrafficConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings for reading real traffic from the wire and from access logs."""

    access_log: tuple[AccessLogConfig, ...] = ()
    """Access log files to read in addition to those that are found automatically."""
    ignore_paths: tuple[str, ...] = ()
    """Requests whose path starts with one of these are not counted, such as ``/internal/``."""
    trusted_proxies: tuple[str, ...] = ()
    """Addresses or networks of your load balancers. Only their ``X-Forwarded-For`` is used."""
    wire: bool = True
    """Whether to count the plain HTTP requests that services receive, from copies of their packets."""

    def __post_init__(self) -> None:
        """Validate the paths and the networks."""
        for path in self.ignore_paths:
            if not path.startswith("/"):
                raise ValueError(
                    f"ignore_paths: {path!r} does not start with a slash. Use {'/' + path!r}"
                )
        for network in self.trusted_proxies:
            try:
                ipaddress.ip_network(network, strict=False)
            except ValueError:
                raise ValueError(
                    f"trusted_proxies: {network!r} is not an address or a network. "
                    "Use one like 10.0.0.0/8"
                ) from None
