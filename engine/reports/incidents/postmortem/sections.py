"""Turns a postmortem into document sections, keyed by the names that templates use. No I/O."""

import json
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, tzinfo

import msgspec

from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.outputs.summary.formatting import (
    capitalize_first,
    describe_change,
    describe_losses,
    down_site_names,
    headline,
    name_sites,
    request_name,
    service_names,
)
from engine.reports.incidents.postmortem.blocks import (
    AttachmentsBlock,
    Block,
    Code,
    CollapsibleBlock,
    ListBlock,
    Paragraph,
    Plot,
    PlotLine,
    TableBlock,
)
from engine.reports.incidents.postmortem.change_blocks import change_blocks
from engine.reports.incidents.postmortem.first_page import next_steps, summary_table
from engine.reports.incidents.postmortem.model import (
    EvidenceItem,
    ImpactGraph,
    Postmortem,
    PostmortemSuspect,
)
from engine.reports.incidents.postmortem.opinion_blocks import opinion_blocks
from engine.reports.incidents.postmortem.snapshot_blocks import snapshot_blocks
from engine.reports.incidents.postmortem.timeline import author_name, format_authors, format_names
from engine.reports.incidents.postmortem.wording import describe_status, join_with_and, why
from engine.stream.briefs import SEVERITY_NAMES
from engine.stream.labels import event_label
from engine.stream.past_incidents import NOTHING_DONE

Clock = Callable[[int], str]
"""A function that formats a timestamp as a time of day."""


MAX_COMMITS = 10
"""Maximum number of commits listed for one release."""


class PostmortemSections:
    """Builds the texts and blocks of one postmortem, with times in a given time zone."""

    def __init__(self, postmortem: Postmortem, zone: tzinfo = UTC) -> None:
        """Describe the postmortem ``postmortem``, with times in ``zone``."""
        self._postmortem = postmortem
        self._zone = zone

    def texts(self) -> dict[str, str]:
        """Return the postmortem's one-line values, such as its title, keyed by template variable."""
        postmortem, times = self._postmortem, self._postmortem.times
        cause = postmortem.cause.suspect
        title = capitalize_first(postmortem.title, service_names(postmortem.incident_summary))
        return {
            "title": title,
            "headline": headline(postmortem.incident_summary)
            if postmortem.incident_summary
            else title,
            "state": _state(postmortem),
            "summary": postmortem.summary,
            "incident": postmortem.incident,
            "status": postmortem.status,
            "service": cause.service if cause is not None else "",
            "date": self._at(postmortem.began_ms, "%-d %B %Y"),
            "began": self._at(postmortem.began_ms, "%Y-%m-%d %H:%M:%S %Z"),
            "ended": self._at(postmortem.ended_ms, "%Y-%m-%d %H:%M:%S %Z")
            if postmortem.ended_ms
            else "",
            "notice": _span(times.notice_ms),
            "decide": _span(times.decide_ms),
            "mend": _span(times.fix_ms),
            "total": _span(times.total_ms),
        }

    def blocks(self, *, full_snapshots: bool = True) -> dict[str, tuple[Block, ...]]:
        """Return the postmortem's sections, such as its timeline, keyed by template variable."""
        return {
            "account": (summary_table(self._postmortem, self._at),),
            "next": (next_steps(self._postmortem, self._at),),
            "facts": (self._facts(),),
            "detection": (self._detection(),),
            "impact": tuple(self._impact()),
            "plots": tuple(self._plots()),
            "cause": (
                *self._cause(),
                *change_blocks(self._postmortem.what_changed),
                *snapshot_blocks(self._postmortem.snapshots, self._at, in_full=full_snapshots),
                *opinion_blocks(self._postmortem.opinion),
            ),
            "timeline": (self._timeline(),),
            "tried": (self._tried(), *self._proposals()),
            "tasks": (
                ListBlock(
                    tuple((it.text, it.command) for it in self._postmortem.tasks), to_do=True
                ),
            ),
            "proof": tuple(self._proof()),
            "record": (self._record(),),
        }

    def _at(self, at_ms: int, form: str = "%H:%M:%S") -> str:
        return datetime.fromtimestamp(at_ms / 1_000, self._zone).strftime(form)

    def _moment(self, at_ms: int) -> str:
        return f"{self._at(at_ms)}.{at_ms % 1_000 // 100}"

    # --- Facts and impact -------------------------------------------------------------------------

    def _facts(self) -> TableBlock:
        postmortem, texts = self._postmortem, self.texts()
        rows = [
            ("incident", postmortem.incident),
            ("status", describe_status(postmortem.shown_status)),
            ("severity", SEVERITY_NAMES.get(postmortem.severity, "")),
            ("declared by", postmortem.declared_by),
            ("runbook", postmortem.runbook),
            ("started", texts["began"]),
            ("closed", texts["ended"] or "still open"),
            ("time to detect", texts["notice"]),
            ("time to decide", texts["decide"]),
            ("time to fix", texts["mend"]),
            ("time to recover", texts["total"]),
            *self._around(),
        ]
        return TableBlock((), tuple((name, text) for name, text in rows if text))

    def _around(self) -> Iterator[tuple[str, str]]:
        """Yield table rows for the changes before the incident, its pages and their acknowledgements."""
        summary = self._postmortem.incident_summary
        if summary is None:
            return
        yield (
            "recent changes",
            "; ".join(
                f"{self._at(it.at_ms)} {describe_change(it, MAX_COMMITS)}" for it in summary.changes
            ),
        )
        calls = [it for it in summary.called if not it.answered]
        yield "paged", ", ".join(f"{self._at(it.at_ms)} via {it.channel}" for it in calls)
        answers = [it for it in summary.called if it.answered]
        yield "acknowledged", ", ".join(f"{self._at(it.at_ms)} {it.person}" for it in answers)

    def _detection(self) -> Paragraph:
        postmortem, notice_ms = self._postmortem, self._postmortem.times.notice_ms
        when = f"at {self._at(postmortem.began_ms + (notice_ms or 0))}"
        if notice_ms:
            when += f", {format_time_span(notice_ms)} after the first failed request"
        if postmortem.declared_by:
            return Paragraph(f"The operator {postmortem.declared_by} declared the incident {when}.")
        first = next((it.who for it in postmortem.record if it.kind == "opened"), "")
        by = f" The first report came from {first}." if first else ""
        return Paragraph(f"The agents detected the incident {when}.{by}")

    def _probe_results(self, *, is_counted: bool) -> str:
        """Describe the probes' results for an incident in which they measured no outage."""
        if outages := self._postmortem.impact.site_outages:
            spans = [
                f"from {self._moment(since)} {f'to {self._moment(end)}' if end else 'until now'}"
                for since, end in outages[:5]
            ]
            names = (
                down_site_names(self._postmortem.incident_summary)
                if self._postmortem.incident_summary
                else []
            )
            return f"The check of {name_sites(names) or 'a site'} failed {join_with_and(spans)}."
        if failed := self._postmortem.impact.failed_probes:
            return f"{failed} of the agents' probes failed."
        if {permille for it in self._postmortem.served for _, permille in it.points} == {1_000}:
            return "The recorded probes succeeded, but they do not request every URL."
        if is_counted:
            return "The probes showed no outage."
        return "No data: no probe results cover this incident."

    def _impact(self) -> Iterator[Block]:
        impact, summary = self._postmortem.impact, self._postmortem.incident_summary
        is_counted = summary is not None and summary.user_impact.is_counted
        if summary is not None and is_counted:
            yield Paragraph(f"According to the access logs, {describe_losses(summary)}.")
        if not impact.subject:
            yield Paragraph(f"{self._probe_results(is_counted=is_counted)} The agents observed:")
        elif not impact.bad:
            yield Paragraph(
                f"No user impact was measured: {impact.evidence}. Requests that the probe does not "
                "make may still have failed."
            )
        else:
            closed_ms = self._postmortem.ended_ms
            open_end = "until now"
            if closed_ms:
                open_end = f"until the incident closed at {self._moment(closed_ms)}"
            spans = [
                f"from {self._moment(since)} {f'to {self._moment(end)}' if end else open_end}"
                for since, end in impact.bad[:5]
            ]
            more = f" and {len(impact.bad) - 5} more times" if len(impact.bad) > 5 else ""
            worst = ""
            if impact.worst_permille is not None:
                worst = (
                    f"; in the worst second {100 - impact.worst_permille / 10:.0f}% of them failed"
                )
            how = f"The SLO probe measured this with its own requests{worst}."
            if impact.by_access_log:
                how = (
                    "These are the first and the last failure in the access logs and the probes. "
                    "The probes saw only a part of the outage."
                )
            elif impact.by_page:
                how = "The agents measured this by probing the user-facing URL."
            # For an ongoing failure, the duration is known only up to the newest entry.
            qualifier = "" if all(end_ms for _, end_ms in impact.bad) else "at least "
            is_probe_only = summary is not None and summary.user_impact.is_probe_only
            what = "probes" if is_probe_only else request_name(impact.subject)
            yield Paragraph(
                f"{capitalize_first(what, [impact.subject])} failed for "
                f"{qualifier}{format_time_span(impact.bad_ms)}, {join_with_and(spans)}{more}. "
                f"{how}"
            )
        if impact.shared_with:
            others = format_names(impact.shared_with, 5)
            yield Paragraph(
                "Part of the impact may be due to other incidents that were open at the same "
                f"time: {others}."
            )
        if impact.anomaly_texts:
            if impact.subject:
                yield Paragraph("The agents observed:")
            yield ListBlock(tuple((sign, "") for sign in impact.anomaly_texts))

    def _plots(self) -> Iterator[Block]:
        postmortem = self._postmortem
        marks = self._marks()
        if postmortem.served:
            name = postmortem.served[0].name
            yield Plot(f"Successful probes: {name}", tuple(map(_line, postmortem.served)), marks)
        if postmortem.failing:
            yield Plot("Failed requests, by service", tuple(map(_line, postmortem.failing)), marks)
        if not postmortem.served and not postmortem.failing:
            gone = (
                ", or the state history of that time is no longer stored"
                if postmortem.ended_ms
                else " so far"
            )
            yield Paragraph(f"No failed requests were counted{gone}.")

    def _marks(self) -> tuple[tuple[int, str], ...]:
        postmortem, times = self._postmortem, self._postmortem.times
        noticed_ms = postmortem.began_ms + (times.notice_ms or 0)
        marks = [(postmortem.began_ms, "started")] if times.notice_ms else []
        marks.append((noticed_ms, "detected"))
        if times.decide_ms is not None:
            marks.append((noticed_ms + times.decide_ms, "decided"))
            if times.fix_ms is not None:
                marks.append((noticed_ms + times.decide_ms + times.fix_ms, "fixed"))
        return tuple(marks)

    # --- Cause ------------------------------------------------------------------------------------

    def _cause(self) -> Iterator[Block]:
        cause = self._postmortem.cause
        if cause.suspect is None:
            yield Paragraph("The agents did not identify the root cause.")
            yield from self._findings()
            return
        found_by = f", diagnosed by {join_with_and(list(cause.found_by))}" if cause.found_by else ""
        yield Paragraph(
            f"{why(cause, service_names(self._postmortem.incident_summary))}{found_by}."
        )
        yield from self._findings()
        if cause.suspect.reasons:
            rows = tuple((it.text, _strength(it)) for it in cause.suspect.reasons)
            yield TableBlock(("evidence", "weight"), rows)
        for example in self._postmortem.log_examples:
            if example.trace:
                yield Paragraph(f"Stack trace in the log of {example.service}:")
                yield Code(example.trace)
        others = [
            *((it, "less likely") for it in cause.less_likely),
            *((it, "ruled out") for it in cause.ruled_out),
        ]
        if others:
            considered = tuple((it.text, why, _against(it)) for it, why in others)
            yield TableBlock(("other hypothesis", "verdict", "reason"), considered)
        alike = self._postmortem.alike
        if alike:
            yield Paragraph("Earlier incidents with the same cause:")
            yield ListBlock(
                tuple(
                    (
                        f"{it.key}, {describe_status(it.shown_status)}: {it.repair or NOTHING_DONE}",
                        "",
                    )
                    for it in alike
                )
            )

    def _findings(self) -> Iterator[Block]:
        """Yield each finding of the direct checks, with its details and its next command."""
        summary = self._postmortem.incident_summary
        for it in summary.findings if summary is not None else ():
            yield Paragraph(f"The check {it.check} found: {it.statement}.")
            command = (f"$ {it.next_command}",) if it.next_command else ()
            if lines := (*it.details, *command):
                yield Code(lines)

    # --- Timeline and attempts --------------------------------------------------------------------

    def _timeline(self) -> TableBlock:
        began_ms = self._postmortem.began_ms
        rows = [
            (
                self._moment(it.at_ms),
                f"{max(0, it.at_ms - began_ms) / 1_000:.1f} s"
                if it.at_ms - began_ms < 100_000
                else format_time_span(it.at_ms - began_ms),
                format_authors(it.who),
                it.text,
                str(it.entry or ""),
            )
            for it in self._postmortem.timeline
        ]
        return TableBlock(("time", "after", "who", "what", "entry"), tuple(rows))

    def _tried(self) -> Block:
        rows = []
        # The ledger also numbers the rounds of diagnosis that led to no plan.
        for number, it in enumerate(self._postmortem.tries, 1):
            agreed = f"{len(it.accepted_by)} for, {len(it.rejected_by)} against"
            if it.approved_by:
                agreed += f", approved by {it.approved_by}"
            rows.append((str(number), it.plan, it.risk, agreed, it.certificate[:12], it.outcome))
        if not rows:
            return Paragraph("The agents proposed no fix.")
        return TableBlock(
            ("attempt", "plan", "risk", "agents", "certificate", "outcome"), tuple(rows)
        )

    def _proposals(self) -> Iterator[Block]:
        for number, it in enumerate(self._postmortem.tries, 1):
            if it.proposed_by:
                yield Paragraph(f"Attempt {number} was proposed by {it.proposed_by}.")
                if lines := tuple((line, "") for line in (*it.reasons, it.proposer_text) if line):
                    yield ListBlock(lines)

    # --- Proof ------------------------------------------------------------------------------------

    def _proof(self) -> Iterator[Block]:
        postmortem = self._postmortem
        first, last = postmortem.entries
        yield Paragraph(
            f"This report is based on entries {first} to {last} of the ledger of cluster "
            f"{postmortem.cluster[:12]}, which the agents have signed. Anyone with the ledger "
            "and the cluster's public keys can verify it:"
        )
        checks = [("everything:", f"{COMMAND} admin verify LEDGER")]
        if postmortem.certificates:
            export = f"{COMMAND} incident export {postmortem.incident} --certificates ."
            checks.append(
                (f"a single certificate, exported as a file for {COMMAND} admin verify:", export)
            )
        yield ListBlock(tuple(checks))
        if postmortem.certificates:
            rows = tuple(
                (it.digest[:12], ", ".join(it.signed_by), str(it.entry))
                for it in postmortem.certificates
            )
            yield TableBlock(("certificate", "signed by", "decided at entry"), rows)
            yield AttachmentsBlock(
                tuple(
                    (f"certificate-{it.digest[:12]}.json", certificate_file(it.certificate))
                    for it in postmortem.certificates
                )
            )
        for doubt in postmortem.doubts:
            yield Paragraph(f"Warning: {doubt}")

    def _record(self) -> Block:
        postmortem = self._postmortem
        rows = tuple(
            (
                self._moment(it.at_ms),
                author_name(it.who),
                event_label(it.kind),
                it.text,
                str(it.sequence_number),
            )
            for it in postmortem.record
        )
        blocks: list[Block] = [TableBlock(("time", "who", "kind", "what", "entry"), rows)]
        if postmortem.left_out:
            blocks.append(Paragraph(f"The ledger has {postmortem.left_out} more events."))
        return CollapsibleBlock(f"All events, by author ({len(rows)})", tuple(blocks))


def certificate_file(certificate: msgspec.Struct) -> str:
    """Return a certificate as the JSON file content that ``admin verify`` reads."""
    return json.dumps(json.loads(msgspec.json.encode(certificate)), indent=2) + "\n"


def _state(postmortem: Postmortem) -> str:
    if postmortem.log_ends_ms:
        return "Still open when the ledger ends"
    if postmortem.incident_summary is not None and postmortem.incident_summary.is_unverified:
        return "Closed, recovery not verified"
    return "Resolved" if postmortem.ended_ms else "Still open"


def _span(ms: int | None) -> str:
    return "" if ms is None else format_time_span(ms)


def _line(graph: ImpactGraph) -> PlotLine:
    return PlotLine(graph.name, graph.points)


def _strength(reason: EvidenceItem) -> str:
    size = abs(reason.weight)
    word = "strongly" if size >= 4 else "clearly" if size >= 1.5 else "slightly"
    return f"{word} {'supports' if reason.weight >= 0 else 'contradicts'}"


def _against(suspect: PostmortemSuspect) -> str:
    """Return the strongest evidence against a suspect, which is what sets it apart from the cause."""
    against = [it for it in suspect.reasons if it.weight < 0]
    return (
        min(against, key=lambda it: it.weight).text
        if against
        else "another hypothesis explains more"
    )
