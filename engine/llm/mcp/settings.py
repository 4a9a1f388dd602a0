"""Settings for external MCP servers: the allowed tools and their arguments. No I/O."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Annotated, Any

import msgspec

from engine.core.codec import Malformed

PLACEHOLDERS = ("incident", "service", "kind", "title", "since", "until", "since_ms", "until_ms")
"""The placeholder names that a tool argument may contain in braces."""
_PLACEHOLDER = re.compile(r"\{(\w*)\}")


class ExternalMcpServerConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings of one external MCP server. Only the tools listed here are ever called."""

    tools: Annotated[dict[str, dict[str, Any]], msgspec.Meta(min_length=1)]
    """The arguments of each tool, by tool name, such as ``{ service = "{service}", limit = 50 }``."""
    command: tuple[str, ...] = ()
    """The program and arguments of a stdio server. No shell is used."""
    environment: tuple[str, ...] = ()
    """Environment variables passed to the server in addition to PATH, HOME and LANG.

    No others are passed.
    """
    url: Annotated[str, msgspec.Meta(pattern=r"^(https?://[^\s/].*)?$")] = ""
    """The URL of an HTTP server, as an alternative to ``command``."""
    token_variable: str = ""
    """The environment variable that holds the token for the HTTP server."""
    timeout_s: Annotated[float, msgspec.Meta(gt=0, le=300)] = 30.0
    """Timeout for all of the server's tool calls together."""

    def __post_init__(self) -> None:
        """Require exactly one of ``command`` and ``url``, and reject unknown placeholders."""
        if bool(self.command) == bool(self.url):
            raise ValueError("set either command or url, but not both")
        for tool, arguments in self.tools.items():
            for name in _placeholders_in(arguments):
                if name not in PLACEHOLDERS:
                    known = ", ".join(f"{{{it}}}" for it in PLACEHOLDERS)
                    raise ValueError(f"{tool}: unknown placeholder {{{name}}}; use one of: {known}")


class ToolCallContext(msgspec.Struct, frozen=True):
    """The incident values that are substituted into the arguments of external MCP tools.

    No value comes from an LLM or from raw telemetry.
    """

    incident: str
    service: str
    kind: str
    title: str
    since_ms: int
    until_ms: int


def arguments_for(case: ToolCallContext, written: Mapping[str, Any]) -> dict[str, Any]:
    """Fill the placeholders, such as ``{service}``, in an MCP tool's configured arguments.

    The values come from the given incident.
    """
    values: dict[str, Any] = {
        **msgspec.structs.asdict(case),
        "since": _iso(case.since_ms),
        "until": _iso(case.until_ms),
    }

    def filled(value: Any) -> Any:  # noqa: ANN401 -- whatever TOML can hold
        match value:
            case str():
                whole = _PLACEHOLDER.fullmatch(value)
                # A value that is only a placeholder keeps its type, so a number stays a number.
                return (
                    values[whole[1]]
                    if whole
                    else _PLACEHOLDER.sub(lambda it: str(values[it[1]]), value)
                )
            case list():
                return [filled(it) for it in value]
            case dict():
                return {name: filled(it) for name, it in value.items()}
            case _:
                return value

    return {name: filled(value) for name, value in written.items()}


def validate_arguments(arguments: Mapping[str, Any], schema: Mapping[str, Any]) -> None:
    """Check ``arguments`` against the required names and simple types in a tool's schema.

    Raises:
        Malformed: An argument is missing, unknown or of the wrong type. The message names it.
    """
    properties = schema.get("properties")
    properties = properties if isinstance(properties, dict) else {}
    required = schema.get("required")
    for name in required if isinstance(required, list) else []:
        if name not in arguments:
            raise Malformed(
                f"the tool requires the argument {name!r}; add it to the tool's arguments in "
                "the settings"
            )
    for name, value in arguments.items():
        form = properties.get(name)
        wanted = form.get("type") if isinstance(form, dict) else None
        if isinstance(wanted, str) and not isinstance(value, _TYPES.get(wanted, object)):
            raise Malformed(f"the argument {name!r} must be of type {wanted}, not {value!r}")
        if not properties or name in properties or schema.get("additionalProperties", True):
            continue
        raise Malformed(
            f"the tool has no argument {name!r}; it accepts {', '.join(map(str, properties))}"
        )


_TYPES: dict[str, Any] = {
    "string": str,
    "integer": int,
    "number": (int, float),
    "boolean": bool,
    "array": list,
    "object": dict,
}


def _placeholders_in(value: Any) -> list[str]:  # noqa: ANN401 -- whatever TOML can hold
    match value:
        case str():
            return _PLACEHOLDER.findall(value)
        case list():
            return [name for it in value for name in _placeholders_in(it)]
        case dict():
            return [name for it in value.values() for name in _placeholders_in(it)]
        case _:
            return []


def _iso(at_ms: int) -> str:
    return datetime.fromtimestamp(at_ms / 1_000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
