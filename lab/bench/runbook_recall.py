"""``lab bench runbook-search --task DIR``: how often searching for an alert's text finds its runbook.

The alert's name is removed from both texts first. The data is public: kube-prometheus alerts and
prometheus-operator runbooks, mixed with OpenShift runbooks as distractors. You must clone the three
repositories; they are not included here.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from engine.core.codec import Malformed
from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchEntrySource
from engine.reports.incidents.runbooks.keyword_search import RunbookSearch
from engine.reports.incidents.runbooks.markdown import parse_runbook
from engine.reports.incidents.runbooks.search_index import SearchIndex, VersionedEntry
from lab.bench.figure import Figure

TARGET_RECALL = 0.93
TOP_K = 5
SOURCES = {
    "runbooks": "https://github.com/prometheus-operator/runbooks",
    "openshift": "https://github.com/openshift/runbooks",
    "rules": "https://github.com/prometheus-operator/kube-prometheus",
}
"""Repository URLs, keyed by the directory to clone them into."""
_FRONT = re.compile(r"\A---.*?\n---\n", re.DOTALL)
_TITLE = re.compile(r"^title:\s*[\"']?(.+?)[\"']?\s*$", re.MULTILINE)
_NOISE = re.compile(r"\{\{.*?\}\}|https?://\S+")
_ANNOTATION_KEYS = ("summary", "description", "message")


class RunbookSearchTask(NamedTuple):
    """The runbooks to search and the alerts to use as queries."""

    runbooks: Sequence[str]
    """Runbook texts with their alert names removed."""
    alerts: Sequence[tuple[str, int]]
    """Each alert's text with its name removed, and the index of its runbook."""


def read_task(directory: Path) -> RunbookSearchTask:
    """Load the runbooks and alerts from the Git repositories that are cloned in the given directory.

    Raises:
        Malformed: A clone is missing. The message gives the ``git clone`` command.
    """
    for name, address in SOURCES.items():
        if not (directory / name).is_dir():
            raise Malformed(
                f"{directory / name}: missing; run: git clone {address} {directory / name}"
            )
    known = dict(_runbooks(directory / "runbooks" / "content" / "runbooks"))
    others = dict(_runbooks(directory / "openshift" / "alerts"))
    index_by_name = {name.lower(): index for index, name in enumerate(known)}
    texts = [_strip_alert_name(text, name) for name, text in known.items()]
    texts += [
        _strip_alert_name(text, name)
        for name, text in others.items()
        if name.lower() not in index_by_name
    ]
    alerts = [
        (_strip_alert_name(" ".join(alert_texts), name), index_by_name[name.lower()])
        for name, alert_texts in _alerts(directory / "rules" / "manifests")
        if alert_texts and name.lower() in index_by_name
    ]
    if not alerts:
        raise Malformed(f"{directory}: no alert has a runbook; clone all three repositories again")
    return RunbookSearchTask(texts, alerts)


def _runbooks(directory: Path) -> Iterator[tuple[str, str]]:
    """Yield the alert name and text of each runbook in the given directory."""
    for path in sorted(directory.rglob("*.md")):
        if path.name not in ("README.md", "_index.md"):
            yield path.stem, path.read_text(encoding="utf-8", errors="replace")


def _alerts(directory: Path) -> Iterator[tuple[str, list[str]]]:
    """Yield the name and annotation texts of each alert in the given directory."""
    import yaml

    for path in sorted(directory.glob("*[rR]ule.yaml")):
        rules = yaml.safe_load(path.read_text(encoding="utf-8"))
        for group in rules["spec"]["groups"]:
            for rule in group["rules"]:
                if "alert" in rule:
                    yield str(rule["alert"]), _annotation_texts(rule.get("annotations") or {})


def _annotation_texts(annotations: Mapping[str, object]) -> list[str]:
    return [str(annotations[name]) for name in _ANNOTATION_KEYS if name in annotations]


def _strip_alert_name(text: str, name: str) -> str:
    """Remove front matter, links, placeholders and the alert's names from ``text``."""
    front = _FRONT.match(text)
    titles = _TITLE.findall(front[0]) if front else []
    text = _NOISE.sub(" ", text[front.end() :] if front else text)
    for it in (name, *titles):
        text = re.sub(re.escape(it), " ", text, flags=re.IGNORECASE)
    return text


def runbook_ranks(task: RunbookSearchTask) -> list[int]:
    """Return the 1-based search rank of each alert's runbook, or 0 if it was not found."""
    shelf = SearchIndex()
    try:
        entries = (parse_runbook(f"{index}.md", text) for index, text in enumerate(task.runbooks))
        shelf.change(SearchEntrySource.RUNBOOK, (VersionedEntry(it, "") for it in entries))
        runbook_search = RunbookSearch(shelf)
        return [_runbook_rank(runbook_search, text, f"{index}.md") for text, index in task.alerts]
    finally:
        shelf.close()


def _runbook_rank(runbook_search: RunbookSearch, text: str, key: str) -> int:
    found = [it.entry.key for it in runbook_search.find(RunbookQuery(text), TOP_K)]
    return found.index(key) + 1 if key in found else 0


def bench(directory: Path) -> list[Figure]:
    """Measure the fraction of alerts whose runbook is among the top five results.

    Raises:
        Malformed: The benchmark data cannot be read.
    """
    task = read_task(directory)
    found = runbook_ranks(task)
    share = _share(rank > 0 for rank in found)
    beside = {
        "the first": round(_share(rank == 1 for rank in found), 3),
        "alerts": float(len(found)),
        "runbooks": float(len(task.runbooks)),
    }
    name = f"alerts whose runbook is among the first {TOP_K} results"
    return [
        Figure(name, round(share, 3), "", TARGET_RECALL, "higher", share >= TARGET_RECALL, beside)
    ]


def _share(of: Iterable[bool]) -> float:
    counted = list(of)
    return sum(counted) / len(counted)
