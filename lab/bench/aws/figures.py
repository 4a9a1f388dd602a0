"""The measurements of ``lab bench deploy``."""

from collections.abc import Callable, Iterator
from functools import partial

from lab.bench.aws.alarm import alarm_figures
from lab.bench.aws.deploy_cycle import deploy_cycle_figures
from lab.bench.aws.mirror import mirror_figures
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure

TIMED = ("s", "operations/s")


def figures(on_progress: Callable[[str], None]) -> list[Figure]:
    """Run all deployment benchmarks, the fastest first.

    Raises:
        BenchmarkStepError: A benchmark did not finish.
    """
    sitting = BenchSession.of(on_progress)
    return sitting.parts(
        *(
            partial(_relative_to_reference, sitting, part, on_progress)
            for part in (mirror_figures, alarm_figures, deploy_cycle_figures)
        )
    )


def _relative_to_reference(
    sitting: BenchSession,
    part: Callable[[Callable[[str], None]], list[Figure]],
    on_progress: Callable[[str], None],
) -> Iterator[Figure]:
    """Run one benchmark and yield its results, with timings adjusted for machine speed.

    Machine speed is measured with a fixed reference workload before and after the benchmark.
    """
    sitting.reference.run()
    found = part(on_progress)
    sitting.reference.run()
    for figure in found:
        timed = figure.unit in TIMED
        yield sitting.against(figure, by_clock=True) if timed else figure
