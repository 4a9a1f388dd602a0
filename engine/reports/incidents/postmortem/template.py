"""Renders a postmortem as a document, with the built-in template or the user's own. No I/O."""

import textwrap
from collections.abc import Callable, Iterable
from datetime import UTC, tzinfo
from enum import StrEnum
from functools import partial
from string import Template

from engine.core.codec import Malformed
from engine.core.redacted_fields import redact_fields
from engine.reports.incidents.postmortem import as_html, as_markdown, as_text
from engine.reports.incidents.postmortem.blocks import Block
from engine.reports.incidents.postmortem.escaping import escape_markdown, plain
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.postmortem.sections import PostmortemSections


class DocumentFormat(StrEnum):
    """The output format of a document."""

    TEXT = "text"
    MARKDOWN = "md"
    HTML = "html"


MARKDOWN = """\
# $headline

$date · $state

## Summary

$account

## Action items

$next

---

$facts

## Impact

$impact

$plots

## Root cause

$cause

## Detection

$detection

## Timeline

$timeline

## Resolution

$tried

## Verification

$proof

$record
"""
TEXT = """\
$headline  ($incident, $state)

SUMMARY

$account

ACTION ITEMS

$next

----------------------------------------

$facts

IMPACT

$impact

$plots

ROOT CAUSE

$cause

DETECTION

$detection

TIMELINE

$timeline

RESOLUTION

$tried

VERIFICATION

$proof
"""
HTML = """\
<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>$title, $date</title>
<style>
$style
</style>
</head>
<body>
<h1>$headline</h1>
<p class="date">$date · $state</p>
<h2>Summary</h2>
<div class="account">$account</div>
<h2>Action items</h2>
$next
<details class="rest">
<summary>Details: impact, root cause, detection, timeline, resolution and verification</summary>
$facts
<h2>Impact</h2>
$impact
$plots
<h2>Root cause</h2>
$cause
<h2>Detection</h2>
$detection
<h2>Timeline</h2>
$timeline
<h2>Resolution</h2>
$tried
<h2>Verification</h2>
$proof
$record
</details>
</body>
</html>
"""
_WRITERS: dict[
    DocumentFormat, tuple[str, Callable[[str], str], Callable[[Iterable[Block]], str]]
] = {
    DocumentFormat.TEXT: (TEXT, plain, as_text.render),
    DocumentFormat.MARKDOWN: (MARKDOWN, escape_markdown, as_markdown.render),
    DocumentFormat.HTML: (HTML, as_html.text, as_html.render),
}


def render_postmortem(
    postmortem: Postmortem,
    form: DocumentFormat,
    zone: tzinfo = UTC,
    template: str | None = None,
    width: int = as_text.WIDTH,
) -> str:
    """Render a postmortem as a document.

    Args:
        postmortem: The postmortem.
        form: The output format.
        zone: The time zone for all times.
        template: A template to use instead of the built-in one.
        width: The line width for plain text.

    Raises:
        Malformed: ``template`` has an unknown placeholder or a stray dollar sign.
    """
    standard, text, render = _WRITERS[form]
    sections = PostmortemSections(redact_fields(postmortem), zone)
    values = {name: text(words) for name, words in sections.texts().items()}
    if form is DocumentFormat.TEXT:
        render = partial(as_text.render, width=width)
    parts = sections.blocks(full_snapshots=form is not DocumentFormat.TEXT)
    values |= {name: render(blocks) for name, blocks in parts.items()}
    if form is DocumentFormat.HTML:
        values["style"] = as_html.STYLE
    elif form is DocumentFormat.TEXT:
        behind = f"  ({values['incident']}, {values['state']})"
        rest = max(as_text.MIN_COLUMN_WIDTH, width - len(behind))
        values["headline"] = textwrap.fill(values["headline"], rest)
        values["summary"] = textwrap.fill(values["summary"], width)
    return _fill_template(standard if template is None else template, values)


MAX_DOCUMENT = 64 << 20
"""Maximum size of a document in characters. It stops a template from repeating sections into gigabytes."""


def _fill_template(template: str, values: dict[str, str]) -> str:
    found = (it["named"] or it["braced"] or "" for it in Template.pattern.finditer(template))
    if len(template) + sum(len(values.get(name, "")) for name in found) > MAX_DOCUMENT:
        raise Malformed(
            f"the filled-in template is larger than {MAX_DOCUMENT >> 20} MiB; use each "
            "variable only once"
        )
    try:
        return Template(template).substitute(values)
    except KeyError as error:
        name = str(error.args[0])
        line = template[: template.find(f"${name}")].count("\n") + 1
        if f"${{{name}}}" in template:
            line = template[: template.find(f"${{{name}}}")].count("\n") + 1
        names = ", ".join(sorted(values))
        raise Malformed(
            f"line {line}: unknown variable ${name}; the variables are: {names}"
        ) from None
    except ValueError as error:
        raise Malformed(f"{error}; write $$ for a dollar sign") from None
