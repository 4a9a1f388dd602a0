"""The settings of a site's probe. No I/O."""

from fnmatch import fnmatchcase

import msgspec

from engine.observe.topology.model import Site
from engine.observe.topology.routing import serves_name

MAX_PATHS = 4


class SiteConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The probe of one site. Each site in a proxy's configuration is probed without this."""

    name: str
    """The site's name on the map, such as ``wiki.example.org``, or its URL. ``*`` is a wildcard."""
    paths: tuple[str, ...]
    """The paths to request instead of the default ones. With an empty list, the site is not probed."""
    compare_content: bool = True
    """Whether each page is compared with its usual title, size and structure."""

    def __post_init__(self) -> None:
        """Reject too many paths, and a path that is not absolute."""
        if len(self.paths) > MAX_PATHS:
            raise ValueError(f"paths: a site can have at most {MAX_PATHS} probed paths")
        for path in self.paths:
            if not (path.startswith("/") and path.isprintable()):
                raise ValueError(f"paths: {path!r} is not a path. Use one like /health")

    @property
    def host(self) -> str:
        """The name without the scheme, the standard port and the path of a URL."""
        authority = self.name.strip().lower().split("://", 1)[-1].partition("/")[0]
        return authority.rpartition("@")[2].removesuffix(":443").removesuffix(":80").rstrip(".")

    def names(self, site: Site) -> bool:
        """Check whether these settings are for ``site``."""
        port = site.address.port if site.address else 0
        host = self.host.removesuffix(f":{port}")
        patterns = (self.name.lower(), host)
        return any(
            fnmatchcase(name, it) for name in (site.name, *site.host_names) for it in patterns
        ) or (not site.host_names and serves_name(site, host))
