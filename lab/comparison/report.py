"""The text, tables and plots of a comparison report, independent of output format. No I/O."""

from collections.abc import Callable, Iterable, Iterator

from engine.core.quantities import pluralize
from engine.reports.incidents.postmortem.blocks import (
    Block,
    CollapsibleBlock,
    Paragraph,
    Plot,
    PlotLine,
    TableBlock,
)
from engine.reports.incidents.postmortem.wording import join_with_and
from lab.comparison.comparison import ResponderComparison
from lab.comparison.detail import format_seconds, one_run, prevention, resilience
from lab.comparison.figures import (
    ResponderSummary,
    describe_failure,
    had_no_impact,
    outages,
    ratio_of,
    steps_of,
    summary_of,
)
from lab.comparison.run_store import StoredRun
from lab.comparison.schedule import ComparisonRunKey, missing
from lab.comparison.survival import kaplan_meier, share_at, survival_quantile

RESPONDER_LABELS = {
    "swarm": "swarm: agents that agree on a fix",
    "rulebook": "rulebook: fixed rules with all of the swarm's actions",
    "runbook": "runbook: a script triggered by the probe",
    "restart": "restart: restarts crashed services",
    "off": "off: no responder",
}
NONE = "–"
MISSING = "missing"
POINTS = 240
"""Number of evenly spaced points per curve, enough for steps to look vertical."""
HIGH_LOAD_PER_CORE = 1.5
"""Load average per core above which timings are unreliable."""


class ComparisonReport:
    """Builds the sections of the report that compares repair strategies in drills."""

    def __init__(self, comparison: ResponderComparison) -> None:
        """Compute the outage statistics of each repair strategy in ``comparison``."""
        self._all = comparison
        self._cap_s = comparison.setting.cap_s
        self._summaries = {
            policy: summary_of(comparison.of(policy), self._cap_s) for policy in comparison.policies
        }

    def sections(self, *, embed: bool) -> Iterator[tuple[str, tuple[Block, ...]]]:
        """Yield the title and content of each section. ``embed`` includes the certificates inline."""
        parts: tuple[tuple[str, Callable[[], Iterable[Block]]], ...] = (
            ("Recovery by responder", self._responders),
            ("Results by fault", self._faults),
            ("Time to each step", self._steps),
            ("Prevention", lambda: prevention(self._all.runs)),
            ("Resilience score", lambda: resilience(self._all.score)),
            ("Failed runs", self._failures),
            ("All runs", lambda: self._runs(embed)),
            ("Method", self._reading),
        )
        for title, write in parts:
            blocks = tuple(write())
            if blocks:
                yield title, blocks

    # --- summary ----------------------------------------------------------------------------------

    def summary(self) -> str:
        """Return the overall result in a few sentences."""
        summaries = {
            policy: found for policy, found in self._summaries.items() if found and found.faults
        }
        if not summaries:
            return f"No run with a fault has finished yet. {self._gap()}".strip()
        shares = [f"{it.recovered} of {it.faults} with {name}" for name, it in summaries.items()]
        sentences = [f"Faults from which the service recovered: {join_with_and(shares)}."]
        swarm = summaries.get("swarm")
        if swarm is not None and swarm.median_s is not None:
            sentences.append(
                f"With the swarm, the median outage lasted {format_seconds(swarm.median_s)}."
            )
        return " ".join([*sentences, self._gap()]).strip()

    def _gap(self) -> str:
        """Return a note on how many runs are missing and how to resume, or an empty string."""
        left = len(missing(self._all.requested, self._all.runs))
        if not left:
            return ""
        return (
            f"{left} of {len(self._all.cells)} runs are still missing. Run the same command "
            "to continue."
        )

    def _responders(self) -> Iterator[Block]:
        titles = (
            "responder",
            "recovered",
            "median outage",
            "90th percentile",
            "mean (95 % interval)",
            "needless actions",
            "orders lost",
            "runs",
        )
        yield TableBlock(titles, tuple(self._responder(it) for it in self._all.policies))
        yield from self._curves(
            "Share of outages still ongoing, by time since the first failed request", None
        )
        yield from self._ratios()

    def _responder(self, policy: str) -> tuple[str, ...]:
        found = self._summaries[policy]
        planned_runs = sum(cell.policy == policy for cell in self._all.cells)
        if found is None:
            return (RESPONDER_LABELS[policy], *(MISSING,) * 6, f"0 of {planned_runs}")
        times = (NONE,) * 3
        if found.faults:
            mean = (
                f"{format_seconds(found.mean_s)} ({found.mean_from_s:.1f} to {found.mean_to_s:.1f})"
            )
            times = (self._time(found.median_s), self._time(found.p90_s), mean)
        return (
            RESPONDER_LABELS[policy],
            f"{found.recovered} of {found.faults}",
            *times,
            str(found.needless),
            str(found.lost),
            f"{found.runs} of {planned_runs}",
        )

    def _time(self, seconds: float | None) -> str:
        return f"over {self._cap_s:g} s" if seconds is None else format_seconds(seconds)

    def _curves(self, title: str, experiment: str | None) -> Iterator[Block]:
        lines = []
        for policy in self._all.policies:
            lasted = outages(self._all.of(policy, experiment), self._cap_s)
            if lasted:
                curve = kaplan_meier(lasted)
                times = (self._cap_s * index / POINTS for index in range(POINTS + 1))
                points = ((round(1_000 * at), round(1_000 * share_at(curve, at))) for at in times)
                lines.append(PlotLine(policy, tuple(points)))
        if lines:
            yield Plot(title, tuple(lines))

    def _ratios(self) -> Iterator[Block]:
        ours = self._all.of("swarm")
        for policy in self._all.policies:
            if policy in ("swarm", "off"):
                continue
            ratio = ratio_of(ours, self._all.of(policy), self._cap_s)
            if ratio is not None:
                yield Paragraph(
                    f"Outages with the swarm lasted {ratio.times:.2f} times as long as "
                    f"with {policy} (95 % interval {ratio.low:.2f} to {ratio.high:.2f}), "
                    f"on the {ratio.pairs} faults that both were tested with."
                )

    # --- details ----------------------------------------------------------------------------------

    def _faults(self) -> Iterator[Block]:
        policies = self._all.policies
        names = list(dict.fromkeys(cell.experiment for cell in self._all.cells))
        rows = tuple((name, *(self._fault(name, policy) for policy in policies)) for name in names)
        yield TableBlock(("fault", *policies), rows)
        curves = [block for name in names for block in self._curves(name, name)]
        if curves:
            yield CollapsibleBlock("Curves for each fault", tuple(curves))

    def _fault(self, experiment: str, policy: str) -> str:
        run_keys = [
            cell
            for cell in self._all.cells
            if (cell.experiment, cell.policy) == (experiment, policy)
        ]
        records = self._all.of(policy, experiment)
        found = summary_of(records, self._cap_s)
        if found is None:
            return MISSING if run_keys else NONE
        hopeless = [it for it in records if it.to_hand_over and not it.recovered]
        if hopeless and not found.faults:
            escalated_count = sum(it.escalated for it in hopeless)
            return f"no fix exists; escalated {escalated_count} of {len(hopeless)}"
        gap = len(run_keys) - found.runs
        return f"{self._outcome(found)}{f'; {gap} missing' if gap else ''}"

    def _outcome(self, found: ResponderSummary) -> str:
        needless = pluralize(found.needless, "needless action") if found.needless else ""
        if not found.faults:
            return needless or "no action"
        time = f"{found.recovered} of {found.faults}"
        if found.recovered:
            time += f", median {self._time(found.median_s)}"
        return f"{time}; {needless}" if needless else time

    def _steps(self) -> Iterator[Block]:
        rows = []
        for policy in self._all.policies:
            for step, lasted in steps_of(self._all.of(policy), self._cap_s).items():
                curve = kaplan_meier(lasted)
                reached = f"{sum(it.over for it in lasted)} of {len(lasted)}"
                times = (self._time(survival_quantile(curve, share)) for share in (0.5, 0.9))
                rows.append((policy, step, reached, *times))
        if rows:
            yield TableBlock(
                ("responder", "step", "faults", "median", "9 of 10 within"), tuple(rows)
            )
            yield Paragraph(
                "Times are measured from the first failed request. 0.0 s means that no "
                "request had failed yet. Scripts do not report when they detect a fault."
            )

    def _failures(self) -> Iterator[Block]:
        rows = []
        for cell, run in self._runs_by_fault():
            why = describe_failure(run.record, self._cap_s)
            if not run.record.carried_out:
                why = f"missing, because the run was aborted: {why}"
            if why:
                rows.append((cell.experiment, str(cell.seed), cell.policy, why))
        if rows:
            yield TableBlock(("fault", "seed", "responder", "why"), tuple(rows))
        else:
            yield Paragraph("None: all runs so far passed.")
        if self._gap():
            yield Paragraph(self._gap())
        if self._all.unsupported:
            yield Paragraph(
                f"Not supported on this machine: {join_with_and(list(self._all.unsupported))}."
            )

    def _runs_by_fault(self) -> list[tuple[ComparisonRunKey, StoredRun]]:
        """Return all stored runs, with the runs for the same fault next to each other."""
        return [(cell, self._all.runs[cell]) for cell in self._all.cells if cell in self._all.runs]

    # --- individual runs --------------------------------------------------------------------------

    def _runs(self, embed: bool) -> Iterator[Block]:
        for cell, run in self._runs_by_fault():
            why = describe_failure(run.record, self._cap_s)
            title = f"{'✖' if why else '✓'} {cell.experiment}, seed {cell.seed}, {cell.policy}"
            yield CollapsibleBlock(f"{title}: {why or 'passed'}", tuple(one_run(run, embed=embed)))

    # --- methodology ------------------------------------------------------------------------------

    def _reading(self) -> Iterator[Block]:
        cap = f"{self._cap_s:g} s"
        yield Paragraph(
            "Every responder was tested with the same faults, seeds and load. An "
            "independent SLO probe measures each outage, from its first failed request "
            "to the start of ten consecutive seconds without a failure. An outage that "
            f"has not ended after {cap} counts as {cap}."
        )
        yield Paragraph(
            "The curves are Kaplan-Meier estimates. The mean is restricted to the cap, "
            "and its interval comes from 1,000 seeded resamples, so it is unreliable "
            "with few runs. A missing run affects only the resilience score."
        )
        early = [run.record for run in self._all.runs.values() if had_no_impact(run.record)]
        if early:
            yield Paragraph(
                f"{pluralize(len(early), 'run')} ended with the fault still present but "
                "before any customer was affected. Such a run counts as an outage of 0 s "
                "for every responder. Use a larger --cap to see the later impact."
            )
        loads = [run.load for run in self._all.runs.values()]
        machine, cores = self._all.machine, int(self._all.machine.get("cores") or 1)
        text = f"{machine.get('system', '')}, Python {machine.get('python', '')}, {cores} cores"
        if loads:
            text += f"; load average when the runs began: {min(loads):.1f} to {max(loads):.1f}"
            if max(loads) > HIGH_LOAD_PER_CORE * cores:
                text += ". The machine was busy with other work, so treat the times as upper bounds"
        yield Paragraph(f"{text}.")
