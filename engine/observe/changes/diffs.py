"""Describes the difference between two states of a part, as a masked diff and a sentence. No I/O."""

import difflib
import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice

from engine.core.io import bounded_json
from engine.core.quantities import pluralize
from engine.core.redaction.names import SECRET_HINT
from engine.core.types import ChangeKind
from engine.observe.changes.host.releases import EDITED_CODE
from engine.observe.changes.machine.job_lines import without_arguments
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.masking import (
    MAX_LINE_CHARS,
    LineMasker,
    Redactor,
    mask_label,
    mask_prose,
)
from engine.observe.changes.observer import MAX_CONTENT_BYTES, ContentFormat, Part

CONTEXT_LINES = 2
MAX_DIFF_LINES = 400
MAX_DETAIL_LINES = 80
MAX_DIFF_CHARS = 32_000
MAX_MATCHED_LINES = 2_000
"""A longer differing section is compared as a set of lines, because matching can take quadratic time."""
MAX_SECRET_NAMES = 5_000
"""A file with more possible names of secrets is not shown, because masking it would take seconds."""
MAX_NAME_CHARS = 240
MAX_VERSION_CHARS = 120
MAX_NAMED_VARIABLES = 4
NOT_SHOWN = "(The content is secret, binary or too large, and is not shown.)"
_VARIABLE_NAME = re.compile(r"^[-+](?:export )?([A-Za-z_][\w.-]{0,63}) ?=", re.MULTILINE)
_NOUNS = {
    ChangeKind.PACKAGE: "The package ",
    ChangeKind.CERTIFICATE: "The certificate ",
    ChangeKind.HELM: "The Helm release ",
    ChangeKind.ARGO_CD: "The Argo CD application ",
    ChangeKind.FLUX: "The Flux resource ",
}


def file_access(part: Part) -> str:
    """Return the mode and the owner of a part that is a file, or an empty string."""
    return ", ".join(
        f"{it} {part.restore[it]}" for it in ("mode", "uid", "gid") if it in part.restore
    )


def masked_diff(old: Part | None, new: Part | None, redact: Redactor) -> str:
    """Return a unified diff without secrets. None stands for a part that does not exist."""
    part = new or old
    assert part is not None
    name = mask_label(part.name, redact, MAX_NAME_CHARS)
    shown = [f"--- {name if old else '/dev/null'}", f"+++ {name if new else '/dev/null'}"]
    if old and new and file_access(old) and file_access(new) not in {"", file_access(old)}:
        shown += (f"-({file_access(old)})", f"+({file_access(new)})")
    if old and new and old.content == new.content:
        return "\n".join(shown)
    before, after = showable_lines(old), showable_lines(new)
    if before is None or after is None:
        return "\n".join((*shown, NOT_SHOWN))
    masker, size = LineMasker(part, (before, after), redact), 0
    lines = _unified(before, after)
    for mark, text in lines:
        line = masker.mask(text)
        shown.append(mark + (without_arguments(part.name, line) if part.service == HOST else line))
        size += min(len(text), MAX_LINE_CHARS)
        if len(shown) >= MAX_DIFF_LINES or size >= MAX_DIFF_CHARS:
            if left := sum(1 for _ in lines):
                shown.append(f"({pluralize(left, 'more line')} not shown)")
            break
    return "\n".join(shown)


def masked_details(part: Part, redact: Redactor) -> list[str]:
    """Return the lines of a part's details, such as commit subjects, without secrets."""
    lines = part.details.splitlines()[:MAX_DETAIL_LINES]
    # These lines are prose, in which a word such as "auth" is not followed by a value.
    return [mask_prose(it, redact) for it in lines]


def summary_of(old: Part | None, new: Part | None, diff: str, redact: Redactor) -> str:
    """Return one sentence about a change whose masked diff is ``diff``."""
    part = new or old
    assert part is not None
    name = mask_label(part.name, redact, MAX_NAME_CHARS)
    is_noun = name.isalpha() and name.islower()
    subject = _NOUNS.get(part.kind, "The " if is_noun else "") + name
    if part.kind is ChangeKind.SCHEMA and "schema" not in name:
        subject = f"The schema of {name}"
    if part.service == HOST:
        return _host_summary(old, new, name, diff)
    if name.startswith(EDITED_CODE):
        return f"{subject} changed"
    if old is None or new is None:
        return f"{subject} was {'added' if new else 'removed'}"
    if old.content == new.content:
        return f"The permissions of {name} changed from {file_access(old)} to {file_access(new)}"
    if is_version_change(old, new, redact):
        versions = [mask_label(it.version, redact, MAX_VERSION_CHARS) for it in (old, new)]
        return f"{subject} changed from {versions[0]} to {versions[1]}"
    names = list(dict.fromkeys(_VARIABLE_NAME.findall(diff)))
    if part.format is ContentFormat.VARIABLES and names:
        listed, more = ", ".join(names[:MAX_NAMED_VARIABLES]), names[MAX_NAMED_VARIABLES:]
        listed += f" and {len(more)} more" if more else ""
        location = f" in {name}" if "/" in name else ""
        return f"The {'variables' if names[1:] else 'variable'} {listed} changed{location}"
    return f"{subject} changed"


def is_version_change(old: Part | None, new: Part | None, redact: Redactor) -> bool:
    """Check whether a change of a service's part is described by its two versions."""
    if old is None or new is None or old.content == new.content:
        return False
    if new.service == HOST or new.name.startswith(EDITED_CODE):
        return False
    before, after = (mask_label(it.version, redact, MAX_VERSION_CHARS) for it in (old, new))
    return bool(before and after) and before != after


def _host_summary(old: Part | None, new: Part | None, name: str, diff: str) -> str:
    """Return the sentence about a change of the machine. It quotes no line of a file."""
    part = new or old
    assert part is not None
    subject = name if name.startswith("/") else f"The {name}"
    if old is None or new is None:
        return f"{subject} was {'added' if new else 'removed'}"
    if part.use is not None:
        return f"The permissions of {name} changed from {old.version} to {new.version}"
    if part.kind is ChangeKind.PACKAGE:
        subject = f"The packages in {name}"
    lines = [it for it in diff.splitlines()[2:] if it.startswith(("+", "-"))]
    if part.kind is ChangeKind.CONFIG or not lines:
        return f"{subject} changed"
    first = next((it for it in lines if it[0] == "+"), lines[0])
    verb = "added" if first[0] == "+" else "removed"
    more = f" and {pluralize(len(lines) - 1, 'more line')} differ{'s' * (len(lines) == 2)}"
    return (
        f"{subject} changed: “{first[1:MAX_VERSION_CHARS]}” was {verb}{more if lines[1:] else ''}"
    )


def showable_lines(part: Part | None) -> list[str] | None:
    """Return the lines of a part, or None if a diff may not show them."""
    if part is None:
        return []
    content = part.content
    if part.format is ContentFormat.SECRET or len(content) > MAX_CONTENT_BYTES or b"\0" in content:
        return None
    text = content.decode(errors="replace")
    if next(islice(SECRET_HINT.finditer(text), MAX_SECRET_NAMES, None), None):
        return None
    if text.startswith(("{", "[")) and "\n" not in text.strip() and len(text) < 32 * MAX_LINE_CHARS:
        # On a single line, the first secret would mask all later values.
        with suppress(ValueError):
            # The indentation grows with the square of the depth.
            bounded_json.check(content, len(content))
            text = json.dumps(json.loads(text), indent=1, ensure_ascii=False)
    return text.replace("\r\n", "\n").removesuffix("\n").split("\n") if text else []


def _unified(before: Sequence[str], after: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the mark and the unmasked text of each line of a diff. A hunk's header is all mark."""
    start = max(0, _common(before, after) - CONTEXT_LINES)
    tail = max(0, _common(before[start:][::-1], after[start:][::-1]) - 2 * CONTEXT_LINES)
    old, new = before[start : len(before) - tail], after[start : len(after) - tail]
    if min(len(old), len(new)) > MAX_MATCHED_LINES:
        yield from _changed_lines(old, new, start)
        return
    hunks = difflib.SequenceMatcher(None, old, new).get_grouped_opcodes(CONTEXT_LINES)
    for hunk in hunks:
        (_, old_from, _, new_from, _), (_, _, old_to, _, new_to) = hunk[0], hunk[-1]
        spans = (
            _span(start + old_from, old_to - old_from),
            _span(start + new_from, new_to - new_from),
        )
        yield f"@@ -{spans[0]} +{spans[1]} @@", ""
        for tag, old_from, old_to, new_from, new_to in hunk:
            yield from ((" " if tag == "equal" else "-", it) for it in old[old_from:old_to])
            if tag != "equal":
                yield from (("+", it) for it in new[new_from:new_to])


def _changed_lines(old: Sequence[str], new: Sequence[str], start: int) -> Iterator[tuple[str, str]]:
    """Yield the lines that only one version has, without context, in linear time."""
    yield f"@@ -{_span(start, len(old))} +{_span(start, len(new))} @@", ""
    in_old, in_new = set(old), set(new)
    yield from (("-", it) for it in old if it not in in_new)
    yield from (("+", it) for it in new if it not in in_old)


def _common(first: Sequence[str], second: Sequence[str]) -> int:
    pairs = enumerate(zip(first, second, strict=False))
    return next((index for index, (a, b) in pairs if a != b), min(len(first), len(second)))


def _span(start: int, count: int) -> str:
    return f"{start + bool(count)},{count}"
