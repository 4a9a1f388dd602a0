"""Rendering of a comparison report as HTML and as Markdown."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from chaos.drill.experiment_files import ExperimentFile
from chaos.drill.experiments import experiment_files_by_name, list_experiments
from engine.core.io.files import replace_file
from engine.reports.incidents.postmortem import as_html, as_markdown
from engine.reports.incidents.postmortem.escaping import escape_markdown
from lab.comparison.comparison import ResponderComparison
from lab.comparison.report import ComparisonReport
from lab.comparison.resilience import Weights, read_weights, score_of
from lab.comparison.run_store import ComparisonRunStore, ComparisonSettings
from lab.comparison.schedule import ComparisonRunKey

HTML, MARKDOWN = "report.html", "report.md"
TITLE = "Comparison of incident responders"
PAGE = as_html.PAGE.replace("{style}", "{style}\nbody {{ max-width: 72rem }}").replace(
    "{body}", '<p class="summary">{summary}</p>\n{body}'
)


def write_pages(
    kept: ComparisonRunStore,
    run_keys: Sequence[ComparisonRunKey],
    setting: ComparisonSettings,
    machine: Mapping[str, str | int | float],
) -> Path:
    """Write the comparison report as HTML and as Markdown, and return the path of the HTML file.

    Both files go into the directory that stores the drill runs.

    Raises:
        Malformed: The weights of the resilience score cannot be read.
    """
    runs = {run.cell: run for run in kept}
    known = list_experiments()
    unsupported = tuple(f"{it.name} (needs {it.lacks})" for it in known if it.lacks)
    comparison = ResponderComparison(runs, run_keys, setting, machine, None, unsupported)
    if "swarm" in comparison.policies:
        swarm = [cell for cell in comparison.cells if cell.policy == "swarm"]
        possible = [it.name for it in known if not it.lacks]
        names = list(dict.fromkeys([*possible, *(it.experiment for it in swarm)]))
        records = {
            name: [
                runs[cell].record if cell in runs else None
                for cell in swarm
                if cell.experiment == name
            ]
            for name in names
        }
        score = score_of(names, records, with_weights(read_weights(), experiment_files_by_name()))
        comparison = msgspec.structs.replace(comparison, score=score)
    report = ComparisonReport(comparison)
    page = kept.directory / HTML
    replace_file(page, html(report))
    replace_file(kept.directory / MARKDOWN, text(report))
    return page


def with_weights(weights: Weights, known: Mapping[str, ExperimentFile]) -> Weights:
    """Return the resilience score ``weights``, completed with those from the experiment files.

    A weight that is already in ``weights`` takes precedence.
    """
    own = {name: file.extension.weight for name, file in known.items()}
    return msgspec.structs.replace(weights, experiments={**own, **weights.experiments})


def html(report: ComparisonReport) -> str:
    """Render the report as a self-contained HTML page. No I/O."""
    parts = (
        f"<h2>{as_html.text(title)}</h2>\n{as_html.render(blocks)}"
        for title, blocks in report.sections(embed=True)
    )
    return PAGE.format(
        title=TITLE,
        style=as_html.STYLE,
        summary=as_html.text(report.summary()),
        body="\n".join(parts),
    )


def text(report: ComparisonReport) -> str:
    """Render the report as Markdown. No I/O."""
    parts = (
        f"## {escape_markdown(title)}\n\n{as_markdown.render(blocks)}"
        for title, blocks in report.sections(embed=False)
    )
    return "\n\n".join([f"# {TITLE}", f"**{escape_markdown(report.summary())}**", *parts]) + "\n"
