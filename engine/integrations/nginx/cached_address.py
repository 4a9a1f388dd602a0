"""How nginx logs the address that it looked up when it loaded its configuration. No I/O."""

import re

from engine.observe.walk.routes import CachedAddress

CACHED_ADDRESS = CachedAddress(
    re.compile(
        r'^[\d/]+ [\d:]+ \[error\] [^"]*, request: "[^"]*", upstream: "\w+://([\d.]+:\d+)'
        r'[^"]*", host: "([^":]*)'
    ),
    ("nginx", "-s", "reload", "-c"),
    "To make this last, add `resolver 127.0.0.11 valid=5s` and name the backend in a variable.",
)
