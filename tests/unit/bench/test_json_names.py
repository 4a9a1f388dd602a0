"""The JSON output of a benchmark keeps the names that earlier releases wrote."""

import pytest

from lab.bench.figure import Figure, json_rows


@pytest.mark.parametrize(
    ("label", "name"),
    [
        ("startup time after a year", "start after a year"),
        ("written to disk", "written to disk"),
        (
            "latency over NATS, n = 5, batch 1, 8 in flight",
            "latency over NATS, n = 5, batch 1, 8 under way",
        ),
        (
            "platform self-healing, checking every second, one observer with false telemetry",
            "the same, asking each second, one watcher deceived",
        ),
    ],
)
def test_a_result_has_its_released_name_and_its_displayed_label(label: str, name: str) -> None:
    [row] = json_rows([Figure(label, 1.5, "s", 2.0, "lower", holds=True, beside={})])

    assert (row["name"], row["label"], row["value"]) == (name, label, 1.5)
