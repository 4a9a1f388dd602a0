"""From what Secrets and ConfigMaps are made, such as a Certificate, and what that itself waits for (pure)."""

import re
from collections.abc import Callable, Iterator, Sequence, Set

from engine._compat.kept.former_judge.others import Other, Others

_CERTIFICATES = re.compile(r"(?:^|[-._])(?:tls|ssl|pki|ca|certs?|certificates?)(?:$|[-._])")
"""In names of what holds some."""
_TYPE = "kubernetes.io/tls"
_SOURCE = re.compile(r"[A-Z][a-z].*Secret|Certificate")


def certificates_among(used: Set[str], others: Others) -> set[str]:
    """Which of ``used`` hold certificates, as their names or types say."""
    return {
        it
        for it in used
        if _CERTIFICATES.search(it.partition(" ")[2])
        or any(one.type == _TYPE for one in others.titled(it))
    }


def root_of(title: str, others: Others, complains: Callable[[Other], bool]) -> str:
    """What ``title`` names and is itself not well, as an issuer is of which a certificate waits; else ``title``."""
    passed: set[str] = set()
    while (found := others.titled(title)) and title not in passed:
        passed.add(title)
        named = (
            others.titled(f"{it.kind or found[-1].kind} {it.name}") for it in found[-1].pointers
        )
        below = (it[-1] for it in named if it)
        ill = (it.title for it in below if it.ails or complains(it))
        title = next((it for it in ill if it not in passed), title)
    return title


def stale(used: Sequence[str], others: Others, complains: Callable[[Other], bool]) -> Iterator[str]:
    """What should have renewed a Secret that is there, and cannot."""
    for thing in used:
        kind, _, name = thing.partition(" ")
        for it in others.made_by_operators if kind == "Secret" else ():
            if _SOURCE.fullmatch(it.kind) and it.makes(name) and (it.ails or complains(it)):
                yield root_of(it.title, others, complains)
