"""The inventory of a Prometheus server: its metrics, their labels and their sample intervals.

The requests go through a ``PrometheusApi``, so this module does no I/O of its own.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from engine.core.codec import Malformed
from engine.core.io.bounded_json import JsonLimitExceeded
from engine.observe.telemetry.promql.answers import (
    Labels,
    PrometheusApi,
    QueryRejectedError,
    QueryTooLargeError,
    names_in,
    partial_reason,
    samples_in,
)
from engine.observe.telemetry.promql.model import LeftOut
from engine.observe.telemetry.promql.syntax import (
    LabelSyntax,
    any_of,
    is_usable_name,
    selector,
    window,
)

MAX_LABEL_SETS = 100_000
"""Maximum number of label sets that are kept, over all metrics."""
MAX_INTERVAL_S = 300.0
"""Prometheus itself treats a series with longer gaps as stale."""
DAY_S = 86_400


class NotPrometheusError(Malformed):
    """The response is something else, such as a login page."""


@dataclass
class Inventory:
    """What a Prometheus server has."""

    names: frozenset[str]
    syntax: LabelSyntax = field(default_factory=LabelSyntax)
    rows: dict[str, list[Labels]] = field(default_factory=dict[str, list[Labels]])
    """For each inspected metric, the distinct combinations of the inspected labels."""
    intervals_s: dict[str, float] = field(default_factory=dict[str, float])
    """For some metrics, the time between the samples of the slowest job."""
    left_out: list[LeftOut] = field(default_factory=list[LeftOut])

    def rows_of(self, names: Iterable[str]) -> list[Labels]:
        """Return the label sets of the given metrics."""
        return [row for name in names for row in self.rows.get(name, ())]

    def present(self, names: Iterable[str], labels: Iterable[str]) -> list[str]:
        """Return those of ``labels`` that any series of the given metrics has."""
        found = {key for row in self.rows_of(names) for key in row}
        return [it for it in dict.fromkeys(labels) if it in found]

    def first(self, *names: str) -> str:
        """Return the first of ``names`` that the server has, or an empty string."""
        return next((it for it in names if it in self.names), "")


async def list_metrics(api: PrometheusApi, from_s: int, to_s: int) -> Inventory:
    """Return an inventory with the names of the metrics in a time range, and no labels yet.

    Raises:
        Malformed: The server cannot be used.
    """
    time_range = {"start": from_s, "end": to_s}
    try:
        body = await api.ask("label/__name__/values", time_range)
    except QueryTooLargeError:
        time_range["start"] = max(from_s, to_s - DAY_S)
        body = await api.ask("label/__name__/values", time_range)
    try:
        names = names_in(body)
    except Malformed:
        raise NotPrometheusError("the response is not from a Prometheus API") from None
    found = Inventory(frozenset(filter(is_usable_name, names)))
    if odd := sorted(set(names) - found.names):
        found.left_out.append(
            LeftOut(name_list(odd), "the names have other signs than letters, digits, _, : and .")
        )
    _note_partial(found, body)
    if names:
        found.syntax = await _label_syntax(api, time_range)
    return found


async def _label_syntax(api: PrometheusApi, time_range: Mapping[str, int]) -> LabelSyntax:
    """Find the dotted labels, which Prometheus 3 needs in quotes and older VictoriaMetrics without."""
    try:
        labels = names_in(await api.ask("labels", time_range))
    except QueryRejectedError, QueryTooLargeError:
        return LabelSyntax()
    dotted = [it for it in labels if "." in it and is_usable_name(it)]
    quote = '"'
    if dotted:
        try:
            await api.ask(
                "query", {"query": 'sum by ("a.b") (vector(1))', "time": time_range["end"]}
            )
        except QueryRejectedError, QueryTooLargeError:
            quote = ""
    return LabelSyntax({it.replace(".", "_"): f"{quote}{it}{quote}" for it in dotted})


async def inspect_labels(
    api: PrometheusApi,
    inventory: Inventory,
    names: Sequence[str],
    labels: Sequence[str],
    times_s: Sequence[int],
    lookback_s: int,
) -> None:
    """Add the combinations of ``labels`` that the named metrics had shortly before each of ``times_s``."""
    by = inventory.syntax.listed(("__name__", *labels))
    seen = set[frozenset[tuple[str, str]]]()
    room = MAX_LABEL_SETS - sum(map(len, inventory.rows.values()))
    pending, too_large = [(names, it) for it in reversed(times_s) if names], set[str]()
    while pending:
        part, at_s = pending.pop()
        promql = f"count by {by} (last_over_time({any_of(part)}[{lookback_s}s]))"
        try:
            body = await api.ask("query", {"query": promql, "time": at_s})
            found = samples_in(body)
        except QueryTooLargeError, JsonLimitExceeded:
            middle = len(part) // 2
            pending += [(part[middle:], at_s), (part[:middle], at_s)] if middle else []
            too_large.update(() if middle else part)
            continue
        _note_partial(inventory, body)
        for row, _ in found:
            key, name = frozenset(row.items()), row.get("__name__", "")
            if len(seen) >= room:
                too_large.add(name)
            elif key not in seen:
                seen.add(key)
                inventory.rows.setdefault(name, []).append(row)
    if too_large:
        inventory.left_out.append(
            LeftOut(name_list(sorted(too_large)), "there are too many series to list their labels")
        )


async def measure_intervals(
    api: PrometheusApi, inventory: Inventory, names: Iterable[str], at_s: int
) -> None:
    """Add the sample intervals of the named metrics. A rate needs two samples in its range."""
    for name in dict.fromkeys(names):
        in_1_min, in_10_min = (
            f"max by (job) (count_over_time({selector(name)}{window(it)}))" for it in (60, 600)
        )
        # The shorter range is right for a target that has existed for only a few minutes.
        promql = f"min(10 * {in_1_min} > 25 or {in_10_min})"
        try:
            found = samples_in(await api.ask("query", {"query": promql, "time": at_s}))
        except QueryTooLargeError, QueryRejectedError, JsonLimitExceeded:
            continue
        if found and found[0].value >= 1:
            inventory.intervals_s[name] = min(MAX_INTERVAL_S, round(600 / found[0].value, 1))


def _note_partial(inventory: Inventory, body: bytes) -> None:
    what = "Metrics that the server did not list"
    if (why := partial_reason(body)) and all(it.what != what for it in inventory.left_out):
        inventory.left_out.append(LeftOut(what, f"its answer was partial ({why})"))


def name_list(names: Sequence[str], limit: int = 8) -> str:
    """Return the first names, shortened, and the number of the others."""
    shown = ", ".join(it[:80] for it in names[:limit])
    return f"{shown} and {len(names) - limit} more" if len(names) > limit else shown
