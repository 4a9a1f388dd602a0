"""Turns a postmortem into document sections, keyed by the names that templates use. No I/O."""

import json
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, tzinfo

import msgspec

from engine.incidents.postmortem.blocks import (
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
from engine.incidents.postmortem.first_page import next_steps, summary_table
from engine.incidents.postmortem.model import (
    EvidenceItem,
    ImpactGraph,
    Postmortem,
    PostmortemSuspect,
)
from engine.incidents.postmortem.timeline import format_names
from engine.incidents.postmortem.wording import format_elapsed, join_with_and, why
from engine.notify.summary.formatting import (
    capitalize_first,
    describe_change,
    headline,
    slo_subject_name,
)
from engine.stream.past_incidents import NOTHING_DONE

Clock = Callable[[int], str]
"""A function that formats a timestamp as a time of day."""


MAX_COMMITS = 10
"""Maximum number of commits listed for one release."""


class PostmortemSections:
    """Builds the texts and blocks of one postmortem, with times in a given time zone."""

    def __init__(self, told: Postmortem, zone: tzinfo = UTC) -> None:
        """Describe the postmortem ``told``, with times in ``zone``."""
        self._told = told
        self._zone = zone

    def texts(self) -> dict[str, str]:
        """Return the postmortem's one-line values, such as its title, keyed by template variable."""
        told, times = self._told, self._told.times
        cause = told.cause.suspect
        return {
            "title": capitalize_first(told.title),
            "headline": headline(told.account) if told.account else capitalize_first(told.title),
            "state": _state(told),
            "summary": told.summary,
            "incident": told.incident,
            "status": told.status,
            "service": cause.service if cause is not None else "",
            "date": self._at(told.began_ms, "%-d %B %Y"),
            "began": self._at(told.began_ms, "%Y-%m-%d %H:%M:%S %Z"),
            "ended": self._at(told.ended_ms, "%Y-%m-%d %H:%M:%S %Z") if told.ended_ms else "",
            "notice": _span(times.notice_ms),
            "decide": _span(times.decide_ms),
            "mend": _span(times.mend_ms),
            "total": _span(times.total_ms),
        }

    def blocks(self) -> dict[str, tuple[Block, ...]]:
        """Return the postmortem's sections, such as its timeline, keyed by template variable."""
        return {
            "account": (summary_table(self._told, self._at),),
            "next": (next_steps(self._told, self._at),),
            "facts": (self._facts(),),
            "impact": tuple(self._impact()),
            "plots": tuple(self._plots()),
            "cause": tuple(self._cause()),
            "timeline": (self._timeline(),),
            "tried": (self._tried(),),
            "tasks": (
                ListBlock(tuple((it.text, it.command) for it in self._told.tasks), to_do=True),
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
        told, said = self._told, self.texts()
        rows = [
            ("incident", told.incident),
            ("status", told.status),
            ("runbook", told.runbook),
            ("began", said["began"]),
            ("closed", said["ended"] or "still open"),
            ("time to notice", said["notice"]),
            ("time to decide", said["decide"]),
            ("time to mend", said["mend"]),
            ("from the first sign until it was over", said["total"]),
            *self._around(),
        ]
        return TableBlock((), tuple((name, text) for name, text in rows if text))

    def _around(self) -> Iterator[tuple[str, str]]:
        """Yield table rows for the changes before the incident, its pages and their acknowledgements."""
        account = self._told.account
        if account is None:
            return
        yield (
            "changed before",
            "; ".join(
                f"{self._at(it.at_ms)} {describe_change(it, MAX_COMMITS)}" for it in account.changes
            ),
        )
        calls = [it for it in account.called if not it.answered]
        yield "called", ", ".join(f"{self._at(it.at_ms)} by {it.way}" for it in calls)
        answers = [it for it in account.called if it.answered]
        yield "answered", ", ".join(f"{self._at(it.at_ms)} {it.person}" for it in answers)

    def _impact(self) -> Iterator[Block]:
        felt = self._told.impact
        if not felt.subject:
            known = "No data: no probe results cover this incident."
            if felt.failed_probes:
                known = f"{felt.failed_probes} of the agents' probes failed."
            yield Paragraph(f"{known} This is what the agents saw:")
        elif not felt.bad:
            yield Paragraph(
                f"No user impact was measured: {felt.evidence}. Requests that the probe does not "
                "make may still have failed."
            )
        else:
            closed_ms = self._told.ended_ms
            open_end = "until now"
            if closed_ms:
                open_end = f"until the incident closed at {self._moment(closed_ms)}"
            spans = [
                f"from {self._moment(since)} {f'to {self._moment(end)}' if end else open_end}"
                for since, end in felt.bad[:5]
            ]
            more = f" and {len(felt.bad) - 5} more times" if len(felt.bad) > 5 else ""
            worst = ""
            if felt.worst_permille is not None:
                worst = (
                    f"; in the worst second {100 - felt.worst_permille / 10:.0f} % of them failed"
                )
            how = f"The SLO probe measured this with requests of its own{worst}."
            if felt.by_page:
                how = "The agents measured this: they ask as users do."
            # For an ongoing failure, the duration is known only up to the newest entry.
            least = "" if all(end_ms for _, end_ms in felt.bad) else "at least "
            yield Paragraph(
                f"For users {slo_subject_name(felt.subject)} failed for {least}{format_elapsed(felt.bad_ms)}, {join_with_and(spans)}{more}. {how}"
            )
        if felt.shared_with:
            others = format_names(felt.shared_with, 5)
            yield Paragraph(f"Part of it may be due to what was open at the same time: {others}.")
        if felt.signs:
            if felt.subject:
                yield Paragraph("What the agents saw:")
            yield ListBlock(tuple((sign, "") for sign in felt.signs))

    def _plots(self) -> Iterator[Block]:
        told = self._told
        marks = self._marks()
        if told.served:
            name = told.served[0].name
            yield Plot(f"Good requests of {name}", tuple(map(_line, told.served)), marks)
        if told.failing:
            yield Plot("Failed requests, by service", tuple(map(_line, told.failing)), marks)
        if not told.served and not told.failing:
            gone = (
                ", or the engine's pictures of that time are gone" if told.ended_ms else " so far"
            )
            yield Paragraph(f"Nobody has counted failed requests{gone}.")

    def _marks(self) -> tuple[tuple[int, str], ...]:
        told, times = self._told, self._told.times
        noticed_ms = told.began_ms + (times.notice_ms or 0)
        marks = [(told.began_ms, "began")] if times.notice_ms else []
        marks.append((noticed_ms, "noticed"))
        if times.decide_ms is not None:
            marks.append((noticed_ms + times.decide_ms, "decided"))
            if times.mend_ms is not None:
                marks.append((noticed_ms + times.decide_ms + times.mend_ms, "mended"))
        return tuple(marks)

    # --- Cause ------------------------------------------------------------------------------------

    def _cause(self) -> Iterator[Block]:
        cause = self._told.cause
        if cause.suspect is None:
            yield Paragraph("The agents did not find out why.")
            return
        found_by = f", as {join_with_and(list(cause.found_by))} found" if cause.found_by else ""
        yield Paragraph(f"{why(cause)}{found_by}.")
        if cause.suspect.reasons:
            rows = tuple((it.text, _strength(it)) for it in cause.suspect.reasons)
            yield TableBlock(("evidence", "speaks"), rows)
        for example in self._told.log_examples:
            if example.trace:
                yield Paragraph(f"Stack trace in the log of {example.service}:")
                yield Code(example.trace)
        others = [
            *((it, f"less likely, {100 * it.probability:.0f} %") for it in cause.less_likely),
            *((it, "ruled out") for it in cause.ruled_out),
        ]
        if others:
            considered = tuple((it.text, why, _against(it)) for it, why in others)
            yield TableBlock(("what else was considered", "found", "because"), considered)
        alike = self._told.alike
        if alike:
            yield Paragraph("It has happened before:")
            yield ListBlock(
                tuple((f"{it.key}, {it.status}: {it.repair or NOTHING_DONE}", "") for it in alike)
            )

    # --- Timeline and attempts --------------------------------------------------------------------

    def _timeline(self) -> TableBlock:
        began_ms = self._told.began_ms
        rows = [
            (
                self._moment(it.at_ms),
                f"{max(0, it.at_ms - began_ms) / 1_000:.1f} s"
                if it.at_ms - began_ms < 100_000
                else format_elapsed(it.at_ms - began_ms),
                format_names(it.who),
                it.text,
                str(it.entry or ""),
            )
            for it in self._told.timeline
        ]
        return TableBlock(("time", "after", "who", "what", "entry"), tuple(rows))

    def _tried(self) -> Block:
        rows = []
        for it in self._told.tries:
            agreed = f"{len(it.accepted_by)} for, {len(it.rejected_by)} against"
            if it.approved_by:
                agreed += f", approved by {it.approved_by}"
            rows.append((str(it.number), it.plan, it.risk, agreed, it.certificate[:12], it.outcome))
        if not rows:
            return Paragraph("The swarm had no plan, so it tried nothing.")
        return TableBlock(
            ("attempt", "plan", "risk", "agents", "certificate", "outcome"), tuple(rows)
        )

    # --- Proof ------------------------------------------------------------------------------------

    def _proof(self) -> Iterator[Block]:
        told = self._told
        first, last = told.entries
        yield Paragraph(
            f"All of this follows from entries {first} to {last} of the ledger of cluster {told.cluster[:12]}, "
            "which its agents have signed. Whoever has the ledger and the cluster's keys can check it:"
        )
        checks = [("everything:", "main.py verify LEDGER")]
        if told.certificates:
            export = f"main.py incident export {told.incident} --certificates ."
            checks.append(("a certificate alone, as a file for main.py verify:", export))
        yield ListBlock(tuple(checks))
        if told.certificates:
            rows = tuple(
                (it.digest[:12], ", ".join(it.signed_by), str(it.entry)) for it in told.certificates
            )
            yield TableBlock(("certificate", "signed by", "decided at entry"), rows)
            yield AttachmentsBlock(
                tuple(
                    (f"certificate-{it.digest[:12]}.json", certificate_file(it.certificate))
                    for it in told.certificates
                )
            )
        for doubt in told.doubts:
            yield Paragraph(f"Doubtful: {doubt}")

    def _record(self) -> Block:
        told = self._told
        rows = tuple(
            (self._moment(it.at_ms), it.who, it.kind, it.text, str(it.sequence_number))
            for it in told.record
        )
        blocks: list[Block] = [TableBlock(("time", "who", "kind", "what", "entry"), rows)]
        if told.left_out:
            blocks.append(Paragraph(f"{told.left_out} more are in the ledger."))
        return CollapsibleBlock(
            f"Everything that was said, voice by voice ({len(rows)})", tuple(blocks)
        )


def certificate_file(certificate: msgspec.Struct) -> str:
    """Return a certificate as the JSON file content that ``main.py verify`` reads."""
    return json.dumps(json.loads(msgspec.json.encode(certificate)), indent=2) + "\n"


def _state(told: Postmortem) -> str:
    if told.log_ends_ms:
        return "not over when the log ended"
    return "over" if told.ended_ms else "not over"


def _span(ms: int | None) -> str:
    return "" if ms is None else format_elapsed(ms)


def _line(graph: ImpactGraph) -> PlotLine:
    return PlotLine(graph.name, graph.points)


def _strength(reason: EvidenceItem) -> str:
    size = abs(reason.weight)
    word = "strongly" if size >= 4 else "clearly" if size >= 1.5 else "slightly"
    return f"{word} {'for it' if reason.weight >= 0 else 'against it'}"


def _against(suspect: PostmortemSuspect) -> str:
    """Return the strongest evidence against a suspect, which is what sets it apart from the cause."""
    against = [it for it in suspect.reasons if it.weight < 0]
    return min(against, key=lambda it: it.weight).text if against else "another explains more"
