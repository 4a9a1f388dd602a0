"""The settings of a site's probe. No I/O."""

import msgspec

MAX_PATHS = 4


class SiteConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The probe of one site. Each site in a proxy's configuration is probed without this."""

    name: str
    """The site's name on the map, such as ``wiki.example.org``. ``*`` is a wildcard."""
    paths: tuple[str, ...]
    """The paths to request instead of the default ones. With an empty list, the site is not probed."""

    def __post_init__(self) -> None:
        """Reject too many paths, and a path that is not absolute."""
        if len(self.paths) > MAX_PATHS:
            raise ValueError(f"paths: a site can have at most {MAX_PATHS} probed paths")
        for path in self.paths:
            if not (path.startswith("/") and path.isprintable()):
                raise ValueError(f"paths: {path!r} is not a path. Use one like /health")
