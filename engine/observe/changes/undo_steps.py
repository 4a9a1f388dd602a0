"""Describes how the actuator restores a file, link or checkout, from the data that it uses. No I/O."""

import json
import shlex
from collections.abc import Callable

from engine.observe.changes.model import UndoStep
from engine.observe.changes.observer import Part


def undo_step(
    current: Part | None, saved: Part | None, mask: Callable[[str], str]
) -> UndoStep | None:
    """Return the step that returns a part to ``saved``, or None if it is no file, link or checkout.

    A part that does not exist is None. ``mask`` removes the secrets from a text.
    """
    part = saved or current
    if part is None or not (text := _restoration(part, is_new=saved is None)):
        return None
    check = shlex.join(json.loads((current or part).restore.get("validate", "[]")))
    return UndoStep(
        text=mask(text),
        check=mask(check),
        is_reloadable=part.is_reloadable,
        is_in_place="checkout" in part.restore,
    )


def _restoration(part: Part, *, is_new: bool) -> str:
    restore = part.restore
    if is_new:
        return f"remove {restore['created']}" if "created" in restore else ""
    if "link" in restore:
        return f"point {restore['link']} to {restore.get('target', 'the earlier release')}"
    if "checkout" in restore:
        return f"reset {restore['checkout']} to commit {restore.get('commit', '')[:12]}"
    if "program" in restore:
        return f"restore version {part.version} of {restore['program']} from its saved copy"
    if "section_file" in restore:
        return f"restore [{restore.get('section', '')}] in {restore['section_file']}"
    return f"restore {restore['file']}" if "file" in restore else ""
