"""The logged causes that lie in a called server, and the external dependency that a line names. No I/O.

The ledger keeps only a line's template, so the template ends with the name of that dependency.
"""

import re
from collections.abc import Collection, Mapping

from engine.observe.telemetry.error_codes import MAX_CHARACTERS, CodeKind, has_code
from engine.observe.telemetry.known_causes import dependency_in
from engine.observe.telemetry.log_patterns import LOG_PATTERNS

EXTERNAL_PHRASES = {
    "dependency-fails": "[returns|returned] errors to {}",
    "call-unauthorized": "[rejects|rejected] the key of {} (HTTP 401)",
    "call-forbidden": "[denies|denied] {} access (HTTP 403)",
    "rate-limited": "[limits|limited] the request rate of {} (HTTP 429)",
    "quota-used-up": "[reports|reported] an exhausted quota to {}",
    "credential-refused": "[rejects|rejected] the password or key of {}",
    "rights-refused": "[denies|denied] {} a permission",
    "certificate-expired": "[shows|showed] {} an expired certificate",
    "certificate-out-of-time": "[shows|showed] {} a certificate that [is|was] expired or not yet valid",
    "certificate-untrusted": "[has|had] a certificate that {} [cannot|could not] verify",
    "connections-used-up": "[has|had] reached its connection limit, and [turns|turned] {} away",
    "database-read-only": "[is|was] read-only for {}",
    "database-full": "[is|was] full, and [rejects|rejected] the writes of {}",
    "memory-limit": "[has|had] reached its memory limit, and [rejects|rejected] the writes of {}",
}
"""What a dependency does to its caller, by the cause in the caller's log, in the present and the past tense."""
MAX_NAME_CHARACTERS = 110
"""With a longer name, a template would not fit into a hypothesis."""
_CALLED = re.compile(r" \(at (\S{1,260}:\d{1,5})\)$")
_WORD = re.compile(r"[\w.-]+")


def external_in(text: str, externals: Mapping[str, Collection[str]]) -> str:
    """Return the only external dependency that a log line names, or "". ``externals`` has them by host."""
    words = {it.strip(".") for it in _WORD.findall(text[:MAX_CHARACTERS].lower())}
    # A host without a dot, such as "db", is also an ordinary word.
    hosts = {it for it in words if "." in it}
    if (blamed := dependency_in(text)) in externals or "." in blamed:
        hosts = {blamed}
    names = {name for it in hosts for name in externals.get(it, ())}
    if len(names) > 1:
        names = {it for it in names if it.rpartition(":")[2] in words}
    return names.pop() if len(names) == 1 else ""


def with_external(template: str, name: str) -> str:
    """Return a template that ends with the dependency ``name``. Without one, a line cannot imitate that."""
    if name and len(name) <= MAX_NAME_CHARACTERS:
        return f"{template} (at {name})"
    return template.removesuffix(")") if external_of(template) else template


def external_of(template: str) -> str:
    """Return the dependency with which a template of a known cause ends, or ""."""
    found = _CALLED.search(template)
    return found[1] if found else ""


def stores_blamed_by(cause: str, template: str) -> list[str]:
    """Return the kinds of data store that word an error as in ``template``."""
    has_state, text = has_code(template, CodeKind.SQLSTATE), template.lower()
    kinds: list[str] = []
    for kind, patterns in LOG_PATTERNS.all.items():
        phrases = (it if isinstance(it, str) else it[0] for it in patterns.causes.get(cause, ()))
        if (has_state and patterns.errors) or any(it in text for it in phrases):
            kinds.append(kind)
    return kinds
