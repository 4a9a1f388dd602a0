"""Reads from Caddy's log that it has refused or loaded a configuration. No I/O."""

from engine.observe.walk.model import Refusal
from engine.observe.walk.refusals import LOADED, RefusalFormat, json_fields


def _parse(line: str) -> Refusal | None:
    if line.startswith("Error: adapting config"):  # ``caddy reload`` prints this itself.
        return Refusal(line.removeprefix("Error: "))
    fields = json_fields(line)
    if fields.get("logger") != "admin.api":
        return None
    if (error := fields.get("error", "")).startswith("loading "):
        return Refusal(error)
    return LOADED if fields.get("msg") == "load complete" else None


REFUSALS = RefusalFormat(_parse)
