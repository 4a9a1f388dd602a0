"""Adds real log lines to a postmortem for human readers. An LLM never receives them."""

from pathlib import Path

from msgspec.structs import replace

from engine.observe.telemetry.log_example_store import FILE_NAME, read_examples
from engine.observe.telemetry.log_examples import LogExample
from engine.reports.incidents.postmortem.model import EvidenceItem, Postmortem, PostmortemSuspect


def with_log_examples(postmortem: Postmortem, ledger: Path) -> Postmortem:
    """Return ``postmortem`` with log templates replaced by the example lines stored next to ``ledger``."""
    cause = postmortem.cause
    examples = read_examples(ledger.with_name(FILE_NAME), postmortem.incident)
    if not examples:
        return postmortem
    uncited = tuple(it for it in examples if not it.is_cited)
    if cause.suspect is None:
        return replace(postmortem, log_examples=uncited)
    cited = (it for reason in cause.suspect.reasons for it in examples if _cites(reason, it))
    return replace(
        postmortem,
        log_examples=tuple(dict.fromkeys((*cited, *uncited))),
        cause=replace(
            cause,
            suspect=_with_lines(cause.suspect, examples),
            less_likely=tuple(_with_lines(it, examples) for it in cause.less_likely),
        ),
    )


def _cites(reason: EvidenceItem, example: LogExample) -> bool:
    return (reason.service, reason.template) == (example.service, example.template)


def _with_lines(suspect: PostmortemSuspect, examples: list[LogExample]) -> PostmortemSuspect:
    reasons = []
    for reason in suspect.reasons:
        line = next((it.line for it in examples if _cites(reason, it)), "") or reason.template
        reasons.append(
            replace(reason, text=reason.text.replace(f"“{reason.template}”", f"“{line}”"))
        )
    return replace(suspect, reasons=tuple(reasons))
