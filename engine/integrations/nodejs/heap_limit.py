"""The heap limit of a Node.js process. No I/O."""

import re
from collections.abc import Mapping, Sequence

YOUNG_GENERATION_MIB = 48
"""The part of V8's heap that comes on top of the old space."""
_PROGRAM = re.compile(r"(?:\S*/)?node(?:js)?\b")
_OLD_SPACE = re.compile(r"--max[-_]old[-_]space[-_]size[= ]([1-9]\d{0,6})\b")


def heap_limit_bytes(arguments: Sequence[str], variables: Mapping[str, str]) -> int:
    """Return the limit that ``--max-old-space-size`` sets, or 0. Other programs inherit the variable."""
    if not arguments or not _PROGRAM.match(arguments[0]):
        return 0
    sizes = _OLD_SPACE.findall(" ".join((variables.get("NODE_OPTIONS", ""), *arguments)))
    return (int(sizes[-1]) + YOUNG_GENERATION_MIB) << 20 if sizes else 0


HEAP_LIMIT = heap_limit_bytes
