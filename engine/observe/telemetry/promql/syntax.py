"""Construction of PromQL for servers with plain or dotted names. No I/O."""

import json
import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

_PLAIN = re.compile(r"[A-Za-z_:][A-Za-z0-9_:]*", re.ASCII)
_DOTTED = re.compile(r"[A-Za-z_:][A-Za-z0-9_:.]{0,199}", re.ASCII)
WINDOW = "[window]"
"""The placeholder for the range of a query, which depends on the step and the scrape interval."""


def is_usable_name(name: str) -> bool:
    """Check whether the name of a metric or a label can be put into a query as it is."""
    return _DOTTED.fullmatch(name) is not None


def window(seconds: float) -> str:
    """Format a PromQL range, 1 ms short because Prometheus 2 includes the samples at both ends."""
    return f"[{round(1_000 * seconds) - 1}ms]"


def selector(name: str, *matchers: str) -> str:
    """Return the selector of a metric. A dotted name is given as ``__name__``, which all servers accept."""
    if _PLAIN.fullmatch(name):
        return f"{name}{{{','.join(matchers)}}}" if matchers else name
    return f"{{{','.join((f'__name__={json.dumps(name)}', *matchers))}}}"


def any_of(names: Iterable[str]) -> str:
    """Return a selector for several metrics."""
    return '{__name__=~"' + "|".join(it.replace(".", "[.]") for it in names) + '"}'


def tagged(signals: Mapping[str, str]) -> str:
    """Join several expressions into one, in which the label ``signal`` has each one's key."""
    return " or ".join(
        f'label_replace({promql}, "signal", "{name}", "", "")' for name, promql in signals.items()
    )


class LabelSyntax(NamedTuple):
    """The spelling of a server's labels. All other code uses underscores for dots."""

    dotted: Mapping[str, str] = {}
    """For each label that the server has with dots, its spelling in a query."""

    def spellings(self, label: str) -> tuple[str, ...]:
        """Return each spelling of ``label`` that may be on the server."""
        return (label, self.dotted[label]) if label in self.dotted else (label,)

    def listed(self, labels: Iterable[str]) -> str:
        """Return the labels for a ``by`` or ``on`` clause, in parentheses."""
        spelled = (it for label in dict.fromkeys(labels) for it in self.spellings(label))
        return f"({', '.join(spelled)})"
