"""Asks service managers whether a service is still defined, and whether it is meant to last.

A scan leaves out some stopped services, so a service's absence from it proves nothing.
"""

from collections.abc import Iterable
from xmlrpc.client import Fault

from engine.core.codec import Malformed
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.definitions import DEFINITIONS, Definition, DefinitionQueries
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tool_query import ToolQueryError
from engine.remediation.resources.bindings import Binding

QUERY_ERRORS = (
    OSError,
    ToolQueryError,
    StateUnavailableError,
    Fault,
    Malformed,
    ValueError,
    LookupError,
)


async def read_definition(binding: Binding) -> Definition:
    """Return how an existing service is defined, or raise one of ``QUERY_ERRORS``."""
    queries = _queries_of(binding)
    return await queries.read(binding) if queries and queries.read else Definition()


async def is_undefined(binding: Binding, was: Definition, others: Iterable[Binding | None]) -> bool:
    """Check for proof that a service which a scan did not find was deleted, or raise one of ``QUERY_ERRORS``.

    ``others`` are the resources that the scan found.
    """
    queries = None if was.is_transient else _queries_of(binding)
    return queries is not None and await queries.is_undefined(binding, was, others)


def _queries_of(binding: Binding) -> DefinitionQueries | None:
    return (
        DEFINITIONS.of(binding.package_name) if isinstance(binding, OrchestratorBinding) else None
    )
